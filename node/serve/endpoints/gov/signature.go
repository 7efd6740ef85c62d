package gov

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/node/serve/http/frontend"
)

// StoredLedger reads committed entries. Clients verify what comes of it.
type StoredLedger interface {
	// Stored returns the public writes of an entry.
	Stored(ctx context.Context, seqno ledger.Seqno) (ledger.WriteSet, error)
	// FindRoot returns the wanted one among the Merkle roots before an entry.
	FindRoot(ctx context.Context, before ledger.Seqno,
		wanted func(ledger.Digest) bool) (ledger.Digest, error)
}

// SetStoredLedger names where the signed requests of proposals are looked up. Without it none is
// found.
func (h *Handlers) SetStoredLedger(l StoredLedger) { h.storedLedger = l }

// signatureTimeout bounds the wait for a proposal's commit and the search for its signature.
const signatureTimeout = 3 * time.Second

// signedProposal has what a proposal's id is made of: see governance.ProposalID.
type signedProposal struct {
	Request []byte `json:"request"` // COSE_Sign1
	Root    string `json:"root"`
}

// getSignature lets a client check that the text of a proposal is the one that its id stands for.
// The tables keep only a member's last request, so this reads the ledger.
func (h *Handlers) getSignature(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	p, err := governance.FindProposal(c.Tx(), id)
	if err != nil {
		return toHTTPError(c, err)
	}
	seqno, ok := c.Tx().Map(tables.ProposalsTable).Version([]byte(id))
	if !ok || h.storedLedger == nil {
		return notFound("The signed request of proposal %s is not available.", id)
	}
	ctx, cancel := context.WithTimeout(c.Ctx, signatureTimeout)
	defer cancel()
	made := ledger.TxID{View: viewAt(c.Ledger().ViewHistory(), seqno), Seqno: seqno}
	if c.Ledger().Committed().Seqno < seqno && c.Ledger().WaitCommitted(ctx, made) != nil {
		return notFound("Proposal %s is not committed yet: ask again.", id)
	}
	signed, err := h.findSignature(ctx, p, seqno)
	if err != nil {
		return notFound("This node does not find the signed request of proposal %s in its ledger: ask another node.", id)
	}
	return respondJSON(c, signed)
}

// findSignature reads the request that made a proposal at seqno, and finds the root in its id.
func (h *Handlers) findSignature(ctx context.Context, p *governance.Proposal,
	seqno ledger.Seqno) (*signedProposal, error) {
	writes, err := h.storedLedger.Stored(ctx, seqno)
	if err != nil {
		return nil, err
	}
	signed := &signedProposal{}
	row := writtenValue(writes, tables.CoseHistoryTable, p.Info.ProposerID)
	if err := json.Unmarshal(row, &signed.Request); err != nil {
		return nil, err
	}
	request, err := cose.ParseRecorded(signed.Request,
		writtenValue(writes, tables.ProposalsTable, p.ID))
	if err != nil {
		return nil, err
	}
	// with its payload, which CCF may have left out
	signed.Request = cose.FinishGov(request.Protected, request.Payload, request.Signature)
	digest := sha256.Sum256(request.Signature)
	root, err := h.storedLedger.FindRoot(ctx, seqno, func(root ledger.Digest) bool {
		return governance.ProposalID(root, digest) == p.ID
	})
	signed.Root = hex.EncodeToString(root[:])
	return signed, err
}

// Limits of the search for the ballots of one proposal: entries, and time.
const (
	maxBallotSearch     = 1000
	ballotSearchTimeout = time.Second
)

// findBallots looks in the ledger for the ballots of voters. It reads the proposal's last change,
// which is the newest ballot, and then the entries that follow the proposal.
func (h *Handlers) findBallots(c *frontend.Context, id string,
	voters []string) (events []proposalEvent) {
	first, _ := c.Tx().Map(tables.ProposalsTable).Version([]byte(id))
	last, _ := c.Tx().Map(tables.ProposalsInfoTable).Version([]byte(id))
	ctx, cancel := context.WithTimeout(c.Ctx, ballotSearchTimeout)
	defer cancel()
	for i := ledger.Seqno(0); first+i < last && i < maxBallotSearch; i++ {
		seqno := first + i
		if i == 0 {
			seqno = last
		}
		if len(voters) == 0 || h.storedLedger == nil || ctx.Err() != nil {
			break
		}
		if seqno > c.Ledger().Committed().Seqno {
			continue
		}
		writes, _ := h.storedLedger.Stored(ctx, seqno) // a node may lack a part of the ledger
		voters = slices.DeleteFunc(voters, func(voter string) bool {
			var envelope []byte
			_ = json.Unmarshal(writtenValue(writes, tables.CoseHistoryTable, voter), &envelope)
			at, found := votedAt(envelope, id)
			if found {
				cast := ledger.TxID{View: viewAt(c.Ledger().ViewHistory(), seqno), Seqno: seqno}
				events = append(events, proposalEvent{"voted", voter, cast.String(), &at, seqno})
			}
			return found
		})
	}
	return events
}

// writtenValue returns the value that a transaction gave a row, nil if it gave none.
func writtenValue(writes ledger.WriteSet, table, key string) []byte {
	for _, m := range writes {
		for _, w := range m.Writes {
			if m.Name == table && string(w.Key) == key {
				return w.Value
			}
		}
	}
	return nil
}
