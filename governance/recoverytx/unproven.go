package recoverytx

import (
	"errors"
	"slices"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
)

// A service that was recovered from a snapshot, without a ledger, has a state that only the
// members' shares can prove. A forger of that state would be a member in it, under his own
// constitution. So until the shares are in, governance can only ask for them. The keys of the
// service sign nothing for it, and no other node gets them.

// ErrUnproven is the reason why everything else has to wait.
var ErrUnproven = errors.New("this service is recovered from a snapshot alone, which only the members' recovery shares prove: until then a proposal can do nothing but transition_service_to_open")

// decisionTables are the tables that are needed to decide and to submit shares.
var decisionTables = []string{
	tables.ProposalsTable, tables.ProposalsInfoTable, tables.CoseHistoryTable,
	tables.RecentProposalsTable, tables.HistoryTable, tables.ScriptInputsTable,
	tables.MembersAcks, tables.LastRecoveryTypeTable, tables.SubmittedSharesTable,
	tables.EndorsedOpeningTable,
}

// CheckUnprovenWrites returns ErrUnproven for a transaction that does more than ask for shares.
// cert is the service's certificate.
func CheckUnprovenWrites(ws ledger.WriteSet, cert string) error {
	for _, m := range ws {
		if !slices.Contains(decisionTables, m.Name) &&
			!(m.Name == tables.ServiceInfoTable && isAwaitTransition(m, cert)) {
			return ErrUnproven
		}
	}
	return nil
}

// isAwaitTransition reports whether the service only changes its status, to wait for shares.
func isAwaitTransition(m ledger.MapWrites, cert string) bool {
	for _, w := range m.Writes {
		var s tables.ServiceInfo
		if jsondoc.Unmarshal(w.Value, &s) != nil ||
			s.Status != tables.ServiceWaiting || s.Cert != cert {
			return false
		}
	}
	return len(m.Removes) == 0
}

// RestrictActions limits the actions that a constitution reaches while nothing proves it.
func RestrictActions(tx *kv.Tx, a api.NodeActions) api.NodeActions { return unprovenActions{tx, a} }

// unprovenActions refuses every action but the one that makes the service wait for shares.
type unprovenActions struct {
	tx    *kv.Tx
	inner api.NodeActions
}

// TransitionServiceToOpen implements api.NodeActions. A constitution may have written that the
// service is a new one. Opening that would deal shares of the ledger secret.
func (a unprovenActions) TransitionServiceToOpen(previous, next []byte) error {
	service, _, err := tables.Service.Get(a.tx)
	if err == nil && service.Status != tables.ServiceRecovering {
		err = ErrUnproven
	}
	if err != nil {
		return err
	}
	return a.inner.TransitionServiceToOpen(previous, next)
}

// TriggerLedgerRekey implements api.NodeActions, like the methods after it.
func (unprovenActions) TriggerLedgerRekey() error { return ErrUnproven }

func (unprovenActions) TriggerRecoverySharesRefresh() error { return ErrUnproven }

func (unprovenActions) TriggerLedgerChunk() error { return ErrUnproven }

func (unprovenActions) TriggerSnapshot() error { return ErrUnproven }

func (unprovenActions) LatestLedgerSecretSeqno() (ledger.Seqno, error) { return 0, ErrUnproven }

func (unprovenActions) EndorsedCertificate(string, string, uint64) (string, error) {
	return "", ErrUnproven
}

func (unprovenActions) NetworkCertificate(string, uint64) (string, error) { return "", ErrUnproven }

func (unprovenActions) SetJWTPublicSigningKeys(string, []byte, []byte) error { return ErrUnproven }

func (unprovenActions) RemoveJWTPublicSigningKeys(string) error { return ErrUnproven }
