// verify.go verifies every byte of a run of entries, wherever they came from.

package historical

import (
	"context"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// reportFailure tells OnFailure of an entry that a read failed on.
func (r *Reader) reportFailure(seqno ledger.Seqno) {
	if r.OnFailure != nil {
		r.OnFailure(seqno)
	}
}

// VerifyFile verifies the entries of a ledger file, which walk yields in order from first on. Tag
// and view prove all of an entry but its flags, and the next signature's tree proves those.
func (c *Cache) VerifyFile(first ledger.Seqno, walk func(func(raw []byte) error) error) error {
	var leaves []ledger.Digest // those before next that no tree has covered yet
	var last *Transaction
	next := first
	err := walk(func(raw []byte) error {
		e, _, _, err := c.cfg.openCopy(raw, next)
		if err != nil {
			return err
		}
		t := &Transaction{ID: e.ID(), Entry: e, IsSig: receipt.IsSignature(e.Public.Writes)}
		if t.IsSig {
			cover, err := parseCover(t)
			if err == nil {
				err = verifyLeaves(cover.covering.Tree, leaves, next)
			}
			if err != nil {
				return err
			}
			leaves = leaves[:0]
		}
		leaves, last, next = append(leaves, t.Entry.Leaf()), t, next+1
		return nil
	})
	switch committed := c.cfg.Committed().Seqno; {
	case err != nil || last == nil:
		return err
	// A node that has just joined may tell of no commit yet. The last file before a recovery has no
	// flag at its end, and must not look damaged for that.
	case next <= committed || committed < first:
		return c.verifyByNextFile(leaves, next, last.IsSig)
	case last.Entry.Header.Flags&ledger.FlagChunkAfter == 0:
		return fmt.Errorf("entry %d does not end a file: %w", next-1, ErrDamaged)
	}
	return nil
}

// verifyByNextFile verifies the last leaves of a file. If the signature over them cannot be read,
// the flags of a final signature stay unproven: one lost file must not condemn the one before it.
func (c *Cache) verifyByNextFile(leaves []ledger.Digest, next ledger.Seqno, signed bool) error {
	var cover fetchedCover
	t, err := c.cfg.Open(next)
	if err == nil {
		cover, err = c.findCover(t)
	}
	switch {
	case err == nil:
		return verifyLeaves(cover.covering.Tree, leaves, next)
	case !signed:
		return fmt.Errorf("no signature over entry %d can be read: %w", next-1, ErrDamaged)
	}
	return nil
}

// verifyLeaves compares the leaves just before next with a tree, as far back as that reaches.
func verifyLeaves(tree *merkle.Table, leaves []ledger.Digest, next ledger.Seqno) error {
	for i, leaf := range leaves {
		seqno := next - ledger.Seqno(len(leaves)-i)
		if signed, ok := tree.Leaf(seqno); ok && signed != leaf {
			return fmt.Errorf("entry %d is not what was signed: %w", seqno, ErrDamaged)
		}
	}
	return nil
}

var errNoSignature = errors.New("it is no committed signature transaction")

// SignedAt returns when a signature transaction was made, in seconds since 1970.
func (c *Cache) SignedAt(ctx context.Context, seqno ledger.Seqno) (uint64, error) {
	signature, err := c.fetchCoveringRoot(ctx, seqno)
	if err == nil && signature.TxID.Seqno != seqno {
		return 0, errNoSignature
	}
	return signature.IssuedAt, err
}

// CommittedAt is SignedAt for the first signature at or after any committed transaction.
func (c *Cache) CommittedAt(ctx context.Context, seqno ledger.Seqno) (uint64, error) {
	signature, err := c.fetchCoveringRoot(ctx, seqno)
	return signature.IssuedAt, err
}

func (c *Cache) fetchCoveringRoot(ctx context.Context, seqno ledger.Seqno) (h cose.RootHeader,
	err error) {
	if seqno > c.cfg.Committed().Seqno {
		return h, errNoSignature
	}
	t, err := c.Fetch(ctx, seqno)
	if err != nil {
		return h, err
	}
	root, err := cose.ParseRoot(t.Cover.COSE)
	if err != nil {
		return h, errNoSignature
	}
	return root.RootHeader, nil
}
