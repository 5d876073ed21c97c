package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/client"
)

type haltCmd struct {
	remoteFlags
	Reason  string `help:"The reason, for the audit log." required:"" placeholder:"TEXT" short:"m"`
	Offline bool   `help:"Halt in the database instead of through the service, as before a start. It needs the configuration's database and keys."`
	policyFlags
}

// Help is shown below the flags.
func (haltCmd) Help() string {
	return `Once this command succeeds, no process starts an upstream call until countersign resume. Calls in
flight finish. Approved calls wait until their deadline. It needs an operator's key.

While the service is stopped, add --offline. The service then starts with its calls halted.

` + remoteHelp
}

// Run halts all calls.
func (c haltCmd) Run(env environment) error {
	if c.Offline {
		if err := c.haltOffline(env); err != nil {
			return err
		}
		return c.printSwitch(env, true)
	}
	return c.switchCalls(env, true, func(remote *client.Client) error {
		err := remote.Halt(env.ctx, c.Reason)
		if _, unreachable := errors.AsType[*net.OpError](err); unreachable {
			err = fmt.Errorf("%w; if the service is stopped, add --offline", err)
		}
		return err
	})
}

type resumeCmd struct {
	remoteFlags
	Reason string `help:"The reason, for the audit log." placeholder:"TEXT" short:"m"`
}

// Help is shown below the flags.
func (resumeCmd) Help() string {
	return "The approved calls that waited are sent. It needs an operator's key.\n\n" + remoteHelp
}

// Run ends a halt.
func (c resumeCmd) Run(env environment) error {
	return c.switchCalls(env, false, func(remote *client.Client) error { return remote.Resume(env.ctx, c.Reason) })
}

// switchCalls changes the kill switch and prints its new state.
func (f remoteFlags) switchCalls(env environment, halted bool, change func(*client.Client) error) error {
	remote, err := f.connect(env)
	if err != nil {
		return err
	}
	if err := change(remote); err != nil {
		return withExitCode(err)
	}
	return f.printSwitch(env, halted)
}

func (f remoteFlags) printSwitch(env environment, halted bool) error {
	if f.JSON {
		return encodeJSON(env, map[string]bool{"halted": halted})
	}
	text := "Calls are resumed."
	if halted {
		text = "Calls are halted. Those in flight finish, and approved ones wait for countersign resume."
	} else if stop := f.otherStop(env); stop != "" {
		text = "The halt has ended, but " + stop
	}
	_, err := fmt.Fprintln(env.stdout, text)
	return err
}

// otherStop says what else stops all calls, or returns "". The halt has ended by now, so it does not fail.
func (f remoteFlags) otherStop(env environment) string {
	const unknown = "/readyz did not say whether anything else stops calls."
	httpClient, err := f.httpClient(env)
	if err != nil {
		return unknown
	}
	ctx, cancel := context.WithTimeout(env.ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimRight(cmp.Or(f.Server, env.getenv("COUNTERSIGN_URL")), "/")+"/readyz", nil)
	if err != nil {
		return unknown
	}
	resp, err := cmp.Or(httpClient, &http.Client{}).Do(req) //nolint:forbidigo // it asks our own service, not an upstream
	if err != nil {
		return unknown
	}
	defer resp.Body.Close() //nolint:errcheck // only read
	var health struct {
		Calls    string `json:"calls"`
		AuditLog string `json:"audit_log"`
	}
	switch {
	case json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&health) != nil || health.Calls == "":
		return unknown
	case health.Calls == string(approvals.HoldLog) || health.AuditLog == "held":
		return "calls stay stopped after a restore. Check the upstreams, then run countersign audit continue."
	case health.Calls == string(approvals.HoldUnseen):
		return "calls stay stopped until the signer has compared the database with its checkpoint file. If that lasts, run countersign doctor."
	}
	return ""
}
