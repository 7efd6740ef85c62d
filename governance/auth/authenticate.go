package auth

import (
	"crypto/ecdsa"
	"fmt"

	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// ContentType is the only accepted content type of a signed request, letter for letter.
const ContentType = "application/cose"

// Names of the two policies, as refusals show them.
const (
	AnyMember    = "member_cose_sign1"
	ActiveMember = "active_member_cose_sign1"
)

// Policy says who may sign a request.
type Policy struct {
	// Type is the required message type.
	Type string
	// Active demands a member that has been activated.
	Active bool
	// FollowerOf is the member whose follower may sign in its place, "" for none.
	FollowerOf string
}

// Name returns AnyMember or ActiveMember.
func (p Policy) Name() string {
	if p.Active {
		return ActiveMember
	}
	return AnyMember
}

// Refused: the signature does not authorise the request, which is a 401. Other errors of
// Authenticate are about bytes that are not a signed request.
type Refused struct{ Reason string }

func (r *Refused) Error() string { return r.Reason }

func newRefusal(format string, args ...any) error {
	return &Refused{Reason: fmt.Sprintf(format, args...)}
}

// Authenticate checks a request in CCF's order, so that a request with several faults gets the same
// error. A nil contentType is a missing header. A body that is not a signed request gives a
// *cose.DecodeError.
//
// It does not check the dates of the signer's certificate: membership ends by governance, not by a
// clock that the host sets.
func Authenticate(tx *kv.Tx, contentType *string, body []byte, policy Policy) (*Request, error) {
	switch {
	case contentType == nil:
		return nil, newRefusal("Missing content-type header")
	case *contentType != ContentType:
		return nil, newRefusal("Content type is not set to %s", ContentType)
	}
	m, err := cose.ParseGov(body)
	if err != nil {
		return nil, err
	}
	if !cose.IsSupportedAlg(m.Alg) {
		return nil, newRefusal("Unsupported algorithm: %d", m.Alg)
	}
	member, certPEM, ok := policy.findSigner(tx, m.Kid)
	if !ok {
		return nil, newRefusal("Signer is not a known member")
	}
	key, err := verifySignature(m, certPEM)
	if err != nil {
		return nil, newRefusal("Failed to validate COSE Sign1")
	}
	if err := checkType(m, policy.Type); err != nil {
		return nil, err
	}
	info, _, err := tables.Members.Get(tx, member)
	if err != nil {
		return nil, err
	}
	if policy.Active && info.Status != tables.MemberActive {
		return nil, newRefusal("Signer is not an ACTIVE member")
	}
	req := newRequest(m, body, certPEM, info.Status)
	req.MemberID, req.order = member, key.Params().N
	return req, nil
}

// findSigner returns the member for whom a signer speaks, and the signer's certificate.
func (p Policy) findSigner(tx *kv.Tx, signer string) (member, certPEM string, ok bool) {
	if p.FollowerOf != "" {
		if certPEM, ok = followerkey.SignerCert(tx, p.FollowerOf, signer); ok {
			return p.FollowerOf, certPEM, true
		}
	}
	certPEM, ok = tables.MemberCerts.PEM(tx, signer)
	return signer, certPEM, ok
}

func verifySignature(m *cose.Request, certPEM string) (*ecdsa.PublicKey, error) {
	cert, err := keys.ParseCertPEM([]byte(certPEM))
	if err != nil {
		return nil, err
	}
	key, err := keys.CertKey(cert)
	if err != nil {
		return nil, err
	}
	return key, m.Verify(key)
}

func checkType(m *cose.Request, want string) error {
	const header = "ccf.gov.msg.type"
	if !m.HasType {
		return newRefusal("Missing %[1]s, expected %[1]s to be %[2]s", header, want)
	}
	if m.Type != want {
		return newRefusal("Found %[1]s set to %[2]s, expected %[1]s to be %[3]s", header, m.Type,
			want)
	}
	return nil
}

func newRequest(m *cose.Request, body []byte, certPEM string, status tables.MemberStatus) *Request {
	r := &Request{
		Status: status, CertPEM: certPEM, Type: m.Type, CreatedAt: m.CreatedAt,
		Payload: m.Payload, Signature: m.Signature, Envelope: body,
	}
	if m.HasProposal {
		r.ProposalID = &m.ProposalID
	}
	return r
}
