package history

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// legacyRequest is a signed request as CCF 1 to 3 recorded it. Members signed a few lines of an
// HTTP request. One of the lines has the digest of the body.
type legacyRequest struct {
	KeyID     string `json:"key_id"`
	Hash      string `json:"md"`
	Lines     []byte `json:"req"`
	Body      []byte `json:"request_body"`
	Signature []byte `json:"sig"`
}

// hashes are the hashes that a request may name. Without a name it is that of the key's curve.
var hashes = map[string]crypto.Hash{
	"SHA256": crypto.SHA256, "SHA384": crypto.SHA384, "SHA512": crypto.SHA512,
}

var errSignedLines = errors.New("what is signed is not the path and the digest of a request")

// verifyLegacyRequest reads a recorded request of the older form, and checks its signature.
func (x *entryCheck) verifyLegacyRequest(member string, row []byte) *cose.Request {
	x.setRequester(member)
	x.event.Signature = Wrong
	var o legacyRequest
	if err := jsondoc.Unmarshal(row, &o); err != nil {
		x.addDiscrepancy(
			"the request recorded for member %s, in the form of CCF 1 to 3, cannot be read: %v",
			shortID(member), err)
		return nil
	}
	req, err := o.toCOSERequest()
	if err != nil {
		x.addDiscrepancy("the request recorded for member %s, in the form of CCF 1 to 3: %v",
			shortID(member), err)
		return nil
	}
	x.verifyMemberSignature(member, req, OlderForm, func(key *ecdsa.PublicKey) error {
		x.digest = o.signedDigest(key)
		if !keys.VerifyDigestDER(key, x.digest, o.Signature) {
			return errors.New("it is not over this request")
		}
		var err error
		req.Signature, err = keys.RawFromDER(key.Curve, o.Signature)
		return err
	})
	return req
}

// signedDigest returns the digest that the key signed. The id of a proposal is made of it.
func (o *legacyRequest) signedDigest(key *ecdsa.PublicKey) []byte {
	hash, named := hashes[o.Hash]
	if !named {
		hash = keys.Hash(key.Curve)
	}
	h := hash.New()
	h.Write(o.Lines)
	return h.Sum(nil)
}

// toCOSERequest returns the content of the signed lines as a request of today's form.
func (o *legacyRequest) toCOSERequest() (*cose.Request, error) {
	lines := map[string]string{}
	for line := range strings.SplitSeq(string(o.Lines), "\n") {
		name, value, ok := strings.Cut(line, ": ")
		if _, twice := lines[name]; twice || !ok {
			return nil, errSignedLines
		}
		lines[name] = value
	}
	sum := sha256.Sum256(o.Body)
	if digest, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(lines["digest"],
		"SHA-256=")); err != nil || !bytes.Equal(digest, sum[:]) {
		return nil, fmt.Errorf("%w: another body was signed than the one recorded", errSignedLines)
	}
	path, ok := strings.CutPrefix(lines["(request-target)"], "post /gov/")
	if !ok {
		return nil, errSignedLines
	}
	req := &cose.Request{Kid: o.KeyID, Payload: o.Body}
	switch parts := strings.Split(path, "/"); {
	case path == "ack":
		req.Type = cose.TypeAck
	case path == "proposals":
		req.Type = cose.TypeProposal
	case len(parts) == 3 && parts[0] == "proposals" && parts[2] == "ballots":
		req.Type, req.ProposalID = cose.TypeBallot, parts[1]
	case len(parts) == 3 && parts[0] == "proposals" && parts[2] == "withdraw":
		req.Type, req.ProposalID = cose.TypeWithdrawal, parts[1]
	default:
		return nil, errSignedLines
	}
	return req, nil
}

// checkLegacyReplay finds a proposal of the older form that is made a second time. It has no time,
// and no window remembers it, so only its signature can tell. Two different signatures by one key
// never have the same first half, while the second half has two equally valid values.
func (x *entryCheck) checkLegacyReplay(req *cose.Request) {
	nonce := string(req.Signature[:len(req.Signature)/2])
	if x.r.legacyNonces[nonce] {
		x.addDiscrepancy("the same signed proposal was made before")
	}
	x.r.legacyNonces[nonce] = true
}
