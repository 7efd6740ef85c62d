package history_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// replayEvents returns the events of the world's ledger, with its scripts run again.
func (w *world) replayEvents() []*history.Event {
	w.t.Helper()
	r := replay.New()
	defer r.Close()
	return fixture.Must(w.history(r))(w.t)
}

// checkLastHasDiscrepancy demands a discrepancy in the last entry.
func (w *world) checkLastHasDiscrepancy(want string) {
	w.t.Helper()
	if events := w.replayEvents(); !hasDiscrepancy(events, len(w.entries), want) {
		w.t.Errorf("want %q at entry %d, got %q", want, len(w.entries), discrepancies(events))
	}
}

// distributeSecrets returns a forgery that hands these secrets to the node of a recovered service.
func distributeSecrets(secrets string) func(ledger.WriteSet) ledger.WriteSet {
	return func(ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.EncryptedSecretsTable, ledger.SingleKey,
			fmt.Appendf(nil, `{"%s":[%s]}`, newNode, secrets))
	}
}

// The vote that reopens a service hands out the old secrets if a node had sealed them. It may hand
// out no other secret.
func TestReopenedWithSealedSecrets(t *testing.T) {
	const old, unasked = `{"encrypted_secret":"","version":1}`, "the entry has a new ledger secret"
	for name, c := range map[string]struct {
		tamper func(ledger.WriteSet) ledger.WriteSet
		want   string
	}{
		"honest":           {nil, ""},
		"a new secret":     {distributeSecrets(`{"encrypted_secret":""}`), unasked},
		"an old and a new": {distributeSecrets(old + `,{"encrypted_secret":""}`), unasked},
		"a later secret": {
			distributeSecrets(old + `,{"encrypted_secret":"","version":1000}`), unasked,
		},
		"called shares": {func(ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.LastRecoveryTypeTable, ledger.SingleKey,
				[]byte(`"RECOVERY_SHARES"`))
		}, unasked},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.open()
			recoverService(w, nil, nil)
			w.engine.Node.Unseal = func(tx *kv.Tx) error {
				return recoverytx.DistributeSecrets(tx, []secret.Link{{Start: 1, Secret: w.secret}},
					rand.Reader)
			}
			id := w.propose("alice", fmt.Sprintf(`{"actions":[{"name":"transition_service_to_open",
				"args":{"previous_service_identity":%s,"next_service_identity":%s}}]}`,
				w.quote(w.previous), w.quote(w.cert)))
			w.vote("alice", id, yes)
			w.tamper = c.tamper
			w.vote("bob", id, yes)
			if c.want == "" {
				w.checkNoDiscrepancies()
			} else {
				w.checkLastHasDiscrepancy(c.want)
			}
		})
	}
}

func TestNoNewSecretDuringARecovery(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	recoverService(w, nil, distributeSecrets(`{"encrypted_secret":""}`))
	w.checkLastHasDiscrepancy("not one of the past")
}

// A constitution may catch the refusal of an action. The replay must refuse that action too.
func TestRefusalsThatTheConstitutionCatches(t *testing.T) {
	w := newWorld(t)
	w.open()
	rules := constitution.Default() + `
actions.set("try", new Action(() => {}, () => {
  try { ccf.node.triggerLedgerRekey() } catch {}
  try { ccf.node.triggerRecoverySharesRefresh() } catch {}
}));
actions.set("threshold", new Action(() => {}, (n) => ccf.kv["public:ccf.gov.service.config"].set(
  getSingletonKvKey(), ccf.jsonCompatibleToBuf({ recovery_threshold: n }))));`
	w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
		w.quote(rules) + `}}]}`)
	const try = `{"actions":[{"name":"try"}]}`
	w.decide(try)
	w.decide(strings.Replace(try, "[", `[{"name":"threshold","args":9},`, 1))
	recoverService(w, nil, nil)
	w.decide(try)
	w.checkNoDiscrepancies()
}
