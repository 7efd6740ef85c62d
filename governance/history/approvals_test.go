package history_test

import (
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/approval"
	"concordat/governance/history"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
)

// successor is a recovered service of one node and three members.
type successor struct {
	*world
	node string
}

func newSuccessor(t *testing.T, hasRule bool) *successor {
	s := newOpenService(t, hasRule)
	s.recover()
	return s
}

// newOpenService returns the service before its recovery.
func newOpenService(t *testing.T, hasRule bool) *successor {
	s := &successor{newWorld(t), oldNode}
	s.tamper = func(ws ledger.WriteSet) ledger.WriteSet { // a seat needs an address
		m, _ := ws.Map(tables.NodesInfo)
		var n tables.NodeInfo
		fixture.Check(t, jsondoc.Unmarshal(m.Writes[0].Value, &n))
		n.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"a:1"}`)
		return set(ws, tables.NodesInfo, oldNode, fixture.Must(jsondoc.Marshal(n))(t))
	}
	s.open()
	if hasRule {
		s.decide(`{"actions":[{"name":"set_recovery_approval"}]}`)
	}
	return s
}

// recover begins another service, whose node takes the only seat.
func (s *successor) recover() {
	root := s.tree.Root()
	s.sign()
	key := fixture.Must(keys.Generate(elliptic.P384(), rand.Reader))(s.t)
	s.cert = string(fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=Service", validity))(s.t))
	c := recoverytx.Create{
		ServiceCert: s.cert, NodeID: key.ID(), InheritsSeats: true, Root: root,
		Last: ledger.TxID{View: s.view, Seqno: uint64(len(s.entries))},
	}
	s.view += 2
	s.commit(func(tx *kv.Tx) (err error) {
		c.Node, _, err = tables.Nodes.Get(tx, s.node)
		return errors.Join(err, c.Write(tx))
	})
	s.node = c.NodeID
}

// envelope returns a member's message with the payload that the service expects.
func (s *successor) envelope(name, kind string) []byte {
	tx := s.store.Begin()
	defer tx.Release()
	return s.authenticate(tx, name, kind, "", fixture.Must(approval.Expected(tx))(s.t).Marshal()).Envelope
}

// try writes what f writes, unless it fails.
func (s *successor) try(f func(tx *kv.Tx) error) error {
	tx := s.store.Begin()
	defer tx.Release()
	err := f(tx)
	if err == nil && len(tx.WriteSet()) > 0 {
		s.append(tx.WriteSet())
	}
	return err
}

func (s *successor) approve(name string) error {
	return s.try(func(tx *kv.Tx) error {
		payload := fixture.Must(approval.Expected(tx))(s.t).Marshal()
		return governance.RecordApproval(tx, s.authenticate(tx, name, cose.TypeApproval, "",
			payload))
	})
}

// plant writes a row as a primary does that checks nothing.
func (s *successor) plant(name string, envelope []byte) {
	s.commit(func(tx *kv.Tx) error { return tables.Approvals.Put(tx, s.people[name].id, envelope) })
}

func (s *successor) unseal(tx *kv.Tx) error {
	return recoverytx.DistributeSecrets(tx, []secret.Link{{Start: 1, Secret: s.secret}},
		rand.Reader)
}

func (s *successor) reopen() error {
	return s.try(func(tx *kv.Tx) error { return governance.ReopenByApprovals(tx, s.unseal) })
}

// forceOpen writes the opening as a primary does that checks nothing.
func (s *successor) forceOpen() {
	s.commit(func(tx *kv.Tx) error {
		service, _, err := tables.Service.Get(tx)
		tx.Map(tables.ApprovalsTable).Clear()
		service.Status = tables.ServiceWaiting
		return errors.Join(err, s.unseal(tx), tables.Service.Put(tx, service),
			tables.LastRecoveryType.Put(tx, tables.RecoveryTypeLocalUnsealing))
	})
}

func (s *successor) lastEvent() *history.Event {
	events := fixture.Must(s.history(nil))(s.t)
	return events[len(events)-1]
}

func TestFollowersOpenAService(t *testing.T) {
	s := newSuccessor(t, true)
	fixture.Check(t, s.approve("carol"))
	s.recover() // that approval is of another service
	fixture.Check(t, s.approve("alice"))
	ev := s.lastEvent()
	fixture.Equal(t, ev.Kind, history.Approval)
	fixture.SlicesEqual(t, ev.Sentences, []string{"the follower of alice approved the recovery"})

	entries := len(s.entries)
	fixture.Check(t, s.approve("alice"))
	fixture.Fails(t, s.reopen(), "it has 1 of the 2 approvals")
	fixture.Equal(t, len(s.entries), entries, "a member approves once")

	fixture.Check(t, s.approve("bob"))
	fixture.Fails(t, s.try(func(tx *kv.Tx) error {
		return governance.ReopenByApprovals(tx, func(*kv.Tx) error {
			return errors.New("not sealed")
		})
	}), "not sealed")
	fixture.Check(t, s.reopen())
	ev = s.lastEvent()
	fixture.Equal(t, ev.Kind, history.ApprovedOpening)
	fixture.SlicesEqual(t, ev.Approvals,
		slices.Sorted(slices.Values([]string{s.people["alice"].id, s.people["bob"].id})))
	fixture.Contains(t, strings.Join(ev.Sentences, "\n"),
		"opened by the followers of 2 of 3 members", "alice", "bob", "keeps the transactions up to")

	entries = len(s.entries)
	fixture.Check(t, s.approve("carol"))
	fixture.Fails(t, s.reopen(), "not Recovering")
	fixture.Equal(t, len(s.entries), entries, "a late approval writes nothing")
	s.checkNoDiscrepancies()
}

func TestApprovalsThatTheServiceRefuses(t *testing.T) {
	fixture.Fails(t, newSuccessor(t, false).approve("alice"), "not voted for set_recovery_approval")
	s := newSuccessor(t, true)
	s.commit(func(tx *kv.Tx) error { tx.Map(tables.LostTreeTable).Put(tables.Z8, nil); return nil })
	fixture.Fails(t, s.approve("alice"), "recovered from a snapshot")
	s.recover() // now from a ledger
	fixture.Check(t, s.approve("alice"))
}

func TestForgedApprovals(t *testing.T) {
	for want, forge := range map[string]func(s *successor){
		"the member signed something else": func(s *successor) {
			s.plant("alice", s.envelope("alice", cose.TypeRoot))
		},
		"is recorded, but the member signed": func(s *successor) {
			other := s.envelope("alice", cose.TypeApproval)
			s.recover()
			s.plant("alice", other)
		},
		"as its signer": func(s *successor) { s.plant("alice", s.envelope("bob", cose.TypeApproval)) },
		"does not verify": func(s *successor) {
			envelope := s.envelope("alice", cose.TypeApproval)
			envelope[len(envelope)-1] ^= 1
			s.plant("alice", envelope)
		},
		"cannot be read": func(s *successor) { s.plant("alice", []byte("yes")) },
		"the member is Accepted": func(s *successor) {
			s.commit(func(tx *kv.Tx) error {
				return tables.Members.Put(tx, s.people["alice"].id,
					tables.MemberInfo{Status: tables.MemberAccepted})
			})
			s.plant("alice", s.envelope("alice", cose.TypeApproval))
		},
	} {
		t.Run(want, func(t *testing.T) {
			s := newSuccessor(t, true)
			forge(s)
			saysOf(t, s.world, len(s.entries), want)
			fixture.Check(t, s.approve("bob"))
			fixture.Fails(t, s.reopen(), "it has 1 of the 2 approvals")
			s.forceOpen()
			saysOf(t, s.world, len(s.entries), "it has 1 of the 2 approvals")
			saysOf(t, s.world, len(s.entries), "but no proposal is accepted")
			s.plant("carol", s.envelope("carol", cose.TypeApproval))
			saysOf(t, s.world, len(s.entries), "no recovery goes on")
		})
	}
}

func TestForgedOpeningsByApprovals(t *testing.T) {
	write := func(table, key, row string) func(ledger.WriteSet) ledger.WriteSet {
		return func(ws ledger.WriteSet) ledger.WriteSet { return set(ws, table, key, []byte(row)) }
	}
	seating := func(record tables.SeatingRecord) func(*kv.Tx) error {
		return func(tx *kv.Tx) error {
			was, _, err := tables.Seating.Get(tx)
			if record.Holders == nil {
				record.Holders = was.Holders
			}
			return errors.Join(err, tables.Seating.Put(tx, record))
		}
	}
	remove := func(table string) func(*kv.Tx) error {
		return func(tx *kv.Tx) error { tx.Map(table).Clear(); return nil }
	}
	for want, c := range map[string]struct {
		before func(*kv.Tx) error
		tamper func(ledger.WriteSet) ledger.WriteSet
	}{
		"have not voted for set_recovery_approval": {before: remove(tables.RecoveryApproval)},
		"inherited no seats":                       {before: remove(tables.SeatingTable)},
		"nodes hold 1 of 2 seats":                  {before: seating(tables.SeatingRecord{Seats: 2, Voting: 1})},
		"holds no seat": {before: seating(tables.SeatingRecord{
			Seats: 1, Voting: 1, Holders: map[string]bool{pending: true},
		})},
		"the same entry changes its nodes": {tamper: write(tables.NodesInfo, pending, `{"status":"Trusted"}`)},
		"not trusted gets secrets": {tamper: write(tables.EncryptedSecretsTable, ledger.SingleKey,
			`{"`+oldNode+`":[{"encrypted_secret":"","version":1}]}`)},
		"they open no service": {tamper: func(ws ledger.WriteSet) ledger.WriteSet {
			return drop(ws, tables.EncryptedSecretsTable)
		}},
		"but no proposal is accepted": {tamper: func(ws ledger.WriteSet) ledger.WriteSet {
			return drop(ws, tables.ApprovalsTable)
		}},
	} {
		t.Run(want, func(t *testing.T) {
			s := newSuccessor(t, true)
			fixture.Check(t, errors.Join(s.approve("alice"), s.approve("bob")))
			if c.before != nil {
				s.commit(c.before)
				fixture.Fails(t, s.reopen(), want)
			}
			s.tamper = c.tamper
			s.forceOpen()
			saysOf(t, s.world, len(s.entries), want)
			fixture.Equal(t, len(s.lastEvent().Approvals), 0)
		})
	}
}

func TestRulesOfRecoveryNeedAVote(t *testing.T) {
	s := newSuccessor(t, false)
	s.plant("alice", s.envelope("alice", cose.TypeApproval))
	saysOf(t, s.world, len(s.entries), "no rule allows it")
	s.commit(func(tx *kv.Tx) error {
		return tables.ApprovingRecoveries.Put(tx, tables.ApprovalRule{})
	})
	saysOf(t, s.world, len(s.entries), tables.RecoveryApproval+" changes")
	for _, verb := range []string{" changes", " is written"} { // the second leaves the row as it is
		s.commit(func(tx *kv.Tx) error {
			return tables.RequestedAuthority.Put(tx, tables.AuthorityRequest{ValidityDays: 1})
		})
		saysOf(t, s.world, len(s.entries), tables.AuthorityRequestTable+verb)
	}
}

func TestVotesOnRulesOfRecoveryAreTold(t *testing.T) {
	s := &successor{world: newWorld(t)}
	s.open()
	for _, c := range [][2]string{
		{"set_recovery_approval", "recovery by the members' followers was allowed by 2 of 3 votes"},
		{"remove_recovery_approval", "recovery by the members' followers was ended"},
		{"set_certificate_authority", "the certificate authority was made"},
		{"set_certificate_authority", "the certificate authority was replaced"},
		{"remove_certificate_authority", "the certificate authority was removed"},
	} {
		s.decide(`{"actions":[{"name":"` + c[0] + `"}]}`)
		fixture.Contains(t, strings.Join(s.lastEvent().Sentences, "\n"), c[1])
	}
	s.checkNoDiscrepancies()
}
