package inbound

import (
	"countersign/internal/slack/render"
	"countersign/internal/text/boundedjson"
)

// filledForm completes the interaction of a submitted form.
func (p payload) filledForm(out Interaction) (Interaction, error) {
	var ok bool
	if out.Form, ok = render.ParseOpening(p.View.PrivateMetadata); !ok {
		return Interaction{}, malformed("no form in the modal")
	}
	return p.withInputs(out)
}

// withInputs adds the prefilled inputs that the state of a submitted form lacks.
func (p payload) withInputs(out Interaction) (Interaction, error) {
	var blocks []struct {
		ID      string `json:"block_id"`
		Element struct {
			Text   string    `json:"initial_value"`
			Date   string    `json:"initial_date"`
			Option *struct{} `json:"initial_option"`
		} `json:"element"`
	}
	if boundedjson.Unmarshal(p.View.Blocks, &blocks) != nil {
		return Interaction{}, malformed("no form in the modal")
	}
	for _, b := range blocks {
		prefilled := b.Element.Text != "" || b.Element.Date != "" || b.Element.Option != nil
		if _, reported := p.View.State.Values[b.ID][render.InputAction]; prefilled && !reported {
			out.View.Omitted = append(out.View.Omitted, b.ID)
		}
	}
	return out, nil
}

// Entered returns what was entered in a form, by the name of the input. lost names the prefilled inputs that Slack left
// out, as it can after an update of the modal. Their values are unknown.
func (i Interaction) Entered() (values map[string]string, lost []string) {
	values = make(map[string]string)
	for block, actions := range i.View.State {
		if name, ok := render.InputName(block); ok {
			values[name] = actions[render.InputAction]
		}
	}
	for _, block := range i.View.Omitted {
		name, _ := render.InputName(block)
		lost = append(lost, name)
	}
	return values, lost
}

// OfAbsence reports whether an interaction opens or submits the form for an absence, or ends one. These have no handle.
func (i Interaction) OfAbsence() bool {
	if i.Type == BlockActions {
		return i.ActionID == render.ActionAway || i.ActionID == render.ActionBack
	}
	return i.View.CallbackID == render.ActionAway
}
