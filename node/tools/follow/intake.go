package follow

import (
	"bytes"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/tools/backup"
)

// entryCost is about the memory of a parsed entry, apart from its bytes.
const entryCost = 512

// intake collects the entries of one source until a signature covers them. They begin with the
// signature that the follower has already, which shows whether the source has the same ledger.
type intake struct {
	head    *Signature // nil at the beginning of the ledger
	limit   int
	losses  []Loss
	entries []ledger.Entry
	signs   []int // where signatures are among them, apart from the head
	size    int
}

// next returns the seqno to ask for.
func (in *intake) next() ledger.Seqno {
	if in.head == nil {
		return 1 + uint64(len(in.entries))
	}
	return in.head.ID.Seqno + uint64(len(in.entries))
}

// add takes entries that lie back to back.
func (in *intake) add(run []byte) error {
	for len(run) > 0 {
		var e ledger.Entry
		raw, rest, err := ledger.Cut(run)
		if err == nil {
			err = e.Parse(raw)
		}
		switch {
		case err != nil:
			return fault(Lies, "what it sent as entry %d cannot be read: %v", in.next(), err)
		case e.Seqno != in.next():
			return fault(Lies, "it sent %v when asked for entry %d", e.ID(), in.next())
		case len(in.entries) == 0 && in.head != nil:
			if !in.head.is(&e) {
				return differs(&e, in.head.ID)
			}
		case len(in.entries) > 0 && receipt.IsSignature(e.Public.Writes):
			in.signs = append(in.signs, len(in.entries))
		}
		if in.size += len(raw) + entryCost; in.size > in.limit {
			return fault(Lies, "it sent more than %d bytes up to entry %d that no signature covers; if the service does that, raise --max-unsigned", in.limit, e.Seqno)
		}
		in.entries, run = append(in.entries, e), rest
	}
	return nil
}

// step returns entries up to a signature, nil if there are none yet. If `to` is not 0, that is the
// first signature from this seqno on. Otherwise it is the last one, but the last one before a
// change of the service or a loss comes first: what is trusted must not wait for what is not.
func (in *intake) step(to ledger.Seqno) []ledger.Entry {
	for i, at := range in.signs {
		newest := i == len(in.signs)-1
		if to != 0 && in.entries[at].Seqno >= to ||
			to == 0 && (newest || in.breaks(in.entries[at:in.signs[i+1]+1])) {
			return in.entries[:at+1]
		}
	}
	return nil
}

func (in *intake) breaks(step []ledger.Entry) bool {
	return slices.ContainsFunc(step, changesService) || revived(in.losses, step) != nil
}

func changesService(e ledger.Entry) bool {
	_, ok := e.Public.Writes.Map(tables.ServiceInfoTable)
	return ok
}

// done drops the entries of a step, apart from its signature.
func (in *intake) done(head *Signature) {
	n := int(head.ID.Seqno - in.entries[0].Seqno)
	for i := range n {
		in.size -= len(in.entries[i].Raw) + entryCost
	}
	in.head, in.entries = head, slices.Delete(in.entries, 0, n)
	in.signs = slices.Delete(in.signs, 0, slices.Index(in.signs, n)+1)
	for i := range in.signs {
		in.signs[i] -= n
	}
}

// signatureIn returns what an entry says as a signature, or nil. It verifies nothing.
func signatureIn(e *ledger.Entry) *Signature {
	_, root, err := receipt.SignedRoot(e.Public.Writes)
	if err != nil {
		return nil
	}
	made, _ := backup.SignedAt(e)
	return &Signature{ID: e.ID(), Root: root, Time: made, Entry: e.Raw}
}

// is reports whether an entry is this signature, apart from the bytes that no root covers yet.
func (s *Signature) is(e *ledger.Entry) bool {
	if bytes.Equal(e.Raw, s.Entry) {
		return true
	}
	other := signatureIn(e)
	return other != nil && other.ID == s.ID && other.Root == s.Root
}

func differs(theirs *ledger.Entry, ours ledger.TxID) *Fault {
	f := fault(Differs, "its transaction %v is not the transaction %v that this follower verified",
		theirs.ID(), ours)
	f.Entry = bytes.Clone(theirs.Raw)
	return f
}
