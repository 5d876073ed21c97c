package objectdiff

// maxAligned bounds the lists that are compared by their items, because that takes quadratic time. Longer ones are
// compared by position.
const maxAligned = 1000

// pair has the indexes of an old item, and of the item that it has become.
type pair struct{ before, after int }

// align pairs the items of two lists, in order, so that the pairs are as alike as possible. The other items are removed
// or inserted.
func align(before, after []*node) (pairs []pair) {
	n, m := len(before), len(after)
	byPosition := max(n, m) > maxAligned
	start := 0
	for ; start < min(n, m) && (byPosition || before[start].id == after[start].id); start++ {
		pairs = append(pairs, pair{start, start})
	}
	if start == min(n, m) {
		return pairs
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
			pairs = append(pairs, pair{start + i, start + j})
			i, j = i+1, j+1
		case best[i+1][j]:
			i++
		default:
			j++
		}
	}
	return pairs
}

// The scores of a pair. An equal one outweighs several that only share members. Items with different keys are never paired.
const scoreEqual, scoreSameKey, scoreSimilar, scoreOther, scoreOtherKey = 10_000, 5000, 1000, 1, -1

func likeness(a, b *node) int32 {
	score := int32(scoreOther)
	switch keyed := a.keyRank > 0 && a.keyRank == b.keyRank; {
	case a.id == b.id:
		return scoreEqual
	case keyed && a.key == b.key:
		score = scoreSameKey
	case keyed:
		return scoreOtherKey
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
