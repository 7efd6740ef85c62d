package history_test

import (
	"crypto/rand"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// newAdmittingWorld has admitted dave, and returns the id of his operator.
func newAdmittingWorld(t *testing.T) (w *world, operatorID string) {
	w = newSeatedWorld(t)
	operator := w.addPerson("operator")
	w.decide(`{"actions":[{"name":"set_node_replacement","args":{"operators":["` + seatID("f") + `"]}},
		{"name":"admit_organisation","args":` + string(fixture.Encode(t, map[string]string{
		"name": "dave", "cert": string(w.addPerson("dave").cert),
		"operator_cert":      string(operator.cert),
		"encryption_pub_key": string(fixture.Must(newcomerKey().PublicPEM())(t)),
	})) + `}]}`)
	return w, operator.id
}

var newcomerKey = sync.OnceValue(func() *keys.EncryptionKey {
	key, _ := keys.GenerateEncryptionKeyWithSize(rand.Reader, 2048) // nil fails the test
	return key
})

// takeReservedSeat lets node 7 of an operator ask to join, and gives it the seat of an owner.
func (w *world) takeReservedSeat(operator, owner, address string, also func(*kv.Tx) error) {
	row := w.rowAt(address, tables.NodePending)
	row.Operator = operator
	put := func(tx *kv.Tx) error { return tables.Nodes.Put(tx, seatID("7"), row) }
	w.commit(put)
	row.Status = tables.NodeTrusted
	w.commit(steps(put, also, func(tx *kv.Tx) error {
		rule, _ := tx.Map(tables.NodesReplacement).Version(tables.Z8)
		return tables.Replaced.Put(tx, tables.Replacement{
			Cause: tables.CauseReserved, NodeID: seatID("7"), Replaces: owner, Rule: rule, Used: 1,
		})
	}))
}

func releaseSeats(tx *kv.Tx) error {
	tx.Map(tables.ReservedSeatsTable).Clear()
	return nil
}

// The seat outlasts a power cut. Once taken, only a recovery from a backup reserves it again.
func TestAReservedSeatThroughRecoveries(t *testing.T) {
	w, dave := newAdmittingWorld(t)
	reopen := func() {
		w.sign()
		w.decide(w.reopening())
		w.commit(setStatus(tables.ServiceOpen))
	}
	w.succeed("4", true, nil)
	w.commit(w.seat("5", "n:2"))
	reopen()
	w.takeReservedSeat(dave, dave, "n:9", releaseSeats)
	w.succeed("8", false, nil)
	reopen()
	w.checkTold("organisation dave, operator", "a seat is reserved", "for whom it was reserved")
	tx := w.store.Begin()
	defer tx.Release()
	fixture.SlicesEqual(t, tables.ReservedSeats.Keys(tx), []string{dave})
}

func TestForgedReservedSeats(t *testing.T) {
	other := seatID("f")
	for want, forge := range map[string]func(w *world, dave string){
		"no seat is reserved": func(w *world, _ string) { w.takeReservedSeat(other, other, "n:9", nil) },
		"not the seat of its": func(w *world, dave string) {
			w.takeReservedSeat(other, dave, "n:9", releaseSeats)
		},
		"another seat has the address": func(w *world, dave string) {
			w.takeReservedSeat(dave, dave, "n:2", releaseSeats)
		},
		"does not follow": func(w *world, dave string) { w.takeReservedSeat(dave, dave, "n:9", nil) },
		"other seats":     func(w *world, _ string) { w.succeed("4", true, releaseSeats) },
		tables.ReservedSeatsTable: func(w *world, _ string) {
			w.commit(func(tx *kv.Tx) error {
				tables.ReservedSeats.Put(tx, other, []byte("{}"))
				return nil
			})
		},
	} {
		w, dave := newAdmittingWorld(t)
		forge(w, dave)
		events := fixture.Must(w.history(nil))(t)
		if !hasDiscrepancy(events, len(w.entries), want) {
			t.Errorf("want %q, got %q", want, discrepancies(events))
		}
	}
}

// The constitution notes when a member leaves, also on a node that records no clock.
func TestAnExpulsionOnANodeOfAnEarlierRelease(t *testing.T) {
	w, _ := newAdmittingWorld(t)
	w.engine.Node.Now = func() time.Time { return time.Unix(int64(w.clock)+2, 0) }
	id := w.propose("alice", `{"actions":[{"name":"expel_organisation","args":{"member_id":"`+
		w.people["dave"].id+`"}}]}`)
	w.vote("alice", id, yes)
	w.tamper = withoutInputs
	w.vote("bob", id, yes)
	events := w.replayEvents()
	fixture.Contains(t, strings.Join(events[len(events)-1].Effects, "\n"), "former member dave")
	fixture.SlicesEqual(t, discrepancies(events), nil)
}
