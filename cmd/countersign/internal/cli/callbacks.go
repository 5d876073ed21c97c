package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"countersign/client"
	"countersign/cmd/countersign/internal/term"
	"countersign/internal/text/duration"
	"countersign/internal/text/plural"
)

type callbacksCmd struct {
	List       callbacksListCmd       `cmd:"" aliases:"ls" help:"List the callback endpoints."`
	Show       callbacksShowCmd       `cmd:"" help:"Show one endpoint."`
	Verify     callbacksVerifyCmd     `cmd:"" help:"Send the verification challenge to an endpoint."`
	Enable     callbacksEnableCmd     `cmd:"" help:"Resume callbacks to an endpoint, and send the pending ones now."`
	Disable    callbacksDisableCmd    `cmd:"" help:"Stop callbacks to an endpoint. Pending ones are kept."`
	Test       callbacksTestCmd       `cmd:"" help:"Post a test event to an endpoint."`
	Deliveries callbacksDeliveriesCmd `cmd:"" help:"List deliveries, or show one with its attempts."`
}

type callbacksListCmd struct {
	remoteFlags
	Caller string `help:"Only this caller's endpoints." placeholder:"NAME"`
}

// Help is shown below the flags.
func (callbacksListCmd) Help() string { return remoteHelp }

// Run lists endpoints.
func (c callbacksListCmd) Run(env environment) error {
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	rows := [][]string{{"ID", "CALLER", "ORIGIN", "STATE", "FAILURES", "VERIFICATION"}}
	for e, err := range remote.Endpoints(env.ctx, c.Caller) {
		switch {
		case err != nil:
			return withExitCode(err)
		case c.JSON:
			if err := printJSON(env, e.Raw); err != nil {
				return err
			}
		default:
			rows = append(rows, []string{
				term.Line(e.ID), term.Line(e.Caller), term.Line(e.Origin), term.Line(e.State), fmt.Sprint(e.Health.Failures), term.Line(e.Verification.State),
			})
		}
	}
	if c.JSON {
		return nil
	}
	return table(env, rows)
}

// table prints rows to stdout. The first row is the header.
func table(env environment, rows [][]string) error {
	p := stdoutStyle(env)
	_, err := io.WriteString(env.stdout, p.List(rows, func(row, _ int, text string) string {
		if row == 0 {
			return p.Bold(text)
		}
		return text
	}))
	return err
}

// endpointArg holds the arguments of the commands that act on one endpoint.
type endpointArg struct {
	remoteFlags
	ID string `arg:"" type:"id" help:"The endpoint, end_…"`
}

// act applies one operation to an endpoint and prints its new state.
func (a endpointArg) act(env environment, do func(*client.Client) (client.Endpoint, error)) error {
	remote, err := a.connect(env)
	if err != nil {
		return err
	}
	e, err := do(remote)
	if err != nil {
		return withExitCode(err)
	}
	if a.JSON {
		return printJSON(env, e.Raw)
	}
	_, err = io.WriteString(env.stdout, formatEndpoint(stdoutStyle(env), e))
	return err
}

func formatEndpoint(p term.Style, e client.Endpoint) string {
	rows := [][]string{{"Endpoint", term.Line(e.ID)}, {"Caller", term.Line(e.Caller)}, {"Origin", term.Line(e.Origin)}, {"State", term.Line(e.State)}}
	add := func(name, text string) {
		if text != "" {
			rows = append(rows, []string{name, term.Line(text)})
		}
	}
	if d := e.Disabled; d != nil {
		add("Disabled", fmt.Sprintf("%s by %s: %s", formatLocal(d.At), d.By, d.Reason))
	}
	v := e.Verification
	if v.How != "" {
		v.State += ", by " + v.How
	}
	add("Verification", v.State)
	add("Not verified", v.Error)
	add("Challenge URL", v.URL)
	if e.Health.Failures > 0 {
		add("Failures", fmt.Sprintf("%d in a row", e.Health.Failures))
	}
	for _, at := range []struct {
		name string
		at   *time.Time
	}{
		{"Failing since", e.Health.FailingSince},
		{"Succeeded", e.Health.SucceededAt},
		{"Failed", e.Health.FailedAt},
		{"Held until", e.Health.HeldUntil},
		{"Circuit open until", e.Health.RestingUntil},
	} {
		if at.at != nil {
			add(at.name, formatLocal(*at.at))
		}
	}
	if e.Held != nil {
		label := "Requeued"
		if getsNoCallbacks[e.State] != "" {
			label = "Still pending"
		}
		add(label, plural.Count(*e.Held, "delivery", "deliveries"))
	}
	return labelled(p, rows)
}

// getsNoCallbacks says why an enabled endpoint gets no callbacks, by its state.
var getsNoCallbacks = map[string]string{
	"unverified":   "it is not verified; run countersign callbacks verify",
	"unconfigured": "it is not in the configuration",
}

// labelled aligns rows of a label and a value.
func labelled(p term.Style, rows [][]string) string {
	return p.Columns("", rows, func(_, column int, text string) string {
		if column == 0 {
			return p.Dim(text)
		}
		return text
	})
}

type callbacksShowCmd struct{ endpointArg }

// Help is shown below the flags.
func (callbacksShowCmd) Help() string { return remoteHelp }

// Run shows an endpoint.
func (c callbacksShowCmd) Run(env environment) error {
	return c.act(env, func(r *client.Client) (client.Endpoint, error) { return r.Endpoint(env.ctx, c.ID) })
}

type callbacksVerifyCmd struct{ endpointArg }

// Help is shown below the flags.
func (callbacksVerifyCmd) Help() string { return remoteHelp }

// Run verifies an endpoint. It exits with code 1 if the endpoint fails the challenge.
func (c callbacksVerifyCmd) Run(env environment) error {
	var state string
	err := c.act(env, func(r *client.Client) (client.Endpoint, error) {
		e, err := r.VerifyEndpoint(env.ctx, c.ID)
		state = e.Verification.State
		return e, err
	})
	if err == nil && state == "unverified" {
		return fmt.Errorf("endpoint %s failed the verification challenge", term.Line(c.ID))
	}
	return err
}

type callbacksEnableCmd struct{ endpointArg }

// Help is shown below the flags.
func (callbacksEnableCmd) Help() string { return remoteHelp }

// Run enables an endpoint. It exits with code 1 if its pending callbacks still cannot be sent.
func (c callbacksEnableCmd) Run(env environment) error {
	none, obstacle := false, ""
	err := c.act(env, func(r *client.Client) (client.Endpoint, error) {
		e, err := r.EnableEndpoint(env.ctx, c.ID)
		none, obstacle = e.Held != nil && *e.Held == 0, getsNoCallbacks[e.State]
		return e, err
	})
	if obstacle != "" && !none {
		return fmt.Errorf("endpoint %s is enabled, but gets no callbacks: %s", term.Line(c.ID), obstacle)
	}
	if err != nil || c.JSON || !none {
		return err
	}
	_, err = fmt.Fprintf(env.stdout, "\nExhausted deliveries are not retried. Send them again with:  countersign redeliver --endpoint %s --since 24h\n", term.Line(c.ID))
	return err
}

type callbacksDisableCmd struct {
	endpointArg
	Reason string `help:"The reason." required:"" placeholder:"TEXT" short:"m"`
}

// Help is shown below the flags.
func (callbacksDisableCmd) Help() string { return remoteHelp }

// Run disables an endpoint.
func (c callbacksDisableCmd) Run(env environment) error {
	return c.act(env, func(r *client.Client) (client.Endpoint, error) { return r.DisableEndpoint(env.ctx, c.ID, c.Reason) })
}

type callbacksTestCmd struct {
	endpointArg
	URL string `help:"URL under the endpoint's origin. Default: the verified URL, or else that of the latest callback." placeholder:"URL"`
}

// Help is shown below the flags.
func (callbacksTestCmd) Help() string { return remoteHelp }

// Run posts a test event. It exits with code 1 if the event is not delivered.
func (c callbacksTestCmd) Run(env environment) error {
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	got, err := remote.TestEndpoint(env.ctx, c.ID, c.URL)
	if err != nil {
		if c.URL == "" && errors.Is(err, client.ErrValidationFailed) {
			err = fmt.Errorf("%w: give --url URL", err)
		}
		return withExitCode(err)
	}
	if c.JSON {
		err = printJSON(env, got.Raw)
	} else {
		rows := [][]string{{"Delivered", fmt.Sprint(got.Delivered)}, {"Status", fmt.Sprint(got.Status)}, {"Took", fmt.Sprintf("%d ms", got.DurationMS)}}
		if got.Response != "" {
			rows = append(rows, []string{"Response", term.Truncate(got.Response, 500)})
		}
		_, err = io.WriteString(env.stdout, labelled(stdoutStyle(env), rows))
	}
	if err == nil && !got.Delivered {
		return escapedError{fmt.Errorf("the test event was not delivered: %s", withReason(got.Class, got.Error))}
	}
	return err
}

type callbacksDeliveriesCmd struct {
	remoteFlags
	deliveryFlags
	Caller string `help:"Only this caller's deliveries." placeholder:"NAME"`
	Limit  int    `help:"Maximum number of rows (default 50)." placeholder:"N"`
	ID     string `arg:"" type:"id" optional:"" help:"One delivery, msg_…, with its attempts."`
}

// deliveryFlags filter deliveries.
type deliveryFlags struct {
	Endpoint string   `help:"Only deliveries to this endpoint." placeholder:"ID"`
	Ticket   string   `help:"Only deliveries of this ticket." placeholder:"ID"`
	State    []string `help:"Only deliveries in this state: pending, delivered or exhausted." placeholder:"STATE" completes:"pending,delivered,exhausted"`
	Since    string   `help:"Only deliveries of events since: a time, a date, or an age (12h, 7d)." placeholder:"TIME"`
	Until    string   `help:"Only deliveries of events before: a time, a date, or an age." placeholder:"TIME"`
}

func (f deliveryFlags) filter(env environment) (client.DeliveryFilter, error) {
	out := client.DeliveryFilter{Endpoint: f.Endpoint, Ticket: f.Ticket, States: f.State}
	var sinceErr, untilErr error
	if f.Since != "" {
		out.Since, sinceErr = parseTime("--since", f.Since, env.now())
	}
	if f.Until != "" {
		out.Until, untilErr = parseTime("--until", f.Until, env.now())
	}
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return out, usageError{err}
	}
	return out, nil
}

// Help is shown below the flags.
func (callbacksDeliveriesCmd) Help() string { return remoteHelp }

// Run lists deliveries, or shows one.
func (c callbacksDeliveriesCmd) Run(env environment) error {
	if c.Limit < 0 || c.Limit > maxLimit {
		return usageError{fmt.Errorf("--limit must be between 1 and %d", maxLimit)}
	}
	remote, err := c.connect(env)
	if err != nil {
		return err
	}
	if c.ID != "" {
		return c.one(env, remote)
	}
	limit := cmp.Or(c.Limit, defaultLimit)
	filter, err := c.filter(env)
	if err != nil {
		return err
	}
	filter.Caller = c.Caller
	filter.PageSize = pageSizeFor(limit)
	rows := [][]string{{"ID", "STATE", "ATTEMPTS", "AGE", "TYPE", "TICKET", "TO"}}
	for d, err := range upTo(env, limit, remote.Deliveries(env.ctx, filter)) {
		if err != nil {
			return withExitCode(err)
		}
		if c.JSON {
			if err := printJSON(env, d.Raw); err != nil {
				return err
			}
		}
		rows = append(rows, []string{
			term.Line(d.ID), term.Line(d.State), fmt.Sprint(d.Attempts), duration.OneUnit(env.now().Sub(d.CreatedAt)), term.Line(d.Type), term.Line(d.TicketID), term.Line(d.URL),
		})
	}
	if c.JSON {
		return nil
	}
	if stdoutStyle(env).Width > 0 { // a narrow terminal omits the last columns, and a script relies on their order in a pipe
		ticket := slices.Index(rows[0], "TICKET")
		for i, row := range rows {
			rows[i] = slices.Concat(row[:1], row[ticket:ticket+1], row[1:ticket], row[ticket+1:])
		}
	}
	return table(env, rows)
}

func (c callbacksDeliveriesCmd) one(env environment, remote *client.Client) error {
	d, err := remote.Delivery(env.ctx, c.ID)
	if err != nil {
		return withExitCode(err)
	}
	if c.JSON {
		return printJSON(env, d.Raw)
	}
	if _, err := io.WriteString(env.stdout, labelled(stdoutStyle(env), [][]string{
		{"Delivery", term.Line(d.ID)},
		{"State", term.Line(d.State)},
		{"Event", term.Line(d.Type)},
		{"Ticket", term.Line(d.TicketID)},
		{"Endpoint", term.Line(d.EndpointID)},
		{"To", term.Line(d.URL)},
	})); err != nil {
		return err
	}
	rows := [][]string{{"ATTEMPT", "AT", "TRIGGER", "STATUS", "TOOK", "ERROR"}}
	for _, a := range d.Log {
		rows = append(rows, []string{
			fmt.Sprint(a.Number), formatLocal(a.At), term.Line(a.Trigger), fmt.Sprint(a.Status), fmt.Sprintf("%d ms", a.DurationMS), term.Line(a.Error),
		})
	}
	return table(env, rows)
}
