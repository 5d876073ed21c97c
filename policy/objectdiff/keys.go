package objectdiff

import (
	"slices"
	"strings"
)

// keyNames are the members that say which item of a list an object is. An earlier one is preferred.
var keyNames = [...]string{`"id"`, `"sid"`, `"name"`, `"key"`}

// noteKey records a member if it is a key. A hidden or empty value identifies nothing.
func (n *node) noteKey(name string, value *node) {
	rank := slices.Index(keyNames[:], strings.ToLower(name))
	if rank >= 0 && value.kind == 0 && !slices.Contains([]string{redacted, "null", `""`}, value.text) {
		n.keys[rank] = value
	}
}

// sharedKey returns the values of the best key that both items have, or nil twice.
func sharedKey(a, b *node) (ofA, ofB *node) {
	for rank := range keyNames {
		if a.keys[rank] != nil && b.keys[rank] != nil {
			return a.keys[rank], b.keys[rank]
		}
	}
	return nil, nil
}

// pairByKey pairs the unpaired items that have a key, in any order. Equal items come first. With onlyUnique, it skips
// items that have several candidates.
func pairByKey(before, after []*node, onlyUnique bool) {
	for rank := range keyNames {
		pairBy(before, after, rank, onlyUnique, func(n *node) int { return n.id })
		pairBy(before, after, rank, onlyUnique, func(n *node) int { return n.keys[rank].id })
	}
}

// pairBy pairs the items that have the key of a rank and the same identity, unless a better key tells them apart.
func pairBy(before, after []*node, rank int, onlyUnique bool, identity func(*node) int) {
	group := func(items []*node) map[int][]*node {
		out := make(map[int][]*node)
		for _, item := range items {
			if item.partner == nil && item.keys[rank] != nil {
				out[identity(item)] = append(out[identity(item)], item)
			}
		}
		return out
	}
	sent := group(after)
	for id, old := range group(before) {
		candidates := sent[id]
		if onlyUnique && max(len(old), len(candidates)) > 1 {
			continue
		}
		for i := range min(len(old), len(candidates)) {
			pair(old[i], candidates[i])
		}
	}
}

// newOrder returns the paired items in their old and in their new order, or nil twice if that is the same. It lists their
// keys, or the old items if the keys do not show the difference.
func newOrder(before, after []*node) (was, is *node) {
	var kept, moved []*node
	for _, item := range before {
		if item.partner != nil {
			kept = append(kept, item)
		}
	}
	for _, item := range after {
		if item.partner != nil {
			moved = append(moved, item.partner)
		}
	}
	same := func(a, b *node) bool { return a.id == b.id }
	if slices.EqualFunc(kept, moved, same) {
		return nil, nil
	}
	if oldKeys, newKeys := keysOf(kept), keysOf(moved); !slices.EqualFunc(oldKeys, newKeys, same) {
		kept, moved = oldKeys, newKeys
	}
	return &node{kind: list, items: kept}, &node{kind: list, items: moved}
}

// keysOf returns the key of each paired item, or the item if it has none.
func keysOf(items []*node) (out []*node) {
	for _, item := range items {
		if key, _ := sharedKey(item, item.partner); key != nil {
			item = key
		}
		out = append(out, item)
	}
	return out
}
