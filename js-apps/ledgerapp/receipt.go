package ledgerapp

import (
	"encoding/hex"
	"time"

	"concordat/ledger"
	"concordat/ledger/receipt"
	"concordat/node/app"
)

type receiptAnswer struct {
	State   string       `json:"state"`
	ID      string       `json:"transactionId"`
	Receipt *receiptView `json:"receipt,omitempty"`
	Claims  []claim      `json:"applicationClaims,omitempty"`
}

// receiptView is a JSON receipt with the names that Azure gives its members.
type receiptView struct {
	Cert         string         `json:"cert"`
	Leaf         leafComponents `json:"leafComponents"`
	NodeID       string         `json:"nodeId"`
	Proof        []proofStep    `json:"proof"`
	Endorsements []string       `json:"serviceEndorsements,omitempty"`
	Signature    []byte         `json:"signature"`
	// CAEndorsement is unknown to Azure, and has the name that all other receipts give it.
	CAEndorsement string `json:"ca_endorsement,omitempty"`
}

type leafComponents struct {
	ClaimsDigest   string `json:"claimsDigest"`
	CommitEvidence string `json:"commitEvidence"`
	WriteSetDigest string `json:"writeSetDigest"`
}

type proofStep struct {
	Left  string `json:"left,omitempty"`
	Right string `json:"right,omitempty"`
}

type claim struct {
	Kind  string     `json:"kind"`
	Entry entryClaim `json:"ledgerEntry"`
}

// entryClaim has all that the claims digest is computed from.
type entryClaim struct {
	Collection string `json:"collectionId"`
	Contents   string `json:"contents"`
	Protocol   string `json:"protocol"`
	Secret     []byte `json:"secretKey"`
}

func (e entry) claim(collection string) claim {
	return claim{"LedgerEntry", entryClaim{collection, e.contents, claimsProtocol, e.secret[:]}}
}

func transactionReceipt(c *app.Ctx, in transactionRequest) (receiptAnswer, error) {
	id, committed, err := awaitTransaction(c, in.ID)
	if !committed {
		return receiptAnswer{State: stateLoading, ID: id.String()}, err
	}
	return readReceipt(c, id, readTimeout)
}

// readReceipt answers with the receipt of a committed transaction, or with Loading.
func readReceipt(c *app.Ctx, id ledger.TxID, timeout time.Duration) (receiptAnswer, error) {
	out := receiptAnswer{State: stateLoading, ID: id.String()}
	past, ready, err := c.At(id, timeout)
	if !ready {
		return out, err
	}
	r, err := past.Receipt()
	if err != nil {
		return out, err
	}
	if r.Components == nil || r.Components.Claims == nil {
		return out, notFound("Transaction %s is no entry, and has no receipt of this form.", id)
	}
	out.State, out.Receipt = stateReady, viewReceipt(r)
	err = entries.Each(past, func(collection string, e entry) bool {
		out.Claims = append(out.Claims, e.claim(collection))
		return true
	})
	return out, err
}

func viewReceipt(r *receipt.Receipt) *receiptView {
	proof := make([]proofStep, len(r.Proof))
	for i, step := range r.Proof {
		if hash := hex.EncodeToString(step.Hash[:]); step.Left {
			proof[i].Left = hash
		} else {
			proof[i].Right = hash
		}
	}
	return &receiptView{
		Cert: r.Cert, NodeID: r.NodeID, Proof: proof,
		Endorsements: r.Endorsements, Signature: r.Signature, CAEndorsement: r.CAEndorsement,
		Leaf: leafComponents{
			ClaimsDigest:   hex.EncodeToString(r.Components.Claims[:]),
			CommitEvidence: r.Components.CommitEvidence,
			WriteSetDigest: hex.EncodeToString(r.Components.WriteSetDigest[:]),
		},
	}
}
