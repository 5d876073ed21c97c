package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"slices"
	"strings"
	"time"

	"countersign/approvals"
	"countersign/internal/call/callcheck"
	"countersign/internal/mcp/toolcall"
	"countersign/internal/text/lenient"
	"countersign/internal/text/plural"
	"countersign/policy"
)

type policyExplainCmd struct {
	checkedPolicyFlags
	Caller     string            `help:"Caller that would submit the call." required:"" placeholder:"NAME"`
	OnBehalfOf string            `help:"Person it would act for: name, e-mail address or Slack id." placeholder:"PERSON"`
	At         string            `help:"Submit time in RFC 3339 format. Default: now." placeholder:"TIME"`
	Header     []string          `help:"Header of the call, as name:value. May be repeated." placeholder:"K:V" sep:"none"`
	Data       []string          `help:"Body of the call: text, @FILE, or - for standard input. Several are joined with &." placeholder:"TEXT" sep:"none" file:""`
	BudgetUsed map[string]string `help:"What the caller has already used of a rule's budget. May be repeated. Default: nothing." placeholder:"RULE=AMOUNT"`
	Preview    string            `help:"JSON that the upstream would return for the rule's preview: text, @FILE, or - for standard input." placeholder:"JSON" file:""`
	JSON       bool              `help:"Print one JSON object."`
	Upstream   string            `arg:"" help:"Name of the upstream."`
	Method     string            `arg:"" help:"HTTP method, or the word tool for an MCP server."`
	Path       string            `arg:"" help:"Path below the upstream's base URL, with an optional ?QUERY, or the name of the tool."`
}

// Help is shown below the flags.
func (policyExplainCmd) Help() string {
	return `Nothing is submitted and no secret is read.

  countersign policy explain --config countersign.yaml --caller payroll-bot \
    billing DELETE '/customers/42?hard=true'

For an upstream with protocol: mcp, name the tool and give its arguments as the body:

  countersign policy explain --config countersign.yaml --caller agent \
    github tool merge_pull_request --data '{"repo":"api"}'`
}

// Run explains one call.
func (c policyExplainCmd) Run(env environment) error {
	config, err := c.load(env)
	if err != nil {
		return err
	}
	q, err := c.question(env, config)
	if err != nil {
		return usageError{err}
	}
	if config, err = config.WithBudgetsUsed(c.BudgetUsed); err != nil {
		return usageError{fmt.Errorf("--budget-used: %w", err)}
	}
	e := config.ExplainSubmit(q.caller, q.person, q.call, q.at, time.Time{})
	if err := c.addPreview(env, config, q, &e); err != nil {
		return usageError{err}
	}
	if c.JSON {
		return json.NewEncoder(env.stdout).Encode(e)
	}
	_, err = io.WriteString(env.stdout, explanation{stdoutStyle(env), config, q, e}.text())
	return err
}

// question is the hypothetical call to explain.
type question struct {
	caller policy.Caller
	person string // on whose behalf; may be empty
	call   approvals.Call
	at     time.Time
}

// question builds the call from the flags, and reports all mistakes at once.
func (c policyExplainCmd) question(env environment, config *policy.Config) (question, error) {
	q := question{at: env.now().UTC()}
	var errs []error
	var known bool
	if q.caller, known = config.Caller(c.Caller); !known {
		errs = append(errs, fmt.Errorf("--caller: there is no caller %q; configured callers: %s", c.Caller, callerNames(config)))
	}
	if q.person, known = config.AssumeRequester(q.caller, c.OnBehalfOf); !known {
		errs = append(errs, fmt.Errorf("--on-behalf-of: there is no person %q; name someone who is not listed by their member ID", c.OnBehalfOf))
	}
	if c.At != "" {
		at, valid := lenient.Time(c.At)
		if !valid {
			errs = append(errs, fmt.Errorf("--at: %q is not an RFC 3339 time, such as 2026-11-23T12:00:00Z", c.At))
		}
		q.at = at.UTC()
	}
	call, err := c.call(env, config)
	q.call = call
	return q, errors.Join(append(errs, err)...)
}

func isMethod(word string) bool { return slices.Contains(policy.Methods(), strings.ToUpper(word)) }

func (c policyExplainCmd) call(env environment, config *policy.Config) (approvals.Call, error) {
	if strings.EqualFold(c.Method, "tool") {
		return c.toolCall(env, config)
	}
	if isMethod(c.Upstream) && !isMethod(c.Method) {
		c.Upstream, c.Method = c.Method, c.Upstream // METHOD UPSTREAM is accepted too
	}
	var errs []error
	if !isMethod(c.Method) {
		errs = append(errs, fmt.Errorf("there is no method %q; supported methods: %s", c.Method, strings.Join(policy.Methods(), ", ")))
	}
	if _, known := config.Upstream(c.Upstream); !known {
		errs = append(errs, fmt.Errorf("there is no upstream %q; configured upstreams: %s", c.Upstream, upstreamNames(config)))
	}
	if !strings.HasPrefix(c.Path, "/") {
		errs = append(errs, fmt.Errorf("the path %q must begin with a slash", c.Path))
	}
	headers, err := headerFields(c.Header)
	body, bodyErr := readData(c.Data, headers, env.stdin)
	return callcheck.Typed(c.Upstream, c.Method, c.Path, headers, body), errors.Join(append(errs, err, bodyErr)...)
}

// toolCall builds the call of an MCP server's tool.
func (c policyExplainCmd) toolCall(env environment, config *policy.Config) (approvals.Call, error) {
	arguments, err := readData(c.Data, nil, env.stdin)
	switch u, known := config.Upstream(c.Upstream); {
	case err != nil:
	case !known:
		err = fmt.Errorf("there is no upstream %q; configured upstreams: %s", c.Upstream, upstreamNames(config))
	case u.Protocol != policy.ProtocolMCP:
		err = fmt.Errorf("the upstream %q is not an MCP server; give a method and a path", c.Upstream)
	case len(c.Header) > 0:
		err = errors.New("--header: a tool call has no headers")
	case len(arguments) > 0 && json.Unmarshal(arguments, new(map[string]json.RawMessage)) != nil:
		err = errors.New("--data: the arguments of a tool must be a JSON object")
	}
	return toolcall.New(c.Upstream, c.Path, toolcall.AnyDefinition, arguments), err
}

func headerFields(given []string) (out []approvals.Header, err error) {
	for _, h := range given {
		name, value, found := strings.Cut(h, ":")
		if !found || strings.TrimSpace(name) == "" {
			err = errors.Join(err, fmt.Errorf("--header: %q is not name:value", h))
			continue
		}
		out = append(out, approvals.Header{Name: textproto.CanonicalMIMEHeaderKey(strings.TrimSpace(name)), Value: strings.TrimSpace(value)})
	}
	return out, err
}

func callerNames(config *policy.Config) string {
	var out []string
	for _, c := range config.Callers {
		out = append(out, c.Name)
	}
	return plural.Names(out, maxNames)
}

func upstreamNames(config *policy.Config) string {
	var out []string
	for _, u := range config.Upstreams {
		out = append(out, u.Name)
	}
	return plural.Names(out, maxNames)
}

// maxNames is how many names an error lists.
const maxNames = 20
