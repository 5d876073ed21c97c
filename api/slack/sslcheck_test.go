package slack_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"countersign/approvals"
	"countersign/internal/slack/render"
	"countersign/slack/emulator"
)

func TestSSLCheckGetsAnEmpty200(t *testing.T) {
	t.Parallel()
	o := setup(t)
	for _, to := range []string{emulator.ForCommands, emulator.ForInteractions} {
		for _, signed := range []bool{false, true} {
			reply := o.sendRaw(t, emulator.Raw{To: to, Body: "ssl_check=1&token=deprecated", Sign: signed})
			require.Equal(t, emulator.RawReply{Status: http.StatusOK}, reply, "%s, signed: %t", to, signed)
		}
	}
	require.Equal(t, http.StatusUnauthorized, o.sendRaw(t, emulator.Raw{To: emulator.ForCommands, Body: "ssl_check=0"}).Status)
}

func TestSSLCheckDoesNotReplaceTheSignature(t *testing.T) {
	t.Parallel()
	o := setup(t)
	c := o.ask(t, oneApproval)
	o.sendRaw(t, emulator.Raw{Body: o.payload(t, bo, c, render.ActionApprove, nil) + "&ssl_check=1"})
	require.Equal(t, approvals.Pending, o.ticket(t, c.ticket).State)
	o.trail(t, c.ticket)
}
