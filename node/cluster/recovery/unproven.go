package recovery

import (
	"net/http"

	"concordat/governance/recoverytx"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// unproven.go limits governance while the state is not proven. All it can do then is ask the
// members for their recovery shares, which prove the state (package governance/recoverytx).

// Guard returns the ledger with the limits that apply to the frontends now.
func (r *Recovery) Guard(l frontend.Ledger) frontend.Ledger {
	if r.Unproven() {
		return restrictedLedger{l, r}
	}
	return l
}

// restrictedLedger is the ledger for frontends while the state is not proven.
type restrictedLedger struct {
	frontend.Ledger
	recovery *Recovery
}

// Submit implements frontend.Ledger.
func (l restrictedLedger) Submit(tx *kv.Tx, o frontend.SubmitOptions) (ledger.TxID, error) {
	if l.recovery.Unproven() { // the shares in this transaction may have proven it
		if err := recoverytx.CheckUnprovenWrites(tx.WriteSet(), l.recovery.cert); err != nil {
			tx.Release()
			return ledger.TxID{}, frontend.Errorf(http.StatusForbidden,
				frontend.CodeFrontendNotOpen, "%s", err.Error())
		}
	}
	return l.Ledger.Submit(tx, o)
}

// restrictActions implements governance.Node.RestrictActions.
func (r *Recovery) restrictActions(tx *kv.Tx, a api.NodeActions) api.NodeActions {
	if r.Unproven() {
		return recoverytx.RestrictActions(tx, a)
	}
	return a
}
