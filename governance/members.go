package governance

import (
	"errors"

	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

func noAckError(code Code, id string) error {
	return newRefusal(code, "No ACK record exists for member %s.", formatMemberID(id))
}

// StateDigest returns the digest that a member has to sign.
func StateDigest(tx *kv.Tx, id string) (string, error) {
	ack, ok, err := tables.MemberAcks.Get(tx, id)
	if err == nil && !ok {
		err = noAckError(ResourceNotFound, id)
	}
	return ack.StateDigest, err
}

// UpdateStateDigest gives the member the newest signed root to sign. A member who signs it has seen
// a state of this service, and means no other service.
func UpdateStateDigest(tx *kv.Tx, req *auth.Request) (string, error) {
	signature, ok, err := tables.Signatures.Get(tx)
	if err != nil {
		return "", err
	}
	if !ok {
		return "", newRefusal(Internal, "Service has no signatures to ack yet - try again soon.")
	}
	ack, _, err := tables.MemberAcks.Get(tx, req.MemberID)
	if err != nil {
		return "", err
	}
	ack.StateDigest = signature.Root
	return ack.StateDigest, tables.MemberAcks.Put(tx, req.MemberID, ack)
}

// Ack activates a member that signed its state digest. If the member gets a share of an open
// service, all members get new shares.
func (e *Engine) Ack(tx *kv.Tx, req *auth.Request) error {
	ack, ok, err := tables.MemberAcks.Get(tx, req.MemberID)
	if err != nil {
		return err
	}
	if !ok {
		return noAckError(AuthorizationFailed, req.MemberID)
	}
	digest, err := parseStateDigest(req.Payload)
	if err != nil {
		return err
	}
	if digest != ack.StateDigest {
		return newRefusal(StateDigestMismatch,
			"Submitted state digest is not valid.\nExpected\n %s\nReceived\n %s",
			ack.StateDigest, digest)
	}
	row := tables.MemberAck{StateDigest: digest, CoseSign1Req: req.Envelope}
	if err := tables.MemberAcks.Put(tx, req.MemberID, row); err != nil {
		return err
	}
	return e.activateMember(tx, req.MemberID)
}

// typeErrorFormat has the form in which C++ services report a JSON value of the wrong type. Tools
// show it unchanged.
const typeErrorFormat = "[json.exception.type_error.302] type must be string, but is %s"

func parseStateDigest(payload []byte) (string, error) {
	doc, err := jsondoc.Parse(payload)
	if err != nil {
		return "", newRefusal(InvalidInput, "%v", err)
	}
	v := doc.Get("stateDigest")
	digest, ok := v.Str()
	if !ok {
		return "", newRefusal(InvalidInput, typeErrorFormat, v.Kind())
	}
	return digest, nil
}

func (e *Engine) activateMember(tx *kv.Tx, id string) error {
	info, ok, err := tables.Members.Get(tx, id)
	if err != nil {
		return err
	}
	if !ok {
		return newRefusal(Internal, "Member %s has no information.", formatMemberID(id))
	}
	if info.Status == tables.MemberActive {
		return nil
	}
	info.Status = tables.MemberActive
	if err := tables.Members.Put(tx, id, info); err != nil {
		return err
	}
	service, ok, err := tables.Service.Get(tx)
	if err != nil || !ok || service.Status != tables.ServiceOpen || !tables.MemberKeys.Has(tx, id) {
		return err
	}
	// Members with new keys become active again one by one. Until there are enough of them the old
	// shares stay. Refusing the first one would lock out all of them for ever.
	if err := e.Node.refreshShares(tx); err != nil && !errors.As(err, new(thresholdError)) {
		return newRefusal(Internal, "Failed to issue new recovery shares: %v", err)
	}
	return nil
}
