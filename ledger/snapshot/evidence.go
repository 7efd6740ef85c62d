package snapshot

import (
	"encoding/hex"
	"encoding/json"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/ledger/secret"
)

// EvidenceTable has the evidence of snapshots. Only nodes write it.
const EvidenceTable = "public:ccf.internal.snapshot_evidence"

// LostTreeTable has the tree over a lost part of a ledger. The first entry after a snapshot writes
// it if everything before was lost.
const LostTreeTable = "public:ccf.internal.concordat.lost_tree"

// Evidence is the row of EvidenceTable.
type Evidence struct {
	Hash    ledger.Digest
	Version ledger.Seqno // the seqno of the snapshot
}

type wireEvidence struct {
	Hash    string `json:"hash"`
	Version uint64 `json:"version"`
}

// Marshal writes the row as CCF does.
func (e Evidence) Marshal() []byte {
	return fmt.Appendf(nil, `{"hash":"%s","version":%d}`, e.Hash.Hex(), e.Version)
}

// ParseEvidence reads the row.
func ParseEvidence(b []byte) (e Evidence, err error) {
	var w wireEvidence
	if err := json.Unmarshal(b, &w); err != nil || len(w.Hash) != 2*len(e.Hash) {
		return e, fmt.Errorf("%w: evidence is not the JSON of a digest and a seqno", ErrMalformed)
	}
	if _, err := hex.Decode(e.Hash[:], []byte(w.Hash)); err != nil {
		return e, fmt.Errorf("%w: evidence without a digest", ErrMalformed)
	}
	e.Version = w.Version
	return e, nil
}

// ExpectedEvidence describes the evidence that the ledger after a snapshot must have, and its
// seqno. The zero value stands for no snapshot.
type ExpectedEvidence struct {
	Evidence
	At ledger.Seqno
}

// ExpectedEvidence returns what must prove a snapshot in a file with this name.
func (s *Snapshot) ExpectedEvidence(n Name) ExpectedEvidence {
	return ExpectedEvidence{Evidence: Evidence{Hash: s.digest, Version: s.Seqno}, At: n.Evidence}
}

// CheckEntry checks that an entry is the evidence transaction that a node wrote for the snapshot.
// It does not tell who wrote the entry: a signed root must cover it, or a receipt must name it.
func (w ExpectedEvidence) CheckEntry(e *ledger.Entry) error {
	row, ok := e.Public.Writes.Single(EvidenceTable)
	if !ok {
		return fmt.Errorf("%w: the transaction %v, which should prove it, is about no snapshot",
			ErrInvalid, e.ID())
	}
	if got, err := ParseEvidence(row); err != nil || got != w.Evidence || e.Seqno != w.At {
		return fmt.Errorf("%w: the transaction %v, which should prove it, is about another snapshot", ErrInvalid, e.ID())
	}
	return nil
}

// VerifyEvidenceEntry checks the entry of the evidence transaction. The entry may come from
// anywhere, because the receipt fixes each of its bytes. Verify must have passed before.
func (s *Snapshot) VerifyEvidenceEntry(n Name, raw []byte) error {
	e, err := ledger.ParseEntry(raw)
	if err != nil {
		return fmt.Errorf("%w: the transaction at %d, which should prove it: %w",
			ErrInvalid, n.Evidence, err)
	}
	r, err := receipt.ParseEither(s.Proof)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if r.Components == nil || r.Components.WriteSetDigest != e.WriteSetDigest() {
		return fmt.Errorf("%w: the ledger has another transaction at %d than the one of its receipt", ErrInvalid, n.Evidence)
	}
	return s.ExpectedEvidence(n).CheckEntry(e)
}

// VerifyWithSecret proves the snapshot without the ledger, with the ledger secret of that time. It
// is not enough that the secret opens the snapshot: a forger can make up a secret too, and give the
// members shares of it. But the commit evidence in the receipt is an HMAC under the service's true
// secret, so it proves the secret. The evidence transaction cannot be written again instead: that
// of CCF 7 has a time that is nowhere else. Verify must have passed before.
func (s *Snapshot) VerifyWithSecret(n Name, key *secret.Secret) error {
	r, err := receipt.ParseEither(s.Proof)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if r.Components == nil {
		return fmt.Errorf("%w: its receipt names no transaction", ErrInvalid)
	}
	id, err := r.Components.TxID()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	evidence := ledger.CommitEvidence(id, key.CommitNonce(id))
	if id.Seqno != n.Evidence || r.Components.CommitEvidence != evidence {
		return fmt.Errorf("%w: no node proved it at %d with this ledger secret",
			ErrInvalid, n.Evidence)
	}
	if err := s.VerifyTag(key); err != nil {
		return fmt.Errorf("%w: no node proved it: %w", ErrInvalid, err)
	}
	return nil
}
