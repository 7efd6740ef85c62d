package custom

import (
	"errors"
	"fmt"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/node/app"
	"concordat/node/app/interior"
	"concordat/node/serve/http/frontend"
)

// Window is the number of signed actions that are remembered.
const Window = 100

// maxCreatedAt is the largest time that the ten digits of a key can hold.
const maxCreatedAt = 9_999_999_999

// policyName is the name of the policy for signed bodies, in challenges and details.
const policyName = "user_cose_sign1"

// headerPrefix is the beginning of a signed action's own header parameters: app.msg.type and
// app.msg.created_at.
const headerPrefix = "app."

// signedAction has the parts of a signed body beside its content.
type signedAction struct {
	createdAt uint64
	digest    ledger.Digest
}

// Signed admits users who signed the body for this purpose: the protected header's app.msg.type
// must be msgType. Handlers find the signed content in Caller.Content, and Record finds the time of
// signing. If the body is not signed, the next policy is tried.
func (r *Registry) Signed(msgType string) app.Policy {
	return app.Custom(policyName, func(c *app.Ctx) (*app.Caller, error) {
		id, err := r.host.Policies[policyName].Authenticate(interior.Request(c))
		if err != nil {
			return nil, err
		}
		m, ok := id.Signed.Message.(*cose.Request)
		if !ok {
			return nil, errors.New("the policy for signed bodies brings no message")
		}
		typ, createdAt, err := m.AppHeaders(headerPrefix)
		switch {
		case err != nil:
			return nil, err
		case typ != msgType:
			return nil, app.Deny("Unexpected message type: %s, expected: %s", typ, msgType)
		}
		digest, err := cose.ToBeSigned(cose.ES256, m.Protected, m.Payload)
		if err != nil {
			return nil, err
		}
		return &app.Caller{
			ID: id.ID, Data: id.Data, CertPEM: id.CertPEM, Content: m.Payload,
			Extra: signedAction{createdAt, ledger.Digest(digest)},
		}, nil
	})
}

// Record stores the caller, the endpoint and the unchanged body in public tables, as an audit
// trail. It refuses a signed action that was seen before, or that is older than most remembered
// ones. Call it in every endpoint that changes the registry. Like all writes it counts only if the
// request succeeds.
func (r *Registry) Record(c *app.Ctx) error {
	caller := c.Caller()
	if caller == nil || caller.ID == "" {
		return errors.New("an action without a known caller cannot be audited: give the endpoint a policy that names users")
	}
	info := struct {
		Action string `json:"action_name"`
		Format string `json:"format"`
		User   string `json:"user_id"`
	}{c.Method() + " " + interior.Request(c).Endpoint.FullPath(), "JSON", caller.ID}
	signed, isSigned := caller.Extra.(signedAction)
	if isSigned {
		info.Format = "COSE"
		if err := r.checkAndRecordAction(c, signed); err != nil {
			return err
		}
	}
	row, err := jsondoc.MarshalInOrder(info)
	if err != nil {
		return err
	}
	body, err := jsondoc.MarshalInOrder(c.Body()) // base64, as CCF writes bytes
	if err != nil {
		return err
	}
	tx := interior.Request(c).Tx()
	tx.Map(r.auditInfoTable).Put(tables.Z8, row)
	tx.Map(r.auditInputTable).Put(tables.Z8, body)
	return nil
}

// checkAndRecordAction refuses a signed action that was seen before, or that is too old to know.
// CCF identifies actions by the digest of the whole body. But anybody who has seen a body can
// change its unprotected header and the signature's sign. So here it is the digest of the signed
// bytes.
func (r *Registry) checkAndRecordAction(c *app.Ctx, a signedAction) error {
	switch {
	case a.createdAt == 0:
		return app.Errorf(400, frontend.CodeMissingRequiredHeader,
			"Missing %smsg.created_at protected header", headerPrefix)
	case a.createdAt > maxCreatedAt:
		return invalidInputError("Header parameter %smsg.created_at is too large: it is a number of seconds since 1970", headerPrefix)
	}
	recent := tables.Bytes{Name: r.recentActionsTable}
	tx := interior.Request(c).Tx()
	key := fmt.Sprintf(`"%010d:%s"`, a.createdAt, a.digest.Hex())
	if recent.Has(tx, key) {
		return invalidInputError("Action was already applied")
	}
	keys := recent.Keys(tx)
	if len(keys) > 0 {
		newest, _, _ := strings.Cut(key, ":")
		if median, _, _ := strings.Cut(keys[len(keys)/2], ":"); newest < median {
			return invalidInputError("Action created_at timestamp is too old")
		}
	}
	recent.Put(tx, key, tables.Z8)
	for len(keys) >= Window { // with this one, the window must not be exceeded
		recent.Delete(tx, keys[0])
		keys = keys[1:]
	}
	return nil
}
