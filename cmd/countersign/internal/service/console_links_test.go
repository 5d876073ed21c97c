package service

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/policy"
)

func TestCardsLinkOnlyToAConsoleThatReadersCanOpen(t *testing.T) {
	t.Parallel()
	const remote, emulated = "https://slack.com/api/", "http://127.0.0.1:9/api/"
	for _, c := range []struct {
		public, slack string
		card, login   bool
	}{
		{"https://countersign.example.com", remote, true, true},
		{"http://127.0.0.1:8080", remote, false, true},
		{"http://localhost:8080", emulated, true, true},
		{"http://[::]:8080", remote, false, false},
		{"http://0.0.0.0:8080", emulated, false, false},
		{"", remote, false, false},
	} {
		config := Config{Policy: &policy.Config{Server: policy.Server{PublicURL: c.public}, Slack: policy.Slack{APIURL: c.slack}}}
		require.Equal(t, c.card, config.pageURL() != "", "card: %+v", c)
		require.Equal(t, c.login, config.loginURL() != "", "login: %+v", c)
	}
}
