package inbound

import (
	"slices"

	"countersign/internal/slack/render"
	"countersign/internal/text/boundedjson"
)

// viewBlock holds the fields that are read from a block of a submitted modal.
type viewBlock struct {
	ID       string `json:"block_id"`
	Elements []struct {
		ActionID string     `json:"action_id"`
		Options  []option   `json:"options"`
		Initial  []struct{} `json:"initial_options"`
	} `json:"elements"`
}

type option struct {
	Value string `json:"value"`
}

// checkbox returns the options of the block's checkbox, and whether that started selected.
func (b viewBlock) checkbox() (options []option, preselected bool) {
	for _, element := range b.Elements {
		if element.ActionID == render.ActionSelect {
			return element.Options, len(element.Initial) > 0
		}
	}
	return nil, false
}

// withBlocks completes a submission with what its modal's blocks say. Blocks that cannot be read name no warning and no row.
func (p payload) withBlocks(out Interaction) Interaction {
	var blocks []viewBlock
	if boundedjson.Unmarshal(p.View.Blocks, &blocks) != nil {
		blocks = nil
	}
	known := make(map[string][]option)
	for _, b := range blocks {
		out.Drawn |= render.Drawn(b.ID)
		options, preselected := b.checkbox()
		known[b.ID] = options
		if _, reported := p.View.State.Values[b.ID][render.ActionSelect]; preselected && !reported {
			out.View.Omitted = append(out.View.Omitted, b.ID)
		}
	}
	for id, state := range out.View.State {
		options, inView := known[id]
		selected := state[render.ActionSelect]
		foreignRow := selected != "" && !slices.Contains(options, option{selected})
		out.View.Stale = out.View.Stale || out.InList() && (!inView || foreignRow)
	}
	return out
}
