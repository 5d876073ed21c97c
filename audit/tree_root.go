package audit

import "crypto/sha256"

// Tree is an append-only Merkle tree over the log (RFC 6962). It stores one hash per level, regardless of the number of
// leaves. The zero Tree is empty.
type Tree struct {
	size  int64
	peaks []Hash // roots of its full subtrees, the largest first
}

// Add appends a leaf.
func (t *Tree) Add(leaf Hash) { t.add(subtree{hash: leaf}) }

// add appends a subtree, whose size must divide the tree's.
func (t *Tree) add(s subtree) {
	t.peaks = append(t.peaks, s.hash)
	t.size += 1 << s.height
	for n := t.size >> s.height; n&1 == 0; n >>= 1 {
		last := len(t.peaks) - 1
		t.peaks[last-1] = parent(t.peaks[last-1], t.peaks[last])
		t.peaks = t.peaks[:last]
	}
}

// Size returns the number of leaves.
func (t *Tree) Size() int64 { return t.size }

// Root is the hash that a checkpoint of this size signs.
func (t *Tree) Root() Hash {
	if t.size == 0 {
		return sha256.Sum256(nil)
	}
	root := t.peaks[len(t.peaks)-1]
	for i := len(t.peaks) - 2; i >= 0; i-- {
		root = parent(t.peaks[i], root)
	}
	return root
}

func parent(left, right Hash) Hash {
	var b [1 + 2*sha256.Size]byte
	b[0] = 0x01
	copy(b[1:], left[:])
	copy(b[1+sha256.Size:], right[:])
	return sha256.Sum256(b[:])
}
