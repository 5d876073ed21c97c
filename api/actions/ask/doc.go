// Package ask turns a submitted form into a ticket. Slack and the console both call it, so they refuse the same things.
//
// Config.Fill (policy/form.go) reads the inputs with package form, and builds the call. [Service.Submit] has the gate
// plan it, and opens the ticket. api/slack/forms.go and api/console/forms.go only draw the form and its result.
//
// The ticket keeps a form.Record among its encrypted values. FormDisclosure (policy/form_result.go) alone decides what
// a person sees of the response. internal/slack/render/form_request.go lays out the requester's message.
package ask
