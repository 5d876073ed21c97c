package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"time"
)

// RunRequest asks for the approval of a whole command.
type RunRequest struct {
	// Name is the run's name in the configuration.
	Name string `json:"name"`
	// Command is shown to the approvers. Leave secrets out of it.
	Command []string `json:"command,omitempty"`
	// Files bind the approval to their contents.
	Files []RunFile `json:"files,omitempty"`
	// Show is a text for the approvers, such as a plan.
	Show string `json:"show,omitempty"`

	// The other fields are as in [Call]. The same IdempotencyKey with the same request returns the same ticket, so a
	// restarted job can resume it.
	Justification  string            `json:"justification,omitempty"`
	OnBehalfOf     string            `json:"on_behalf_of,omitempty"`
	Metadata       map[string]string `json:"metadata,omitempty"`
	CallbackURL    string            `json:"-"`
	CallbackEvents []string          `json:"-"`
	IdempotencyKey string            `json:"-"`
}

// RunFile is a file that the approval of a run is bound to. SHA256 is in lower-case hex.
type RunFile struct {
	Name   string `json:"name"`
	SHA256 string `json:"sha256"`
}

// Run is the scope and the progress of a ticket that approves a whole command.
type Run struct {
	Name string `json:"name"`
	// Covers is empty if the run only gates the start of a command.
	Covers             []RunCover `json:"covers"`
	MaxDurationSeconds int64      `json:"max_duration_seconds"`
	MaxCalls           int        `json:"max_calls"`
	// Calls counts the calls that the run has covered.
	Calls int `json:"calls"`
	// EndsAt is the time limit. It is nil before the start.
	EndsAt *time.Time `json:"ends_at"`
	// Ended is "" until the run ends. It is then "exited", "lost", "stopped", "time_limit", "call_limit" or "invalid".
	Ended     string `json:"ended"`
	StoppedBy string `json:"stopped_by"`
	Reason    string `json:"reason"`
	// ExitStatus is nil until it is reported.
	ExitStatus *int `json:"exit_status"`
}

// RunCover is a rule whose calls need no further approval during a run. Calls describes them in words.
type RunCover struct {
	Rule      string   `json:"rule"`
	Upstreams []string `json:"upstreams"`
	Calls     string   `json:"calls"`
}

// InRun names the run that covers a call. Use is the call's number, from 1.
type InRun struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	Use  int    `json:"use"`
}

// RequestRun opens the ticket of a run, and retries as [Client.Submit] does. Follow the ticket with [Client.Changed]
// until it is Approved or done, then call [Client.StartRun].
func (c *Client) RequestRun(ctx context.Context, r RunRequest) (Ticket, error) {
	body := struct {
		RunRequest
		Callback *submittedCallback `json:"callback,omitempty"`
	}{RunRequest: r}
	if r.CallbackURL != "" {
		body.Callback = &submittedCallback{r.CallbackURL, r.CallbackEvents}
	}
	res, err := c.postKeyed(ctx, "/v1/runs", r.IdempotencyKey, false, body)
	if err != nil {
		return Ticket{}, err
	}
	return readTicket(res)
}

// StartedRun is a run that this process has started.
type StartedRun struct {
	// Key is the run's own key, for the command.
	Key Secret
	// HeartbeatEvery is how often to call Heartbeat.
	HeartbeatEvery time.Duration
	Ticket         Ticket

	client Client // has Key, because the caller's token may expire
}

// StartRun uses up the approval of a run. command and files must be those of the request. It retries safely, but only
// one call of StartRun succeeds for each ticket; any other returns ErrConflict. It does not wait for the end of a halt,
// so that the caller can check the files again before it tries again.
func (c *Client) StartRun(ctx context.Context, id string, command []string, files []RunFile) (*StartedRun, error) {
	res, err := c.postKeyed(ctx, runPath(id)+"/start", "", true, struct {
		Command []string  `json:"command,omitempty"`
		Files   []RunFile `json:"files,omitempty"`
	}{command, files})
	if err != nil {
		return nil, err
	}
	var body struct {
		Key              string          `json:"key"`
		HeartbeatSeconds int             `json:"heartbeat_seconds"`
		Ticket           json.RawMessage `json:"ticket"`
	}
	if err := json.Unmarshal(res.body, &body); err != nil || body.Key == "" {
		return nil, fmt.Errorf("the response (%d) is not a started run: %w", res.status, errAddress)
	}
	r := &StartedRun{Key: Secret(body.Key), HeartbeatEvery: time.Duration(max(body.HeartbeatSeconds, 1)) * time.Second, client: *c}
	r.client.key, r.client.renew = r.Key, nil
	if r.Ticket, err = parseTicket(body.Ticket); err != nil {
		return nil, fmt.Errorf("read the run's ticket: %w", err)
	}
	return r, nil
}

// Heartbeat keeps the run alive, and returns its ticket. Once Ticket.Run.Ended is set, stop the command.
func (r *StartedRun) Heartbeat(ctx context.Context) (Ticket, error) {
	return r.client.post(ctx, runPath(r.Ticket.ID)+"/heartbeat", struct{}{}, true)
}

// Finish reports the command's exit status, from 0 to 255, and ends the run. Call it even if the run has ended.
func (r *StartedRun) Finish(ctx context.Context, exitStatus int) (Ticket, error) {
	return r.client.post(ctx, runPath(r.Ticket.ID)+"/finish", map[string]any{"exit_status": exitStatus}, true)
}

// FinishAtTimeLimit is [StartedRun.Finish] for a command that was terminated shortly before the run's time limit, so that
// it could still use its key to clean up. The run fails, even if the exit status is 0.
func (r *StartedRun) FinishAtTimeLimit(ctx context.Context, exitStatus int) (Ticket, error) {
	res, err := r.client.do(ctx, request{
		method: http.MethodPost, path: runPath(r.Ticket.ID) + "/finish", body: fmt.Appendf(nil, `{"exit_status":%d}`, exitStatus), safe: true,
		header: http.Header{"Content-Type": {"application/json"}, "Countersign-Time-Limit": {"true"}},
	})
	if err != nil {
		return Ticket{}, err
	}
	return readTicket(res)
}

// StopRun ends a started run. Its key stops working, and its calls that were not sent yet fail. A run that was
// not started is cancelled. The reason may be empty.
func (c *Client) StopRun(ctx context.Context, id, reason string) (Ticket, error) {
	return c.post(ctx, runPath(id)+"/stop", map[string]any{"reason": reason}, true)
}

// Runs iterates over the runs that were started and have not ended, oldest first. The iteration stops after an error.
func (c *Client) Runs(ctx context.Context) iter.Seq2[Ticket, error] {
	return pages(ctx, c, "/v1/runs", url.Values{}, parseTicket)
}

func runPath(id string) string { return "/v1/runs/" + url.PathEscape(id) }

// postKeyed posts JSON under an Idempotency-Key, which is random if key is "".
func (c *Client) postKeyed(ctx context.Context, path, key string, prompt bool, body any) (response, error) {
	raw, err := json.Marshal(body)
	if err != nil {
		return response{}, fmt.Errorf("write the request as JSON: %w", err)
	}
	if key == "" {
		key = rand.Text()
	}
	return c.do(ctx, request{method: http.MethodPost, path: path, body: raw, safe: true, prompt: prompt, header: http.Header{
		"Content-Type": {"application/json"}, "Idempotency-Key": {quote(key)},
	}})
}
