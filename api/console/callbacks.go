package console

import (
	"bytes"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"countersign/api/actions"
	"countersign/approvals"
	"countersign/db/callbacks"
	"countersign/internal/call/describe"
	"countersign/internal/call/resultbody"
	"countersign/internal/text/shorten"
)

const (
	// maxCallbacks bounds the callbacks on a ticket's page.
	maxCallbacks = 20
	// maxSnippet is how many characters of a receiver's response the page shows.
	maxSnippet = 500
)

var errNoRedelivery = &failure{http.StatusForbidden, "You cannot send this callback again", "Only the caller's owners and operators can."}

// callbackView is a callback on its ticket's page.
type callbackView struct {
	callbacks.Delivery
	// Detailed is true if the visitor may see the attempts. Log then has them, the latest first.
	Detailed bool
	Log      []attemptView
	// Sent is the payload without its result, or "" if it was erased.
	Sent string
	// Withheld is true if the receiver's responses are left out, because they can quote the result.
	Withheld bool
	// Again is true if the visitor may send the callback again.
	Again bool
	// Arrived is true if an attempt has succeeded. The state is that of the latest repeat.
	Arrived bool
	// Off and Unverified describe the receiver.
	Off, Unverified bool
}

// attemptView is an attempt with the start of the receiver's response as text.
type attemptView struct {
	callbacks.Attempt
	Response string
}

// seesAttempts reports whether the visitor may see the attempts of a caller's callbacks. A login from Slack may not, because
// Slack does not show them.
func (v *visit) seesAttempts(caller string) bool {
	return v.mayRedeliver(caller) || v.may(providerLogin) && v.may(auditor)
}

// mayRedeliver reports whether the visitor may send a caller's callbacks again.
func (v *visit) mayRedeliver(caller string) bool {
	owns := slices.Contains(v.dir().Owners[caller], v.name)
	return v.may(providerLogin) && (owns || v.may(operator))
}

// callbacks returns a ticket's callbacks, the latest first.
func (v *visit) callbacks(t approvals.Ticket) (out []callbackView, err error) {
	if t.Callback == nil {
		return nil, nil
	}
	deliveries, err := v.store.Deliveries(v.ctx(), callbacks.DeliveryFilter{TicketID: t.ID, Limit: maxCallbacks})
	if err != nil {
		return nil, err
	}
	for _, d := range deliveries {
		d.URL = t.Callback.Recorded().URL
		view := callbackView{Delivery: d, Again: v.mayRedeliver(t.Caller), Detailed: v.seesAttempts(t.Caller)}
		if view.Detailed {
			v.addPayload(&view, t)
			if err := v.addAttempts(&view); err != nil {
				return nil, err
			}
		}
		out = append(out, view)
	}
	return out, nil
}

// addPayload adds what a callback sends. It leaves out the result, because auditors see attempts but may not read results.
func (v *visit) addPayload(view *callbackView, t approvals.Ticket) {
	_, refusal := v.resultAccess(t)
	d, err := v.store.DeliveryByID(v.ctx(), view.MessageID)
	result := resultbody.InCallback(d.Payload)
	view.Withheld = refusal != nil && (err != nil || result != nil)
	if result != nil {
		d.Payload = bytes.ReplaceAll(d.Payload, result, []byte(`"[not shown here]"`))
	}
	var indented bytes.Buffer
	if err == nil && json.Indent(&indented, d.Payload, "", "  ") == nil { // a shredded ticket has no payload
		view.Sent = describe.Data(indented.String())
	}
}

func (v *visit) addAttempts(view *callbackView) error {
	attempts, err := v.store.Attempts(v.ctx(), view.MessageID)
	if err != nil {
		return err
	}
	for _, a := range slices.Backward(attempts) {
		view.Arrived = view.Arrived || a.Error == ""
		if view.Withheld {
			a.Snippet = nil
		}
		response := strings.TrimSpace(strings.ToValidUTF8(string(a.Snippet), "\ufffd"))
		response = strings.ReplaceAll(response, "\r\n", "\n")
		view.Log = append(view.Log, attemptView{Attempt: a, Response: shorten.Runes(response, maxSnippet)})
	}
	endpoint, err := v.store.EndpointByID(v.ctx(), view.EndpointID)
	if approvals.ErrorCode(err) == approvals.CodeNotFound { // no attempt has created it yet
		return nil
	}
	view.Off, view.Unverified = endpoint.Disabled(), endpoint.Verification != callbacks.Verified
	return err
}

// deliveryRow is a callback on the System page.
type deliveryRow struct {
	callbacks.Delivery
	Ticket item
}

func (v *visit) deliveryRows(deliveries []callbacks.Delivery) ([]deliveryRow, error) {
	ids := make([]string, 0, len(deliveries))
	for _, d := range deliveries {
		ids = append(ids, d.TicketID)
	}
	tickets, err := v.store.Outlines(v.ctx(), ids)
	var rows []deliveryRow
	for _, d := range deliveries {
		if at := slices.IndexFunc(tickets, func(t approvals.Ticket) bool { return t.ID == d.TicketID }); at >= 0 {
			rows = append(rows, deliveryRow{Delivery: d, Ticket: v.item(tickets[at])})
		}
	}
	return rows, err
}

// failedCallbacks lists the callbacks that will be tried again, and those that were given up.
func (v *visit) failedCallbacks() (retried, givenUp []deliveryRow, err error) {
	pending, err := v.store.RetriedDeliveries(v.ctx(), maxListed)
	if err != nil {
		return nil, nil, err
	}
	exhausted, err := v.store.Deliveries(v.ctx(), callbacks.DeliveryFilter{State: approvals.CallbackExhausted, Limit: maxListed})
	if err != nil {
		return nil, nil, err
	}
	if retried, err = v.deliveryRows(pending); err != nil {
		return nil, nil, err
	}
	givenUp, err = v.deliveryRows(exhausted)
	return retried, givenUp, err
}

// redeliverOnTicket sends one of a ticket's callbacks again.
func (v *visit) redeliverOnTicket() error {
	t, err := v.ticketOf()
	if err != nil {
		return err
	}
	if !v.mayRedeliver(t.Caller) {
		return errNoRedelivery
	}
	d, err := v.store.DeliveryByID(v.ctx(), v.r.PostFormValue("message"))
	if err != nil {
		return err
	}
	if d.TicketID != t.ID {
		return errForm
	}
	return v.sendAgain(d, "/console/t/"+t.ID+"#callbacks")
}

// redeliver sends a callback again from the System page.
func (v *visit) redeliver() error {
	d, err := v.store.DeliveryByID(v.ctx(), v.r.PathValue("id"))
	if err != nil {
		return err
	}
	return v.sendAgain(d, "/console/operations?done=redelivered")
}

func (v *visit) sendAgain(d callbacks.Delivery, then string) error {
	if _, err := actions.Redeliver(v.ctx(), v.store, v.config, d, v.actor()); err != nil {
		return err
	}
	return v.redirect(then)
}
