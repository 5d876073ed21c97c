package audit_test

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/sumdb/tlog"

	"countersign/audit"
)

// forest stores tiles as the database does.
type forest map[[2]int64][]byte

func (f forest) read(ids []audit.TileID) ([]audit.Tile, error) {
	out := make([]audit.Tile, 0, len(ids))
	for _, id := range ids {
		out = append(out, audit.Tile{TileID: id, Hashes: f[[2]int64{int64(id.Level), id.N}]})
	}
	return out, nil
}

func (f forest) keep(tb testing.TB, tiles []audit.Tile) {
	tb.Helper()
	for _, tile := range tiles {
		at := [2]int64{int64(tile.Level), tile.N}
		require.True(tb, bytes.HasPrefix(tile.Hashes, f[at]), "tile %v has changed where it was not to", at)
		f[at] = tile.Hashes
	}
}

func leafOf(n int64) audit.Hash { return sha256.Sum256(binary.BigEndian.AppendUint64(nil, uint64(n))) } //nolint:gosec // not negative

// reference is the tree by golang.org/x/mod/sumdb/tlog, which keeps every hash.
type reference []tlog.Hash

func (r *reference) add(tb testing.TB, n int64, h audit.Hash) {
	tb.Helper()
	hashes, err := tlog.StoredHashesForRecordHash(n, tlog.Hash(h), r)
	require.NoError(tb, err)
	*r = append(*r, hashes...)
}

func (r *reference) ReadHashes(indexes []int64) ([]tlog.Hash, error) {
	out := make([]tlog.Hash, 0, len(indexes))
	for _, i := range indexes {
		out = append(out, (*r)[i])
	}
	return out, nil
}

func TestE2ETiledTreeMatchesRFC6962AtEverySize(t *testing.T) {
	t.Parallel()
	const size = 66_300 // the first tile of the third level begins at 65,536
	tiles, all := forest{}, &reference{}
	edge, err := audit.ReadEdge(0, tiles.read)
	require.NoError(t, err)
	roots := map[int64]audit.Hash{0: edge.Root()}
	for n := int64(0); n < size; n++ {
		all.add(t, n, leafOf(n))
		edge.Append(leafOf(n))
		if n > 260 && n%4999 != 0 && n < size-20 {
			continue
		}
		want, err := tlog.TreeHash(n+1, all)
		require.NoError(t, err)
		require.Equal(t, audit.Hash(want), edge.Root(), "root of %d leaves", n+1)
		roots[n+1] = edge.Root()
		if n%3 == 0 {
			tiles.keep(t, edge.Grown())
			edge, err = audit.ReadEdge(n+1, tiles.read)
			require.NoError(t, err, "read the edge at %d", n+1)
			require.Equal(t, audit.Hash(want), edge.Root(), "root of %d leaves, read again", n+1)
		}
	}
	tiles.keep(t, edge.Grown())
	last := audit.Checkpoint{Size: size, Root: edge.Root()}
	for n, root := range roots {
		require.NoError(t, audit.CheckExtends(audit.Checkpoint{Size: n, Root: root}, last, tiles.read), "from %d", n)
		old, err := audit.ReadEdge(n, tiles.read)
		require.NoError(t, err)
		require.Equal(t, root, old.Root(), "the tree as it was at %d", n)
		if n == 0 {
			continue
		}
		require.ErrorIs(t, audit.CheckExtends(audit.Checkpoint{Size: n, Root: leafOf(1)}, last, tiles.read), audit.ErrTree, "another root at %d", n)
		proof, err := audit.ProveLeaf(size, n-1, tiles.read)
		require.NoError(t, err)
		require.NoError(t, audit.CheckLeaf(proof, last, n-1, leafOf(n-1)), "leaf %d", n-1)
		require.ErrorIs(t, audit.CheckLeaf(proof, last, n-1, leafOf(n)), audit.ErrTree, "another leaf at %d", n-1)
	}
	require.ErrorIs(t, audit.CheckExtends(last, audit.Checkpoint{Size: 5, Root: roots[5]}, tiles.read), audit.ErrTree, "a tree that has shrunk")
	_, err = audit.ReadEdge(size+1, tiles.read)
	require.ErrorIs(t, err, audit.ErrTree, "a leaf that no tile has")
	_, err = audit.ProveLeaf(5, 5, tiles.read)
	require.ErrorIs(t, err, audit.ErrTree)
}

// grown returns the tiles of a tree, and its checkpoint at every size.
func grown(t *testing.T, size int64) (forest, []audit.Checkpoint) {
	t.Helper()
	var tree audit.Tree
	tiles, edge := forest{}, must(audit.ReadEdge(0, nil))
	checkpoints := []audit.Checkpoint{{Root: tree.Root()}}
	for n := range size {
		edge.Append(leafOf(n))
		tree.Add(leafOf(n))
		checkpoints = append(checkpoints, audit.Checkpoint{Size: tree.Size(), Root: tree.Root()})
	}
	tiles.keep(t, edge.Grown())
	return tiles, checkpoints
}

func TestReadEdgeAtAnEarlierSize(t *testing.T) {
	t.Parallel()
	tiles, checkpoints := grown(t, 515)
	require.EqualValues(t, sha256.Sum256(nil), checkpoints[0].Root)
	for _, size := range []int64{0, 1, 255, 256, 257, 515} {
		edge := must(audit.ReadEdge(size, tiles.read))
		require.Equal(t, checkpoints[size], audit.Checkpoint{Size: edge.Size(), Root: edge.Root()})
	}
	require.Equal(t, []audit.TileID{{Level: 1, N: 1, Width: 2}, {Level: 2, Width: 1}}, audit.EdgeTiles(258<<8))
}

func TestGrownReturnsEachChangedTileOnce(t *testing.T) {
	t.Parallel()
	tiles, _ := grown(t, 511)
	edge := must(audit.ReadEdge(511, tiles.read))
	for _, want := range [][]audit.TileID{{{N: 1, Width: 256}, {Level: 1, Width: 2}}, {{N: 2, Width: 1}}} {
		edge.Append(leafOf(0))
		var got []audit.TileID
		for _, tile := range edge.Grown() {
			got = append(got, tile.TileID)
		}
		require.Equal(t, want, got)
		require.Empty(t, edge.Grown())
	}
}

func TestProofReadsEachTileOnce(t *testing.T) {
	t.Parallel()
	tiles, checkpoints := grown(t, 515)
	proof := must(audit.ProveLeaf(515, 0, func(ids []audit.TileID) ([]audit.Tile, error) {
		require.ElementsMatch(t, []audit.TileID{{Width: 256}, {N: 2, Width: 3}, {Level: 1, Width: 2}}, ids)
		return tiles.read(ids)
	}))
	require.NoError(t, audit.CheckLeaf(proof, checkpoints[515], 0, leafOf(0)))
	require.ErrorIs(t, audit.CheckLeaf(proof, checkpoints[515], 0, leafOf(1)), audit.ErrTree)
}

func TestLeafOutsideTheTreeHasNoProof(t *testing.T) {
	t.Parallel()
	for _, index := range []int64{-1, 3} {
		want := fmt.Sprintf("%v: there is no leaf %d among 3", audit.ErrTree, index)
		_, err := audit.ProveLeaf(3, index, nil)
		require.EqualError(t, err, want)
		require.EqualError(t, audit.CheckLeaf(nil, audit.Checkpoint{Size: 3}, index, audit.Hash{}), want)
	}
}

func TestDamagedTilesDifferFromReadErrors(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		tiles []audit.Tile
		err   error
	}{
		"none":         {},
		"a byte short": {tiles: []audit.Tile{{Hashes: make([]byte, 3*32-1)}}},
		"unreadable":   {err: errDisk},
	} {
		read, want := func([]audit.TileID) ([]audit.Tile, error) { return c.tiles, c.err }, cmp.Or(c.err, audit.ErrTree)
		_, err := audit.ReadEdge(3, read)
		require.ErrorIs(t, err, want, name)
		_, err = audit.ProveLeaf(3, 0, read)
		require.ErrorIs(t, err, want, name)
		require.ErrorIs(t, audit.CheckExtends(audit.Checkpoint{Size: 1}, audit.Checkpoint{Size: 3}, read), want, name)
	}
}

func TestTreeExtendsOnlyItsPrefixes(t *testing.T) {
	t.Parallel()
	tiles, checkpoints := grown(t, 3)
	for _, older := range checkpoints {
		require.NoError(t, audit.CheckExtends(older, checkpoints[3], tiles.read))
	}
	for size, why := range map[int64]string{
		1: "the tree of 3 leaves does not extend the tree of 1", 3: "there are two roots of 3 leaves", 4: "it had 4 leaves and has 3",
	} {
		err := audit.CheckExtends(audit.Checkpoint{Size: size}, checkpoints[3], tiles.read)
		require.ErrorIs(t, err, audit.ErrTree)
		require.ErrorContains(t, err, why)
	}
}
