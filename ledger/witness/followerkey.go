package witness

import (
	"bytes"
	"encoding/json"

	"concordat/ledger"
	"concordat/ledger/cose"
)

// MaxFollowerKeyMessage bounds a member's signed message of type cose.TypeFollowerKey.
const MaxFollowerKeyMessage = 3 << 10

// FollowerKey is the payload of a message of type cose.TypeFollowerKey, by which a member names the
// key of its follower.
type FollowerKey struct {
	// After is FollowerKeyStatus.After. It keeps anybody from sending the message again, to bring
	// back a key that was replaced.
	After   ledger.Seqno `json:"after"`
	Cert    string       `json:"cert"`    // PEM; "" ends the key
	Service string       `json:"service"` // id of its key
}

// Marshal returns the payload.
func (k FollowerKey) Marshal() []byte {
	text, _ := json.Marshal(k) // texts and a number cannot fail
	return text
}

// ParseFollowerKey reads a payload, which must be exactly as Marshal writes it.
func ParseFollowerKey(payload []byte) (k FollowerKey, err error) {
	if len(payload) > MaxFollowerKeyMessage || json.Unmarshal(payload, &k) != nil ||
		!bytes.Equal(k.Marshal(), payload) {
		return FollowerKey{}, invalidError(`want {"after":…,"cert":…,"service":…} without blanks`)
	}
	return k, nil
}

// FollowerKeyStatus is the response of GET /gov/members/followers/{memberId}.
type FollowerKeyStatus struct {
	// After is the entry in which the member last named a key, or became a member if that is later.
	After ledger.Seqno `json:"after"`
	// Allowed: members voted set_follower_keys, or the service has yet to open for the first time.
	Allowed bool `json:"allowed"`
	// Cert is the certificate that the member has named, in PEM, or "".
	Cert string `json:"cert"`
	// Named: the member has named a key since it became a member. It may have ended it since.
	Named   bool   `json:"named"`
	Service string `json:"service"` // id of its key
}

// Next returns the payload that names a certificate, or with "" ends the key.
func (s *FollowerKeyStatus) Next(cert string) FollowerKey {
	return FollowerKey{After: s.After, Cert: cert, Service: s.Service}
}

// verifyObservation checks a signature that a member's follower may make in the member's place. It
// returns the member's id, and that of the follower's certificate or "".
func (s *Seal) verifyObservation(kind string, payload []byte) (member, follower string, err error) {
	signer, err := s.verifyPayload(kind, payload)
	if err != nil || s.NamedBy == nil {
		return signer, "", err
	}
	member, m, err := s.NamedBy.verifyMessage(MaxFollowerKeyMessage)
	if err != nil {
		return "", "", err
	}
	named, err := ParseFollowerKey(m.Payload)
	if err != nil || m.Type != cose.TypeFollowerKey || named.Cert != s.Cert {
		return "", "", invalidError("the member did not name the follower's key")
	}
	return member, signer, nil
}
