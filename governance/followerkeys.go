package governance

import (
	"cmp"
	"errors"

	"concordat/governance/auth"
	"concordat/governance/followerkey"
	"concordat/governance/revoked"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
)

// SetFollowerKey writes the key that a member names for its follower, in place of the one before.
func SetFollowerKey(tx *kv.Tx, req *auth.Request) error {
	next, err := witness.ParseFollowerKey(req.Payload)
	if err != nil || len(req.Envelope) > witness.MaxFollowerKeyMessage {
		return newRefusal(InvalidInput,
			"The request does not name a follower's key in at most %d bytes.",
			witness.MaxFollowerKeyMessage)
	}
	err = cmp.Or(followerkey.Check(tx, req.MemberID, next), revoked.Read(tx).Check(tx, next.Cert))
	if err != nil {
		code := InvalidInput
		if errors.Is(err, followerkey.ErrNoRule) {
			code = AuthorizationFailed
		}
		return newRefusal(code, "The follower's key stays as it is: %v.", err)
	}
	return tables.FollowerKeys.Put(tx, req.MemberID,
		tables.FollowerKey{Cert: next.Cert, Message: req.Envelope})
}
