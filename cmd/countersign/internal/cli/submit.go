package cli

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/lenient"
)

type submitCmd struct {
	remoteFlags
	waitFlags
	interruptFlags
	Why            string   `help:"Justification, which the approvers read." placeholder:"TEXT" short:"m" aliases:"justification"`
	Data           []string `help:"Body of the call: text, @FILE, or - for standard input. Several are joined with &." placeholder:"TEXT" short:"d" sep:"none" file:""`
	Header         []string `help:"Header of the call, as name:value. May be repeated." placeholder:"K:V" short:"H" sep:"none"`
	Query          []string `help:"Query parameter, as name=value. May be repeated." placeholder:"K=V" sep:"none"`
	Metadata       []string `help:"Metadata that comes back with the ticket, as name=value. May be repeated." placeholder:"K=V" sep:"none"`
	Callback       string   `help:"Where the result is posted." placeholder:"URL"`
	CallbackEvent  []string `help:"Event type to post in addition to the final ones. May be repeated." placeholder:"TYPE" completes:"$callbackEvents"`
	OnBehalfOf     filled   `help:"Person the call is for, who then cannot approve it." placeholder:"PERSON"`
	NotBefore      string   `help:"Earliest time to send the call, in RFC 3339 format." placeholder:"TIME"`
	Supersedes     string   `help:"Earlier ticket that this one replaces." placeholder:"ID"`
	IdempotencyKey filled   `help:"Key that makes repeating the command safe. Default: a random key." placeholder:"KEY"`
	Wait           bool     `help:"Wait until the ticket ends and print the upstream's response body." short:"w"`
	Upstream       string   `arg:"" help:"Name of the upstream."`
	Method         string   `arg:"" help:"HTTP method."`
	Path           string   `arg:"" help:"Path below the upstream's base URL, with an optional ?QUERY."`
}

// Help is shown below the flags.
func (submitCmd) Help() string {
	return `Submits a call and prints its ticket. The flags resemble curl's:

  countersign submit billing DELETE /customers/42 --why "erasure, case 991"
  countersign submit billing POST /refunds -d '{"amount":1200}' --wait > answer.json

With --wait the upstream's body goes to standard output, and the events to standard error.
Ctrl-C and --timeout then cancel the ticket, unless --idempotency-key lets a rerun find it.

` + remoteHelp
}

// Run submits one call.
func (c submitCmd) Run(env environment) error {
	call, err := c.call(env)
	if err != nil {
		return usageError{err}
	}
	key := string(c.IdempotencyKey)
	rules := c.rules(c.Wait && key == "") // without a key, a rerun cannot find the ticket
	env, release := rules.catchHangup(env)
	defer release()
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	call.OnBehalfOf = string(c.OnBehalfOf)
	call.IdempotencyKey = cmp.Or(key, rand.Text())
	to := follower{json: c.JSON, lines: env.stderr, body: !c.JSON, submitted: true, cancelRules: rules}
	ctx, stop := to.lasting(env.ctx) // only a submit that returns has a ticket to withdraw
	defer stop()
	t, err := remote.Submit(ctx, call)
	if err != nil && to.cancelOnInterrupt && ctx.Err() != nil {
		_, _ = fmt.Fprintln(env.stderr, "Nothing was withdrawn, so the call may still be sent. Look for it with countersign tickets, and cancel it.")
	}
	if err != nil && key == "" {
		err = repeatable(err, call.IdempotencyKey)
	}
	if err != nil {
		return withExitCode(err)
	}
	if t.Earlier {
		_, _ = fmt.Fprintf(env.stderr, "This is the earlier ticket for this key, from %s. This command made no new call. To make one, use another --idempotency-key.\n",
			formatLocal(t.CreatedAt))
	}
	if c.Wait {
		// The user needs the id to answer a question, or to resume after an interrupt.
		_, _ = fmt.Fprintln(env.stderr, term.Line(t.ID+"  "+t.Target()))
		if len(t.WaitingFor) > 0 {
			_, _ = fmt.Fprintln(env.stderr, "waits for "+term.Line(listPeople(t.WaitingFor, t.Names)))
		}
		to.id = t.ID
		return c.follow(env, remote, to)
	}
	if c.JSON {
		err = printJSON(env, t.Raw)
	} else {
		err = printSubmitted(env, t)
	}
	if err != nil || !t.Done {
		return err
	}
	return withExitCode(t.Err())
}

// filled is the value of a flag that must not be empty. An empty one usually comes from an unset variable. Without the value, a
// requester could approve their own call, or a rerun would open a second ticket.
type filled string

// Decode refuses an empty value.
func (f *filled) Decode(ctx *kong.DecodeContext) error {
	if err := ctx.Scan.PopValueInto("string", (*string)(f)); err != nil {
		return err
	}
	if strings.TrimSpace(string(*f)) == "" {
		return errors.New("the value is empty; set the variable that it comes from, or leave the flag out")
	}
	return nil
}

// repeatable adds the generated key to an error after which a ticket may exist. Running the command again without that
// key would open a second ticket.
func repeatable(err error, key string) error {
	var problem *client.ProblemError
	refused := errors.As(err, &problem) && problem.Status < http.StatusInternalServerError
	if refused {
		return err
	}
	return fmt.Errorf("%w; a ticket may have been created anyway: to avoid a duplicate, run the command again with --idempotency-key %s", err, key)
}

// printSubmitted prints the new ticket and how to follow it.
func printSubmitted(env environment, t client.Ticket) error {
	p := stdoutStyle(env)
	lines := p.Bold(t.ID) + "  " + stateText(p, t) + "\n" + term.Line(t.Target()) + "\n"
	if len(t.WaitingFor) > 0 {
		lines += "waits for " + term.Line(listPeople(t.WaitingFor, t.Names)) + "\n"
	}
	if !t.Done {
		lines += "\nFollow it with:  countersign wait " + t.ID + "\n"
	}
	_, err := io.WriteString(env.stdout, lines)
	return err
}

// call builds the call from the flags, and reports all mistakes at once.
func (c submitCmd) call(env environment) (client.Call, error) {
	path, rawQuery, _ := strings.Cut(c.Path, "?")
	call := client.Call{
		Upstream: c.Upstream, Method: strings.ToUpper(c.Method), Path: path, Justification: c.Why,
		CallbackURL: c.Callback, CallbackEvents: c.CallbackEvent, Supersedes: c.Supersedes,
	}
	var errs []error
	var err error
	if call.Query, err = url.ParseQuery(rawQuery); err != nil {
		errs = append(errs, fmt.Errorf("invalid query in the path: %w", err))
	}
	for _, pair := range c.Query {
		name, value, found := strings.Cut(pair, "=")
		if !found || name == "" {
			errs = append(errs, fmt.Errorf("--query: %q is not name=value", pair))
			continue
		}
		call.Query.Add(name, value)
	}
	if call.Metadata, err = pairs("--metadata", c.Metadata); err != nil {
		errs = append(errs, err)
	}
	if call.Header, err = fields(c.Header); err != nil {
		errs = append(errs, err)
	}
	if c.NotBefore != "" {
		var valid bool
		if call.NotBefore, valid = lenient.Time(c.NotBefore); !valid {
			errs = append(errs, fmt.Errorf("--not-before: %q is not an RFC 3339 time, such as 2026-11-23T12:00:00Z", c.NotBefore))
		}
	}
	asked := c.rules(false)
	if asked.cancelOnInterrupt && !c.Wait {
		errs = append(errs, errors.New("--cancel-on-interrupt needs --wait"))
	}
	canTimeOut := c.Wait && c.Timeout > 0
	if asked.cancelOnTimeout && !canTimeOut {
		errs = append(errs, errors.New("--cancel-on-timeout needs --wait and --timeout"))
	}
	if c.CallbackEvent != nil && c.Callback == "" {
		errs = append(errs, errors.New("--callback-event needs --callback"))
	}
	headers, _ := headerFields(c.Header) // a mistake is reported above
	if call.Body, err = readData(c.Data, headers, env.stdin); err == nil {
		err = checkJSON(call)
	}
	if err != nil {
		errs = append(errs, err)
	}
	return call, errors.Join(errs...)
}

// checkJSON rejects a body that starts like JSON but is invalid, unless it has a Content-Type. That catches a typo
// before approvers see it.
func checkJSON(call client.Call) error {
	typed := slices.ContainsFunc(slices.Collect(maps.Keys(call.Header)), func(name string) bool { return strings.EqualFold(name, "Content-Type") })
	if typed || !bytes.HasPrefix(bytes.TrimSpace(call.Body), []byte("{")) {
		return nil
	}
	if err := json.Unmarshal(call.Body, new(any)); err != nil {
		return fmt.Errorf("--data looks like JSON but is invalid: %w; to send it anyway, add --header 'Content-Type: …'", err)
	}
	return nil
}

func pairs(flag string, given []string) (map[string]string, error) {
	out := make(map[string]string, len(given))
	for _, pair := range given {
		name, value, found := strings.Cut(pair, "=")
		if _, again := out[name]; !found || name == "" || again {
			return nil, fmt.Errorf("%s: %q is not name=value, or its name was given before", flag, pair)
		}
		out[name] = value
	}
	return out, nil
}

func fields(given []string) (map[string]string, error) {
	headers, err := headerFields(given)
	if err != nil {
		return nil, err
	}
	out := make(map[string]string, len(headers))
	for _, h := range headers {
		if _, again := out[h.Name]; again {
			return nil, fmt.Errorf("--header: %s is given more than once", h.Name)
		}
		out[h.Name] = h.Value
	}
	return out, nil
}
