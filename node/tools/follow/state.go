package follow

import (
	"slices"

	"concordat/governance/electorate"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/verified"
)

// resumeState is what the follower must know to continue after its head. Views share its slices, so
// they are replaced and never changed.
type resumeState struct {
	// Epoch is in the MAC of each record of the index. It is new whenever the index begins anew.
	Epoch  string
	Signed *verified.Signature // the head
	Point  *audit.Point        // at the head
	// Services are those that the follower came to trust, oldest first. It trusts only the last.
	Services []serviceIdentity
	ledgercopy.IndexSize
	Evidence      []verified.Evidence // of the trusted nodes
	Discrepancies int
	// LastDiscrepancy is the newest transaction with one. Revision is the replayRevision that
	// counted them.
	LastDiscrepancy ledger.TxID
	Revision        int
	Losses          []verified.Loss
	// Electorate has the changes of the members in the copy.
	Electorate electorate.History `json:",omitzero"`
	// Openings are those by approvals in the copy.
	Openings []witness.Opening `json:",omitempty"`
	// Authorities are the key ids of the certificate authorities in the copy, oldest first.
	// VotedAuthority is the PEM certificate of the last, if the follower verified the vote for it.
	Authorities    []string `json:",omitempty"`
	VotedAuthority string   `json:",omitempty"`
	// VotedOverlap is the authority that members let last beside VotedAuthority, or nil.
	VotedOverlap *tables.FormerAuthority `json:",omitempty"`
	// IsSuccessorVoted: the follower verified a vote for an authority that is yet to be made.
	IsSuccessorVoted bool `json:",omitempty"`
	// Goal is set while the follower is on a route that a lookahead proved. No trusted service may
	// have signed the head then, so the next lookahead could not prove the route again.
	Goal *sourceplan.SignedRoot `json:",omitempty"`
}

// serviceIdentity is one identity of the service. Each recovery makes a new one.
type serviceIdentity struct {
	KeyID string
	Cert  []byte
	Began ledger.Seqno
}

// headSeqno returns the seqno of the head, 0 without one.
func (s *resumeState) headSeqno() ledger.Seqno {
	if s.Signed == nil {
		return 0
	}
	return s.Signed.ID.Seqno
}

// trustedCert returns the certificate of the service that is followed now, nil at the beginning.
func (s *resumeState) trustedCert() []byte {
	if len(s.Services) == 0 {
		return nil
	}
	return s.Services[len(s.Services)-1].Cert
}

// knowsService reports whether the follower trusts a service, or did so before a recovery.
func (s *resumeState) knowsService(cert []byte) bool {
	id := verified.KeyID(cert)
	return slices.ContainsFunc(s.Services, func(s serviceIdentity) bool { return s.KeyID == id })
}

// isAuthority reports whether a PEM text has the certificate of a certificate authority.
func isAuthority(pem []byte) bool {
	certs, _ := keys.ParseCertsPEM(pem) // none after an error
	return slices.ContainsFunc(certs, keys.IsAuthority)
}

// signersSince returns the key ids of the services that signed from a seqno on.
func (s *resumeState) signersSince(from ledger.Seqno) []string {
	ids := []string{verified.KeyID(s.Signed.Service)}
	for i, service := range s.Services {
		if i+1 == len(s.Services) || s.Services[i+1].Began > from {
			ids = append(ids, service.KeyID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
