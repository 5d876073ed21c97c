package audit

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"golang.org/x/mod/sumdb/tlog"
)

// The tree over the log is that of RFC 6962, kept in tiles of 256 hashes (C2SP tlog-tiles): a
// tile of level l holds the hashes of full subtrees of 256^l leaves.
const (
	tileHeight = 8
	tileWidth  = 1 << tileHeight
	treeLevels = 8
)

// ErrTree means that hashes do not match the tree they are claimed to belong to.
var ErrTree = errors.New("the hashes do not match the tree")

// TileID identifies a tile and the number of its hashes to read.
type TileID struct {
	Level int
	N     int64
	Width int
}

// Tile is a stored tile. Hashes are concatenated.
type Tile struct {
	TileID
	Hashes []byte
}

// ReadTiles returns tiles in the requested order. A tile may contain more hashes than were requested.
type ReadTiles func([]TileID) ([]Tile, error)

// Edge is the right edge of the tree: the incomplete tile of each level. It is enough to append leaves and compute the
// root.
type Edge struct {
	size   int64
	levels [treeLevels][]Hash
	full   []Tile
	grown  [treeLevels]bool
}

// EdgeTiles returns the tiles that hold the edge of a tree of this size.
func EdgeTiles(size int64) []TileID {
	var out []TileID
	for level := range treeLevels {
		if full := size >> (tileHeight * level); full%tileWidth != 0 {
			out = append(out, TileID{Level: level, N: full / tileWidth, Width: int(full % tileWidth)})
		}
	}
	return out
}

// ReadEdge reads the edge that the tree had at a size. Errors are ErrTree, or come from read.
func ReadEdge(size int64, read ReadTiles) (*Edge, error) {
	e := &Edge{size: size}
	ids := EdgeTiles(size)
	if len(ids) == 0 {
		return e, nil
	}
	tiles, err := read(ids)
	if err != nil {
		return nil, err
	}
	for i, id := range ids {
		if i >= len(tiles) || len(tiles[i].Hashes) < id.Width*len(Hash{}) {
			return nil, fmt.Errorf("%w: tile %d/%d is too short for %d leaves", ErrTree, id.Level, id.N, size)
		}
		for n := range id.Width {
			e.levels[id.Level] = append(e.levels[id.Level], Hash(tiles[i].Hashes[n*32:]))
		}
	}
	return e, nil
}

// Size returns the number of leaves.
func (e *Edge) Size() int64 { return e.size }

// Append adds a leaf.
func (e *Edge) Append(leaf Hash) {
	n := e.size // the number of full subtrees at this level
	e.size++
	for level := range treeLevels {
		e.levels[level] = append(e.levels[level], leaf)
		e.grown[level] = true
		if len(e.levels[level]) < tileWidth {
			return
		}
		e.full = append(e.full, tileOf(level, n/tileWidth, e.levels[level]))
		leaf = fold(e.levels[level])
		e.levels[level], e.grown[level] = e.levels[level][:0], false
		n /= tileWidth
	}
}

// Grown returns the tiles that changed since the previous call.
func (e *Edge) Grown() []Tile {
	out := e.full
	e.full = nil
	for level, hashes := range e.levels {
		if e.grown[level] {
			out = append(out, tileOf(level, e.size>>(tileHeight*(level+1)), hashes))
		}
		e.grown[level] = false
	}
	return out
}

func tileOf(level int, n int64, hashes []Hash) Tile {
	t := Tile{TileID: TileID{Level: level, N: n, Width: len(hashes)}, Hashes: make([]byte, 0, len(hashes)*32)}
	for _, h := range hashes {
		t.Hashes = append(t.Hashes, h[:]...)
	}
	return t
}

// fold returns the root over a power-of-two number of hashes.
func fold(hashes []Hash) Hash {
	if len(hashes) == 1 {
		return hashes[0]
	}
	half := len(hashes) / 2
	return node(fold(hashes[:half]), fold(hashes[half:]))
}

func node(left, right Hash) Hash { return Hash(tlog.NodeHash(tlog.Hash(left), tlog.Hash(right))) }

// Root returns the root hash. The root of an empty tree is the hash of the empty string.
func (e *Edge) Root() Hash {
	var peaks []Hash // full subtrees, the largest first
	for level := treeLevels - 1; level >= 0; level-- {
		hashes := e.levels[level]
		for size := tileWidth / 2; size > 0; size /= 2 {
			if len(e.levels[level])&size != 0 {
				peaks = append(peaks, fold(hashes[:size]))
				hashes = hashes[size:]
			}
		}
	}
	if len(peaks) == 0 {
		return sha256.Sum256(nil)
	}
	root := peaks[len(peaks)-1]
	for i := len(peaks) - 2; i >= 0; i-- {
		root = node(peaks[i], root)
	}
	return root
}

// hashReader lets tlog find its hashes in tiles.
func hashReader(read ReadTiles) tlog.HashReader {
	return tlog.HashReaderFunc(func(indexes []int64) ([]tlog.Hash, error) {
		place := make(map[TileID]int)
		var ids []TileID
		for _, index := range indexes {
			id := tileFor(index)
			at, known := place[TileID{Level: id.Level, N: id.N}]
			if !known {
				at = len(ids)
				place[TileID{Level: id.Level, N: id.N}] = at
				ids = append(ids, id)
			}
			ids[at].Width = max(ids[at].Width, id.Width)
		}
		tiles, err := read(ids)
		if err != nil {
			return nil, err
		}
		out := make([]tlog.Hash, 0, len(indexes))
		for _, index := range indexes {
			id := tileFor(index)
			at := place[TileID{Level: id.Level, N: id.N}]
			if at >= len(tiles) || len(tiles[at].Hashes) < id.Width*32 {
				return nil, fmt.Errorf("%w: tile %d/%d is too short", ErrTree, id.Level, id.N)
			}
			h, err := tlog.HashFromTile(tlog.TileForIndex(tileHeight, index), tiles[at].Hashes[:id.Width*32], index)
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrTree, err)
			}
			out = append(out, h)
		}
		return out, nil
	})
}

func tileFor(index int64) TileID {
	t := tlog.TileForIndex(tileHeight, index)
	return TileID{Level: t.L, N: t.N, Width: t.W}
}

// ProveLeaf returns the inclusion proof of a leaf in the tree of the given size.
func ProveLeaf(size, index int64, read ReadTiles) ([]Hash, error) {
	if index < 0 || index >= size {
		return nil, fmt.Errorf("%w: there is no leaf %d among %d", ErrTree, index, size)
	}
	proof, err := tlog.ProveRecord(size, index, hashReader(read))
	if err != nil {
		return nil, fmt.Errorf("prove leaf %d of %d: %w", index, size, err)
	}
	out := make([]Hash, len(proof))
	for i, h := range proof {
		out[i] = Hash(h)
	}
	return out, nil
}

// CheckLeaf checks what ProveLeaf returned, against the size and root of a checkpoint. Errors
// are ErrTree.
func CheckLeaf(proof []Hash, c Checkpoint, index int64, leaf Hash) error {
	if index < 0 || index >= c.Size {
		return fmt.Errorf("%w: there is no leaf %d among %d", ErrTree, index, c.Size)
	}
	p := make(tlog.RecordProof, len(proof))
	for i, h := range proof {
		p[i] = tlog.Hash(h)
	}
	if err := tlog.CheckRecord(p, c.Size, tlog.Hash(c.Root), index, tlog.Hash(leaf)); err != nil {
		return fmt.Errorf("%w: leaf %d is not in the tree of %d", ErrTree, index, c.Size)
	}
	return nil
}

// CheckExtends checks that the newer checkpoint's tree extends the older one's, with a consistency proof (RFC 6962)
// built from the tiles. Errors are ErrTree, or come from read.
func CheckExtends(older, newer Checkpoint, read ReadTiles) error {
	switch {
	case older.Size == 0:
		return nil
	case newer.Size < older.Size:
		return fmt.Errorf("%w: it had %d leaves and has %d", ErrTree, older.Size, newer.Size)
	case newer.Size == older.Size && newer.Root != older.Root:
		return fmt.Errorf("%w: there are two roots of %d leaves", ErrTree, newer.Size)
	case newer.Size == older.Size:
		return nil
	}
	proof, err := tlog.ProveTree(newer.Size, older.Size, hashReader(read))
	if err != nil {
		return fmt.Errorf("prove that the tree has grown from %d to %d: %w", older.Size, newer.Size, err)
	}
	if err := tlog.CheckTree(proof, newer.Size, tlog.Hash(newer.Root), older.Size, tlog.Hash(older.Root)); err != nil {
		return fmt.Errorf("%w: the tree of %d leaves does not extend the tree of %d", ErrTree, newer.Size, older.Size)
	}
	return nil
}
