package objectdiff

// maxAligned bounds the lists whose items are paired by likeness, because that takes quadratic time. In longer ones,
// items without a key are paired by position.
const maxAligned = 1000

// align gives the items of two lists their partners. An item without one is removed or inserted.
func align(before, after []*node) {
	pairByKey(before, after, true)
	pairInOrder(before, after) // where a key repeats, the neighbours say which item is which
	pairByKey(before, after, false)
}

// pair makes two items partners, unless they are known to be different items.
func pair(a, b *node) {
	if likeness(a, b) != scoreNever {
		a.partner, b.partner = b, a
	}
}

// pairInOrder pairs items without changing their order, so that the pairs are as alike as possible.
func pairInOrder(before, after []*node) {
	n, m := len(before), len(after)
	byPosition := max(n, m) > maxAligned
	start := 0
	for ; start < min(n, m) && (byPosition || likeness(before[start], after[start]) == scoreEqual); start++ {
		pair(before[start], after[start])
	}
	if start == min(n, m) {
		return
	}
	// best[i][j] is the highest score for the items from start+i and start+j on.
	best := make([][]int32, n-start+1)
	for i := range best {
		best[i] = make([]int32, m-start+1)
	}
	paired := func(i, j int) int32 { return likeness(before[start+i], after[start+j]) + best[i+1][j+1] }
	for i := n - start - 1; i >= 0; i-- {
		for j := m - start - 1; j >= 0; j-- {
			best[i][j] = max(paired(i, j), best[i+1][j], best[i][j+1])
		}
	}
	for i, j := 0, 0; i < n-start && j < m-start; {
		switch best[i][j] {
		case paired(i, j):
			pair(before[start+i], after[start+j])
			i, j = i+1, j+1
		case best[i+1][j]:
			i++
		default:
			j++
		}
	}
}

// The scores of a pair. An equal one outweighs several that only share members. Items with different keys are never paired.
const scoreEqual, scoreSameKey, scoreSimilar, scoreOther, scoreNever = 10_000, 5000, 1000, 1, -1

func likeness(a, b *node) int32 {
	score := int32(scoreOther)
	switch keyA, keyB := sharedKey(a, b); {
	case a.partner == b:
		return scoreEqual
	case a.partner != nil || b.partner != nil:
		return scoreNever
	case a.id == b.id:
		return scoreEqual
	case keyA != nil && keyA.id == keyB.id:
		score = scoreSameKey
	case keyA != nil:
		return scoreNever
	}
	shared := 0
	for x, y := a.parts, b.parts; len(x) > 0 && len(y) > 0; {
		switch {
		case x[0] < y[0]:
			x = x[1:]
		case x[0] > y[0]:
			y = y[1:]
		default:
			shared, x, y = shared+1, x[1:], y[1:]
		}
	}
	return score + int32(scoreSimilar*shared/max(len(a.parts), len(b.parts), 1)) //nolint:gosec // at most scoreSimilar
}
