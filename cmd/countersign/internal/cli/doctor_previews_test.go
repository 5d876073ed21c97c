package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/cmd/countersign/internal/doctor"
	"countersign/slack/emulator"
)

func TestE2EDoctorWarnsWhenARequesterCanReadPreviews(t *testing.T) {
	t.Parallel()
	const onCard = ", full_view_only: false"
	for name, test := range map[string]struct {
		preview, member, rule string
		public                bool
		want                  string
	}{
		"an owner is a member":      {preview: onCard, member: "U02ANA", want: "its requesters can read them: ana"},
		"the channel is public":     {preview: onCard, public: true, want: "which is public"},
		"another person is in it":   {preview: onCard, member: "U02DEV", want: "calls on their behalf: dev"},
		"only approvers are in it":  {preview: onCard},
		"it stays in the full view": {member: "U02ANA", public: true},
		"its rule is sensitive":     {preview: onCard, rule: "    sensitive: true\n", member: "U02ANA", public: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClinic(t)
			c.replace(t, "    stages:", test.rule+"    preview: {path: /account"+test.preview+"}\n    stages:")
			c.replace(t, "groups:", "  - {name: dev, slack: U02DEV}\ngroups:")
			c.emu.UpdateChannel("C03SECURITY", func(ch *emulator.Channel) {
				if ch.Private = !test.public; test.member != "" {
					ch.Members = append(ch.Members, test.member)
				}
			})
			findings, r := c.examine(t, "--only", "slack")
			if test.want == "" {
				require.NotContains(t, r.stdout.String(), "preview")
				return
			}
			requireFound(t, findings, doctor.LevelWarn, "rule refund", "C03SECURITY", test.want, "full_view_only")
		})
	}
}
