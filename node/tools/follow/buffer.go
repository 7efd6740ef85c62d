package follow

import (
	"bytes"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// entryCost is about the memory of a parsed entry, apart from its bytes.
const entryCost = 512

// entryBuffer collects the entries of one source until a signature covers them. They begin with the
// signature that the follower has already, which shows whether the source has the same ledger.
type entryBuffer struct {
	head       *verified.Signature // nil at the beginning of the ledger
	maxBytes   int
	losses     []verified.Loss
	entries    []ledger.Entry
	signatures []int // where signatures are among them, apart from the head
	size       int
}

// nextSeqno returns the seqno to request.
func (in *entryBuffer) nextSeqno() ledger.Seqno {
	if in.head == nil {
		return 1 + uint64(len(in.entries))
	}
	return in.head.ID.Seqno + uint64(len(in.entries))
}

// AppendEntries parses and buffers entries that lie back to back.
func (in *entryBuffer) appendEntries(run []byte) error {
	for len(run) > 0 {
		var e ledger.Entry
		raw, rest, err := ledger.Cut(run)
		if err == nil {
			err = e.Parse(raw)
		}
		switch {
		case err != nil:
			return sourceplan.NewFault(Lies, "what it sent as entry %d cannot be read: %v",
				in.nextSeqno(),
				err)
		case e.Seqno != in.nextSeqno():
			return sourceplan.NewFault(Lies, "it sent %v when asked for entry %d", e.ID(), in.nextSeqno())
		case len(in.entries) == 0 && in.head != nil:
			if !matchesEntry(in.head, &e) {
				return differsFault(&e, in.head.ID)
			}
		case len(in.entries) > 0 && receipt.IsSignature(e.Public.Writes):
			in.signatures = append(in.signatures, len(in.entries))
		}
		in.size += len(raw) + entryCost
		if in.size > in.maxBytes {
			return sourceplan.NewFault(Lies, "it sent more than %d bytes up to entry %d that no signature covers; if the service does that, raise --max-unsigned", in.maxBytes, e.Seqno)
		}
		in.entries, run = append(in.entries, e), rest
	}
	return nil
}

// nextBatch returns a batch: the entries up to a signature, nil if there are none yet. If `to` is
// not 0, that is the first signature from this seqno on. Otherwise it is the last one, but the last
// one before a change of the service or a loss comes first: what is trusted must not wait for what
// is not.
func (in *entryBuffer) nextBatch(to ledger.Seqno) []ledger.Entry {
	for i, at := range in.signatures {
		newest := i == len(in.signatures)-1
		if to != 0 && in.entries[at].Seqno >= to ||
			to == 0 && (newest || in.crossesTrustBoundary(in.entries[at:in.signatures[i+1]+1])) {
			return in.entries[:at+1]
		}
	}
	return nil
}

func (in *entryBuffer) crossesTrustBoundary(batch []ledger.Entry) bool {
	return slices.ContainsFunc(batch, changesService) || findRevivedLoss(in.losses, batch) != nil
}

func changesService(e ledger.Entry) bool {
	_, ok := e.Public.Writes.Map(tables.ServiceInfoTable)
	return ok
}

// discardBefore drops the entries of a batch, apart from its signature.
func (in *entryBuffer) discardBefore(head *verified.Signature) {
	n := int(head.ID.Seqno - in.entries[0].Seqno)
	for i := range n {
		in.size -= len(in.entries[i].Raw) + entryCost
	}
	in.head, in.entries = head, slices.Delete(in.entries, 0, n)
	in.signatures = slices.Delete(in.signatures, 0, slices.Index(in.signatures, n)+1)
	for i := range in.signatures {
		in.signatures[i] -= n
	}
}

// parseSignature returns the signature in an entry, or nil. It verifies nothing.
func parseSignature(e *ledger.Entry) *verified.Signature {
	_, root, err := receipt.SignedRoot(e.Public.Writes)
	if err != nil {
		return nil
	}
	made, _ := backup.SignedAt(e)
	return &verified.Signature{ID: e.ID(), Root: root, Time: made, Entry: e.Raw}
}

// matchesEntry reports whether an entry is a signature, apart from the bytes that no root covers
// yet.
func matchesEntry(s *verified.Signature, e *ledger.Entry) bool {
	if bytes.Equal(e.Raw, s.Entry) {
		return true
	}
	other := parseSignature(e)
	return other != nil && other.ID == s.ID && other.Root == s.Root
}

func differsFault(theirs *ledger.Entry, ours ledger.TxID) *Fault {
	f := sourceplan.NewFault(Differs,
		"its transaction %v is not the transaction %v that this follower verified",
		theirs.ID(), ours)
	f.Entry = bytes.Clone(theirs.Raw)
	return f
}
