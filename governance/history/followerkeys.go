package history

import (
	"errors"

	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
)

// checkFollowerKeys checks the keys that members name for their followers. It also reads a write
// that leaves its row as it is, since that would bring back the key of an earlier membership.
func (x *entryCheck) checkFollowerKeys() {
	m, _ := x.ws.Map(tables.FollowerKeysTable)
	for _, member := range m.Removes {
		x.addDiscrepancy("the record of the follower's key of member %s is removed",
			shortID(string(member)))
	}
	for _, w := range m.Writes {
		var row tables.FollowerKey
		if x.decodeRow(tables.FollowerKeysTable, string(w.Key), w.Value, &row) {
			x.checkFollowerKey(string(w.Key), row)
		}
	}
}

func (x *entryCheck) checkFollowerKey(member string, row tables.FollowerKey) {
	if x.event.Kind == Service {
		x.event.Kind = FollowerKey
	}
	if cert, err := keys.ParseCertPEM([]byte(row.Cert)); err == nil {
		x.addEffect("member %s names the key %s for its follower", x.memberName(member),
			shortID(keys.CertID(cert.Raw)))
	} else {
		x.addEffect("member %s ends the key of its follower", x.memberName(member))
	}
	req := x.verifyEnvelope(member, row.Message)
	if req == nil {
		return
	}
	next, err := witness.ParseFollowerKey(req.Payload)
	if err != nil || req.Type != cose.TypeFollowerKey || next.Cert != row.Cert {
		err = errors.New("the member signed something else")
	} else {
		err = followerkey.Check(x.tx, member, next)
	}
	if err != nil {
		x.addDiscrepancy("a follower's key of member %s is recorded, but %v", shortID(member), err)
	}
}

// verifyFollowerEnvelope is verifyEnvelope for a message that the member's follower may have signed
// with its own key.
func (x *entryCheck) verifyFollowerEnvelope(member string, envelope []byte) *cose.Request {
	key, ok := followerkey.InForce(x.tx, member)
	req, err := cose.ParseGov(envelope)
	if !ok || err != nil || req.Kid != key.ID {
		return x.verifyEnvelope(member, envelope)
	}
	x.setRequester(member)
	x.event.SignedAt, x.event.Signature = formatTimestamp(req.CreatedAt), Verified
	x.addEffect("it signs with its own key, %s", shortID(key.ID))
	if err := followerkey.Verify(x.tx, member, req); err != nil {
		x.event.Signature = Wrong
		x.addDiscrepancy("the signature of the follower of member %s does not verify: %v",
			shortID(member), err)
	}
	return req
}
