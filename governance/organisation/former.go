// former.go has what a service remembers of the members who left.

package organisation

import (
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/base/escape"
)

// Why says how the keys of a member ended.
type Why string

// The ways in which keys end.
const (
	Expelled Why = "expelled"
	Replaced Why = "replaced" // by an admission in its place, as lost or stolen
	Rotated  Why = "rotated"  // by the organisation itself, which stays
	Removed  Why = "removed"  // by remove_member
)

// Former is a member who left, as former.js writes it. A constitution can write any text here.
type Former struct {
	// MemberID is the key of the row, and no part of it.
	MemberID   string `json:"member_id,omitempty"`
	Name       string `json:"name,omitempty"`
	OperatorID string `json:"operator_id,omitempty"`
	Cert       string `json:"cert"`
	Why        Why    `json:"why"`
	// Left is the time of the deciding vote by the primary's clock, in the form of RFC 3339.
	Left       string `json:"left"`
	ProposalID string `json:"proposal_id"`
	// Successor is the member who took its place, if it was replaced or rotated.
	Successor string `json:"successor,omitempty"`
	// Revoked says whose key each of the KeyDigests is: the member's, the operator's, or recovery.
	Revoked map[string]string `json:"revoked"`
	// AllowedBy is the last proposal that overrode the revocation.
	AllowedBy string `json:"allowed_by,omitempty"`
}

// Label returns the name in its record or its certificate, or else the start of its id.
func (f *Former) Label() string {
	if IsName(f.Name) {
		return f.Name
	}
	if block, _ := pem.Decode([]byte(f.Cert)); block != nil {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil &&
			IsName(cert.Subject.CommonName) {
			return cert.Subject.CommonName
		}
	}
	return escape.Line(fmt.Sprintf("%.8s", f.MemberID))
}

// Day returns the day on which it left, in UTC.
func (f *Former) Day() string { return escape.Line(fmt.Sprintf("%.10s", f.Left)) }

// Event returns "expelled on 2026-05-03", or the like.
func (f *Former) Event() string {
	what := escape.Line(fmt.Sprintf("%.20s", f.Why))
	if f.Why == Replaced || f.Why == Rotated {
		what = "keys " + what
	}
	return what + " on " + f.Day()
}

// Describe returns "carol (expelled on 2026-05-03)", or the like.
func (f *Former) Describe() string { return f.Label() + " (" + f.Event() + ")" }

// FormerList has the former members, those who left first at its start.
type FormerList []Former

// Sort puts a list into that order.
func (l FormerList) Sort() {
	slices.SortFunc(l, func(a, b Former) int {
		return strings.Compare(a.Left+a.MemberID, b.Left+b.MemberID)
	})
}

// ByMember returns the former member with an id, or nil.
func (l FormerList) ByMember(id string) *Former {
	if i := slices.IndexFunc(l, func(f Former) bool { return f.MemberID == id }); i >= 0 {
		return &l[i]
	}
	return nil
}

// AfterRotations returns the id that a member has after all rotations of its keys.
func (l FormerList) AfterRotations(id string) string {
	for range l { // rows that a constitution made up may form a cycle
		f := l.ByMember(id)
		if f == nil || f.Why != Rotated {
			break
		}
		id = f.Successor
	}
	return id
}

// KeyDigests returns the ids of the certificates in some PEM texts, and the digests of all their
// keys: of the modulus of an RSA key, and of the point of any other. It is digestsOf in former.js.
func KeyDigests(texts ...string) (digests []string) {
	add := func(b []byte) { digests = append(digests, fmt.Sprintf("%x", sha256.Sum256(b))) }
	rest := []byte(strings.Join(texts, "\n"))
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			return digests
		}
		der := block.Bytes
		if cert, err := x509.ParseCertificate(der); err == nil {
			add(der)
			der = cert.RawSubjectPublicKeyInfo
		}
		if key := keyBytes(der); key != nil {
			add(key)
		}
	}
}

// keyBytes reads a SubjectPublicKeyInfo or the form of PKCS #1. It returns nil for anything else.
func keyBytes(der []byte) []byte {
	var info struct {
		Algorithm asn1.RawValue
		Key       asn1.BitString
	}
	if _, err := asn1.Unmarshal(der, &info); err == nil {
		der = info.Key.RightAlign()
	}
	var key rsa.PublicKey
	if _, err := asn1.Unmarshal(der, &key); err == nil {
		return key.N.Bytes()
	}
	return info.Key.RightAlign()
}
