package recoveryplan

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
)

// Divergence is the first transaction at which a copy and the best one differ.
type Divergence struct {
	Seqno ledger.Seqno `json:"seqno"`
	Here  string       `json:"here"` // the transaction in this copy
	Best  string       `json:"best"` // the transaction in the best copy
}

// compareWithBest compares every copy with the best one.
func (p *Plan) compareWithBest() error {
	if p.Best == nil {
		return nil
	}
	for _, c := range p.Copies {
		err := c.setRelation(p.Best)
		// before its snapshot a copy may lack the entry to compare
		if err != nil && !c.needsSnapshot() && !p.Best.needsSnapshot() {
			return err
		}
	}
	return nil
}

// setRelation compares the root at the last signature of the shorter copy. That root covers
// everything before it.
func (c *Copy) setRelation(best *Copy) error {
	if c == best {
		c.Relation = Best
		return nil
	}
	at := min(c.LastSigned.Seqno, best.LastSigned.Seqno)
	if at == 0 || at < c.First || at < best.First || c.SnapshotOnly || best.SnapshotOnly {
		return nil
	}
	equal, err := sameSignature(c, best, at)
	if err != nil {
		return err
	}
	switch {
	case !equal:
		c.Relation = Diverged
		c.Divergence, err = findDivergence(c, best)
		return err
	case c.LastSigned == best.LastSigned:
		c.Relation = Same
	default:
		c.Relation, c.Missing = Behind, best.LastSigned.Seqno-c.LastSigned.Seqno
	}
	return nil
}

// sameSignature reports whether two copies have the same signed root at a seqno.
func sameSignature(a, b *Copy, at ledger.Seqno) (bool, error) {
	x, ok, err := a.readSignedRoot(at)
	if err != nil || !ok {
		return false, err
	}
	y, ok, err := b.readSignedRoot(at)
	return ok && x == y, err
}

// signedRoot is a signature transaction and the root that it signs.
type signedRoot struct {
	id   ledger.TxID
	root ledger.Digest
}

// readSignedRoot reads a signature transaction. It returns false if the entry is another
// transaction.
func (c *Copy) readSignedRoot(at ledger.Seqno) (signedRoot, bool, error) {
	e, err := c.files.Parse(at)
	if err != nil {
		return signedRoot{}, false, fmt.Errorf("%s, entry %d: %w", c.Ledger, at, err)
	}
	_, root, err := receipt.SignedRoot(e.Public.Writes)
	if err != nil {
		return signedRoot{}, false, nil
	}
	return signedRoot{e.ID(), root}, true, nil
}

// findDivergence finds the first entry that differs, by a binary search. After it all entries
// differ, because each is encrypted with a nonce of its own.
func findDivergence(c, best *Copy) (*Divergence, error) {
	first, last := max(c.First, best.First), min(c.LastSigned.Seqno, best.LastSigned.Seqno)
	var failed error
	n := sort.Search(int(last-first), func(i int) bool {
		a, errA := c.files.ReadEntry(first + ledger.Seqno(i))
		b, errB := best.files.ReadEntry(first + ledger.Seqno(i))
		failed = errors.Join(failed, errA, errB)
		return !bytes.Equal(a, b)
	})
	at := first + ledger.Seqno(n)
	return &Divergence{Seqno: at, Here: c.idAt(at), Best: best.idAt(at)}, failed
}

func (c *Copy) idAt(at ledger.Seqno) string {
	e, err := c.files.Parse(at)
	if err != nil {
		return ""
	}
	return e.ID().String()
}

// suggestRepairs looks in other copies for good files that can replace damaged ones.
func (p *Plan) suggestRepairs() {
	for _, c := range p.Copies {
		if c.File == "" {
			continue
		}
		for _, other := range p.Copies {
			if other == c || !c.sameLedger(other) {
				continue
			}
			if from := c.findMissing(other); from != "" {
				c.Repair = fmt.Sprintf("copy %s into %s, and make the plan again", from, c.Ledger)
				break
			}
			if from, to := c.findReplacement(other); from != "" {
				c.Repair = fmt.Sprintf("copy %s over %s, and make the plan again", from, to)
				break
			}
		}
	}
}

// sameLedger reports whether a damaged copy and another one are of the same ledger. File names do
// not show that. So it compares the signed roots at a signature that both have: at the end of their
// common part, or at the end of the verified part of the damaged copy.
func (c *Copy) sameLedger(other *Copy) bool {
	return slices.ContainsFunc([]ledger.Seqno{c.Committed, c.LastSigned.Seqno},
		func(at ledger.Seqno) bool {
			same, err := sameSignature(c, other, min(at, other.LastSigned.Seqno))
			return err == nil && same
		})
}

// findMissing returns the other copy's file for a gap at which this one stops, or "".
func (c *Copy) findMissing(other *Copy) string {
	isNext := func(i chunk.Info) bool { return i.First == c.goodTo+1 }
	list := other.files.Chunks()
	at := slices.IndexFunc(list, isNext)
	if at < 0 || c.goodTo == 0 || slices.ContainsFunc(c.files.Chunks(), isNext) {
		return ""
	}
	return other.verifiedChunkPath(filepath.Base(list[at].Path))
}

// findReplacement returns the damaged file, and the good one of the other copy. A wrong root was
// found in c.File. But the damage can be in any entry since the previous signature, which may be in
// an earlier file.
func (c *Copy) findReplacement(other *Copy) (from, to string) {
	for _, i := range c.files.Chunks() {
		if i.Last < c.goodTo {
			continue
		}
		path := other.verifiedChunkPath(filepath.Base(i.Path))
		if path != "" && !sameContent(path, i.Path) {
			return path, i.Path
		}
		if i.Path == c.File {
			return "", ""
		}
	}
	// the file is so damaged that it is not listed
	return other.verifiedChunkPath(filepath.Base(c.File)), c.File
}

func sameContent(a, b string) bool {
	x, errX := fileDigest(a)
	y, errY := fileDigest(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

func fileDigest(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return h.Sum(nil), err
}

// verifiedChunkPath returns the path of a committed file in the verified part of a copy, "" if
// there is none.
func (c *Copy) verifiedChunkPath(name string) string {
	n, ok := chunk.ParseName(name)
	if !ok {
		return ""
	}
	for _, i := range c.files.Chunks() {
		if i.Name == n && i.Committed && i.Last <= c.goodTo {
			return i.Path
		}
	}
	return ""
}
