package history_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/tests/fixture"
)

// playProposals plays the whole life of some proposals. If a forgery is given, it spoils the
// transaction named by at, which is then the last one.
func playProposals(w *world, at string, tamper func(ws ledger.WriteSet) ledger.WriteSet) {
	told := false
	step := func(name string, f func()) {
		if told {
			return
		}
		if name == at {
			w.tamper, told = tamper, true
		}
		f()
	}
	step("genesis", w.genesis)
	step("activation", w.begin)
	var id, other, third string
	step("propose", func() { id = w.propose("alice", w.addUser("dave")) })
	step("propose again", func() { other = w.propose("bob", w.addUser("erin")) })
	step("ballot", func() { w.vote("alice", id, yes) })
	step("failing ballot", func() { w.vote("carol", id, throw) })
	step("accepting ballot", func() { w.vote("bob", id, yes) })
	step("sign", w.sign)
	step("no", func() { w.vote("carol", other, no) })
	step("withdrawal", func() { w.withdraw("bob", other) })
	step("propose rules", func() {
		third = w.propose("carol",
			`{"actions":[{"name":"set_recovery_threshold","args":{"recovery_threshold":1}}]}`)
	})
	step("rule ballot", func() { w.vote("carol", third, yes) })
	step("rules accepted", func() { w.vote("alice", third, yes) })
	step("last", w.sign)
}

func TestHonestWriter(t *testing.T) {
	w := newWorld(t)
	playProposals(w, "", nil)
	r := replay.New()
	defer r.Close()
	events, err := w.history(r)
	if err != nil {
		t.Fatal(err)
	}
	states := map[string]int{}
	var votes []string
	for _, ev := range events {
		for _, s := range append(ev.Discrepancies, ev.Remarks...) {
			t.Errorf("%v: %s", ev, s)
		}
		states[ev.State]++
		if ev.Kind == history.Ballot {
			word, _, _ := strings.Cut(ev.Vote, ":")
			votes = append(votes, ev.Member+" "+word)
		}
	}
	if want := map[string]int{
		"": 7, "Open": 7, "Accepted": 2, "Withdrawn": 1,
	}; !maps.Equal(states, want) {
		t.Errorf("states %v, want %v", states, want)
	}
	if want := []string{
		"alice yes", "carol failed", "bob yes", "carol no", "carol yes", "alice yes",
	}; !slices.Equal(votes, want) {
		t.Errorf("votes %v, want %v", votes, want)
	}
}

// lies are entries that a writer with the service's keys could put into a ledger, with the
// discrepancy that the reader finds. Those marked again show only when the scripts run again.
var lies = []struct {
	name, at string
	lie      func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet
	want     string
	again    bool
}{
	{"forged ballot", "ballot", func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
		return envelope(t, ws, func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
	}, "does not verify", false},
	{"a member's ballot by another", "ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			mine := envelopeOf(t, ws)
			return set(drop(ws, tables.CoseHistoryTable), tables.CoseHistoryTable,
				w.people["bob"].id, mine)
		}, "names member", false},
	{"ballot of somebody who is no member",
		"ballot", func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(drop(ws, tables.CoseHistoryTable), tables.CoseHistoryTable,
				strings.Repeat("e", 64), envelopeOf(t, ws))
		}, "names member", false},
	{"no request", "ballot", func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
		return drop(ws, tables.CoseHistoryTable)
	},
		"no member's request is recorded", false},
	{"another ballot than the signed one",
		"ballot", func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.Ballots[w.people["alice"].id] = no
			})
		}, "is not the one that member", false},
	{"a second ballot on the way", "ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.Ballots[w.people["carol"].id] = yes
			})
		}, "recorded are new ballots of 2 members", false},
	{"ballot lost", "accepting ballot", func(t *testing.T, w *world,
		ws ledger.WriteSet) ledger.WriteSet {
		return edit(t, ws, "", func(p *tables.ProposalInfo) {
			delete(p.Ballots, w.people["carol"].id)
			delete(p.VoteFailures, w.people["carol"].id)
		})
	}, "is changed or gone", false},
	{"ballot not accounted for", "accepting ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				delete(p.FinalVotes, w.people["alice"].id)
			})
		}, "not accounted for", false},
	{"ballot counted twice", "accepting ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.VoteFailures[w.people["alice"].id] = tables.ScriptFailure{Reason: "x"}
			})
		}, "counted twice", false},
	{"vote without a ballot", "accepting ballot",
		func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.FinalVotes[strings.Repeat("d", 64)] = true
			})
		}, "who cast no ballot", false},
	{"failed on the ledger", "accepting ballot",
		func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) { p.State = tables.Failed })
		}, "failed: a failed request", false},
	{"wrong proposal id", "propose again",
		func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return changeProposalID(ws, strings.Repeat("7", 64))
		},
		"does not follow from its signature", false},
	{"another text than the signed one", "propose rules",
		func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			m, _ := ws.Map(tables.ProposalsTable)
			return set(ws, tables.ProposalsTable, string(m.Writes[0].Key), []byte(`{"actions":[]}`))
		}, "is not the one that member", false},
	{"two proposals at once", "propose", func(_ *testing.T, _ *world,
		ws ledger.WriteSet) ledger.WriteSet {
		m, _ := ws.Map(tables.ProposalsInfoTable)
		id := strings.Repeat("9", 64)
		return set(set(ws, tables.ProposalsInfoTable, id, m.Writes[0].Value),
			tables.ProposalsTable, id, []byte("{}"))
	}, "creates 2 proposals", false},
	{"not among the recent ones", "propose",
		func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return drop(ws, tables.RecentProposalsTable)
		}, "could be sent again", false},
	{"recent ones forgotten", "propose rules",
		func(_ *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			tx := w.store.Begin()
			defer tx.Release()
			return set(ws, tables.RecentProposalsTable,
				tables.Bytes{Name: tables.RecentProposalsTable}.Keys(tx)[0], nil)
		}, "recent proposals are forgotten", false},
	{"withdrawn by somebody else", "withdrawal",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.ProposerID = w.people["carol"].id
			})
		}, "changes its proposer", false},
	{"dropped for nothing", "ballot", func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet { return dropOther(t, w, ws) },
		"is dropped, but no proposal is accepted", false},
	{"an open proposal removed", "accepting ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.ProposalsInfoTable, otherOpen(t, w, ws), nil)
		}, "the open proposal", false},
	{"a user without a vote", "ballot", func(_ *testing.T, w *world,
		ws ledger.WriteSet) ledger.WriteSet {
		mallory := w.addPerson("mallory")
		return set(ws, tables.UsersCerts, mallory.id, mallory.cert)
	}, "users.certs changes, but no proposal is accepted", false},
	{"a member without a vote", "sign", func(t *testing.T, w *world,
		ws ledger.WriteSet) ledger.WriteSet {
		mallory := w.addPerson("mallory")
		ws = set(ws, tables.MembersCerts, mallory.id, mallory.cert)
		return set(ws, tables.MembersInfo, mallory.id, []byte(`{"status":"Active"}`))
	}, "comes or goes, but no proposal is accepted", false},
	{"a certificate under another id", "genesis",
		func(_ *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.MembersCerts, w.people["alice"].id, w.addPerson("mallory").cert)
		}, "is not the one of that id", false},
	{"a node without a vote", "sign", func(_ *testing.T, _ *world,
		ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.NodesInfo, strings.Repeat("b", 64),
			[]byte(`{"status":"Retired","encryption_pub_key":"","quote_info":{"format":"Insecure_Virtual"}}`))
	}, "becomes Retired, but no proposal is accepted", false},
	{"a constitution without a vote", "no",
		func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.Constitution, ledger.SingleKey,
				[]byte(`"export function validate (x) { return {valid: true} } "`))
		}, "constitution changes, but no proposal is accepted", false},
	{"the service opens by itself", "sign",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			row := fixture.Must(jsondoc.Marshal(tables.ServiceInfo{
				Cert: w.cert, Status: tables.ServiceOpen,
			}))(t)
			return set(ws, tables.ServiceInfoTable, ledger.SingleKey, row)
		}, "the service becomes Open, but no proposal is accepted", false},
	{"no constitution", "genesis", func(_ *testing.T, _ *world,
		ws ledger.WriteSet) ledger.WriteSet {
		return set(ws, tables.Constitution, ledger.SingleKey, []byte(`{}`))
	},
		"is not a JSON string", false},
	{"a root that is not theirs", "sign", func(t *testing.T, _ *world,
		ws ledger.WriteSet) ledger.WriteSet {
		row := fixture.Must(jsondoc.Marshal(tables.Signature{
			Root: strings.Repeat("0", 64), Sig: []byte{0},
		}))(t)
		return set(ws, tables.SignaturesTable, ledger.SingleKey, row)
	}, "the entries before it have root", false},
	{"a vote turned round", "accepting ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.FinalVotes[w.people["alice"].id] = false
			})
		}, "is recorded as no; run again, it is yes", true},
	{"a failure called a vote", "accepting ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				delete(p.VoteFailures, w.people["carol"].id)
				p.FinalVotes[w.people["carol"].id] = true
			})
		}, "is recorded as yes; run again, it is failed", true},
	{"accepted by a minority", "failing ballot",
		func(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.State, p.FinalVotes = tables.Accepted, map[string]bool{w.people["alice"].id: true}
				p.VoteFailures =
					map[string]tables.ScriptFailure{w.people["carol"].id: {Reason: "x"}}
			})
		}, "recorded as Accepted; by the constitution in force it is Open", true},
	{"a majority that is ignored", "accepting ballot",
		func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			ws = drop(drop(ws, tables.UsersCerts), tables.UsersInfo)
			return edit(t, ws, "", func(p *tables.ProposalInfo) {
				p.State, p.FinalVotes, p.VoteFailures = tables.Open, nil, nil
			})
		}, "recorded as Open; by the constitution in force it is Accepted", true},
	{"more than was proposed", "accepting ballot",
		func(_ *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
			mallory := w.addPerson("mallory")
			return set(ws, tables.UsersCerts, mallory.id, mallory.cert)
		}, "which the proposal does not do", true},
	{"less than was proposed", "accepting ballot", func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet { return drop(ws, tables.UsersCerts) },
		"the entry does not", true},
	{"something else than was proposed", "rules accepted",
		func(t *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			row := fixture.Must(jsondoc.Marshal(tables.ServiceConfig{RecoveryThreshold: 2}))(t)
			return set(ws, tables.ServiceConfigTable, ledger.SingleKey, row)
		}, "service.config", true},
	{"a new secret that nobody asked for", "accepting ballot",
		func(_ *testing.T, _ *world, ws ledger.WriteSet) ledger.WriteSet {
			return set(ws, tables.RecoverySharesTable, ledger.SingleKey,
				[]byte(`{"encrypted_shares":{},"wrapped_latest_ledger_secret":""}`))
		}, "deals new recovery shares, which the proposal does not ask for", true},
}

func TestForgedEntries(t *testing.T) {
	r := replay.New()
	defer r.Close()
	for _, l := range lies {
		t.Run(l.name, func(t *testing.T) {
			w := newWorld(t)
			told := 0
			playProposals(w, l.at, func(ws ledger.WriteSet) ledger.WriteSet {
				told = len(w.entries) + 1
				return l.lie(t, w, ws)
			})
			plain, err := w.history(nil)
			if err != nil {
				t.Fatal(err)
			}
			full, err := w.history(r)
			if err != nil {
				t.Fatal(err)
			}
			if found := hasDiscrepancy(plain, told, l.want); found == l.again {
				t.Errorf("without a replay, found is %t: %v", found, discrepancies(plain))
			}
			if !hasDiscrepancy(full, told, l.want) {
				t.Errorf("want %q at entry %d, got %v", l.want, told, discrepancies(full))
			}
		})
	}
}

func hasDiscrepancy(events []*history.Event, seqno int, want string) bool {
	for _, ev := range events {
		if at, err := ledger.ParseTxID(ev.ID); err != nil || int(at.Seqno) != seqno {
			continue
		}
		return slices.ContainsFunc(ev.Discrepancies, func(s string) bool {
			return strings.Contains(s, want)
		})
	}
	return false
}

func discrepancies(events []*history.Event) (out []string) {
	for _, ev := range events {
		for _, s := range ev.Discrepancies {
			out = append(out, ev.ID+": "+s)
		}
	}
	return out
}

// envelopeOf returns the row of the recorded request.
func envelopeOf(t *testing.T, ws ledger.WriteSet) []byte {
	t.Helper()
	m, ok := ws.Map(tables.CoseHistoryTable)
	if !ok {
		t.Fatal("no request in the entry")
	}
	return m.Writes[0].Value
}

func envelope(t *testing.T, ws ledger.WriteSet, change func([]byte) []byte) ledger.WriteSet {
	t.Helper()
	m, _ := ws.Map(tables.CoseHistoryTable)
	var b []byte
	if err := jsondoc.Unmarshal(envelopeOf(t, ws), &b); err != nil {
		t.Fatal(err)
	}
	if _, err := cose.ParseGov(b); err != nil {
		t.Fatal(err)
	}
	return set(ws, tables.CoseHistoryTable, string(m.Writes[0].Key),
		fixture.Must(jsondoc.Marshal(change(b)))(t))
}

// changeProposalID gives a new proposal another id in all tables.
func changeProposalID(ws ledger.WriteSet, id string) ledger.WriteSet {
	for _, table := range []string{tables.ProposalsTable, tables.ProposalsInfoTable} {
		m, _ := ws.Map(table)
		ws = set(drop(ws, table), table, id, m.Writes[0].Value)
	}
	m, _ := ws.Map(tables.RecentProposalsTable)
	return set(ws, tables.RecentProposalsTable, string(m.Writes[0].Key), []byte(`"`+id+`"`))
}

// otherOpen returns an open proposal that the entry is not about.
func otherOpen(t *testing.T, w *world, ws ledger.WriteSet) (found string) {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	m, _ := ws.Map(tables.ProposalsInfoTable)
	err := tables.ProposalsInfo.Each(tx, func(id string, p tables.ProposalInfo) bool {
		if p.State == tables.Open && id != string(m.Writes[0].Key) {
			found = id
		}
		return true
	})
	if err != nil || found == "" {
		t.Fatalf("no other open proposal: %v", err)
	}
	return found
}

func dropOther(t *testing.T, w *world, ws ledger.WriteSet) ledger.WriteSet {
	t.Helper()
	id := otherOpen(t, w, ws)
	tx := w.store.Begin()
	defer tx.Release()
	info, _, err := tables.ProposalsInfo.Get(tx, id)
	if err != nil {
		t.Fatal(err)
	}
	info.State = tables.Dropped
	return set(ws, tables.ProposalsInfoTable, id, fixture.Must(jsondoc.Marshal(info))(t))
}

// TestEntriesOutOfOrder: a gap or a step back ends the history.
func TestEntriesOutOfOrder(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	for name, entries := range map[string][][]byte{
		"gap": slices.Delete(slices.Clone(w.entries), 2, 3), "not from the start": w.entries[1:],
		"twice": slices.Insert(slices.Clone(w.entries), 1, w.entries[0]),
	} {
		if _, err := readAll(t, entries, nil); !errors.Is(err, history.ErrOrder) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestCanceled: a replay ends when its context does.
func TestCanceled(t *testing.T) {
	w := newWorld(t)
	w.foundService()
	w.propose("alice", w.addUser("dave"))
	r := replay.New()
	defer r.Close()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	reader := history.New(r)
	var err error
	for _, raw := range w.entries {
		if _, err = reader.Entry(ctx, fixture.Must(ledger.ParseEntry(raw))(t)); err != nil {
			break
		}
	}
	if !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
}
