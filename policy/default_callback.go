package policy

import (
	"net/url"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"countersign/approvals"
	"countersign/policy/phrase"
	"countersign/policy/yamlfile"
)

// CallbackFor returns the callback that a submit has named, or else the caller's default, or nil. plans are those that it may get.
func (c *Config) CallbackFor(caller Caller, s approvals.Submission, plans ...approvals.Plan) *approvals.Callback {
	if s.Callback != nil && !s.Callback.Default {
		return s.Callback
	}
	if caller.DefaultCallback == nil {
		return nil
	}
	callback := *caller.DefaultCallback
	isSecret := func(plan approvals.Plan) bool { return c.ResultIsSecret(approvals.Ticket{Call: s.Call, Plan: plan}) }
	if callback.Payload != approvals.PayloadThin && slices.ContainsFunc(plans, isSecret) { // only the client may have it
		callback.Payload = approvals.PayloadThin
	}
	return &callback
}

type defaultCallbackDraft struct {
	url, payload yamlfile.Word
	events       []yamlfile.Word
}

func (d *decoder) defaultCallback(c *callerDraft) yamlfile.Field {
	return func(n ast.Node) {
		c.callback = &defaultCallbackDraft{}
		d.Object(n, "default", yamlfile.Fields{
			"url":     d.Word(&c.callback.url),
			"events":  d.Words("events", &c.callback.events),
			"payload": d.Choice(&c.callback.payload, "auto", approvals.PayloadFull, approvals.PayloadThin),
		}, "url")
	}
}

// checkDefaultCallback makes every check of a submit's callback, because a default must refuse no submit.
func (d *decoder) checkDefaultCallback(c *callerDraft) {
	if c.callback == nil || c.callback.url.Text == "" {
		return
	}
	d.checkDefaultURL(c)
	var known []string
	for _, e := range approvals.CallbackEvents() {
		known = append(known, string(e))
	}
	for _, w := range c.callback.events {
		switch {
		case w.Text == string(approvals.EventChecked):
			d.Problem(w.At, "set callbacks.findings: true instead", "events cannot have %s", w.Text)
		case !slices.Contains(known, w.Text):
			d.Problem(w.At, phrase.DidYouMean(w.Text, known), "callbacks have no event %q", phrase.Shorten(w.Text))
		}
	}
}

func (d *decoder) checkDefaultURL(c *callerDraft) {
	w := c.callback.url
	u, err := url.Parse(w.Text)
	switch {
	case err != nil || u.Hostname() == "" || strings.ContainsAny(w.Text, " \\") || len(u.String()) > approvals.MaxCallbackURL:
		d.Problem(w.At, "write https://hooks.example.com/countersign", "this is not a URL")
		return
	case u.User != nil || strings.ContainsAny(w.Text, "?#"):
		d.Problem(w.At, "put a token in the origin's headers",
			"the default URL stays in the audit log, so it must have no query, fragment or password")
		return
	}
	origin, valid := d.origin(yamlfile.Word{Text: u.Scheme + "://" + u.Host, At: w.At})
	if valid && !slices.ContainsFunc(c.endpoints, func(e endpointDraft) bool { return e.Origin == origin }) {
		d.Problem(w.At, "add "+u.Scheme+"://"+u.Host+" to origins", "the default URL is not under an origin of this caller")
	}
}

// build returns nil for a nil draft.
func (c *defaultCallbackDraft) build() *approvals.Callback {
	if c == nil {
		return nil
	}
	out := &approvals.Callback{URL: c.url.Text, Payload: c.payload.Text, Default: true}
	switch out.Payload {
	case "":
		out.Payload = approvals.PayloadThin
	case "auto":
		out.Payload = ""
	}
	for _, w := range c.events {
		out.Events = append(out.Events, approvals.EventType(w.Text))
	}
	return out
}
