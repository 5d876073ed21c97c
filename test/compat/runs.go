package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
)

const runCommand = `"command": ["./deploy.sh"]`

// writeRuns leaves the unfinished state that the third release added. It comes shortly before the upgrade, and its
// checks come first, because a run without heartbeats is abandoned after a minute.
func (u *upgrade) writeRuns(ctx context.Context) error {
	if !u.release.hasRuns() {
		return nil
	}
	onRepeat, err := u.leaveOnRepeat(ctx)
	if err != nil {
		return fmt.Errorf("on_repeat on %s: %w", u.server.Name, err)
	}
	run, err := u.leaveRun(ctx)
	if err != nil {
		return fmt.Errorf("run on %s: %w", u.server.Name, err)
	}
	u.runChecks = []dataCheck{{"run in progress", run}, {"approved call that waits for its repeat", onRepeat}}
	return nil
}

// leaveRun starts a run and makes one covered call. After the upgrade, the same key makes another and finishes the run.
func (in *installation) leaveRun(ctx context.Context) (func(context.Context) error, error) {
	var run ticket
	request := `{"name": "deploy", "justification": "case 991", ` + runCommand + `}`
	if err := in.postAs(ctx, in.secrets.CallerKey, "/v1/runs", request, http.StatusAccepted, &run); err != nil {
		return nil, err
	}
	decision := fmt.Sprintf(`{"verdict": "approve", "digest": %q}`, run.Digest)
	if err := in.postAs(ctx, in.secrets.personKey, "/v1/tickets/"+run.ID+"/decisions", decision, http.StatusOK, new(any)); err != nil {
		return nil, err
	}
	var started struct{ Key string }
	if err := in.postAs(ctx, in.secrets.CallerKey, "/v1/runs/"+run.ID+"/start", "{"+runCommand+"}", http.StatusOK, &started); err != nil {
		return nil, err
	}
	coveredCall := func(ctx context.Context) error {
		var call ticket
		submission := `{"upstream": "billing", "method": "POST", "path": "/deploy", "body": ` + callBody + `}`
		if err := in.postAs(ctx, started.Key, "/v1/tickets", submission, http.StatusAccepted, &call); err != nil {
			return err
		}
		if call.State == "pending" {
			return fmt.Errorf("the covered call %s asks for approval", call.ID)
		}
		return in.waitForSuccess(ctx, call.ID)
	}
	return func(ctx context.Context) error {
		if err := coveredCall(ctx); err != nil {
			return err
		}
		if err := in.postAs(ctx, started.Key, "/v1/runs/"+run.ID+"/finish", `{"exit_status": 0}`, http.StatusOK, new(any)); err != nil {
			return err
		}
		if err := in.waitForSuccess(ctx, run.ID); err != nil {
			return err
		}
		return in.requireSent("deploy", 2)
	}, coveredCall(ctx)
}

// leaveOnRepeat has a held call approved after its request has left. Only a repeat after the upgrade may send it.
func (in *installation) leaveOnRepeat(ctx context.Context) (func(context.Context) error, error) {
	id, _, err := in.postHeld(ctx, "on-repeat", http.StatusFailedDependency)
	if err != nil {
		return nil, err
	}
	if err := in.approve(ctx, id, firstApprover); err != nil {
		return nil, err
	}
	err = in.waitForTicket(ctx, id, id+" to be approved", func(t ticket) bool { return t.State == "approved" })
	return func(ctx context.Context) error {
		if err := in.requireSent("on-repeat", 0); err != nil {
			return err
		}
		joined, body, err := in.postHeld(ctx, "on-repeat", http.StatusOK)
		if err != nil {
			return err
		}
		if want := upstreamResponse("on-repeat"); joined != id || body != want {
			return fmt.Errorf("the repeat got %q from ticket %s, want %q from %s", body, joined, want, id)
		}
		return in.requireSent("on-repeat", 1)
	}, err
}

// postAs posts JSON with the given key, requires a status, and decodes the response.
func (in *installation) postAs(ctx context.Context, key, path, body string, status int, into any) error {
	req, err := in.newRequest(ctx, http.MethodPost, path, rand.Text(), body)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+key)
	response, _, err := send(req, status)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(response), into)
}
