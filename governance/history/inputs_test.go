package history_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/tests/fixture"
)

const (
	harmless = `{"actions":[{"name":"trigger_ledger_chunk"}]}`
	tooLong  = "Operation took too long to complete."
	// unrepeated is in the remark on a ballot that a replay cannot check.
	unrepeated = "cannot be repeated"
)

func ballot(body string) string { return "export function vote() { " + body + " }" }

// nodeTime is the clock of the world's node. It is months before the times that members sign.
var nodeTime = validity.NotBefore.UnixMilli()

// onNodeOnly says yes by the node's clock, and no at the time of any signature or replay.
var onNodeOnly = ballot(fmt.Sprintf("return Date.now() === %d", nodeTime))

func newFoundedWorld(t *testing.T) *world {
	w := newWorld(t)
	w.foundService()
	return w
}

// withoutInputs makes an entry one of an earlier release.
func withoutInputs(ws ledger.WriteSet) ledger.WriteSet { return drop(ws, tables.ScriptInputsTable) }

// cast makes a proposal on which alice, bob and carol vote in turn. tamper changes the last entry,
// each changes all of them.
func (w *world) cast(each, tamper func(ledger.WriteSet) ledger.WriteSet,
	ballots ...string) tables.ProposalInfo {
	id := w.propose("alice", harmless)
	for k, text := range ballots {
		w.tamper = func(ws ledger.WriteSet) ledger.WriteSet {
			if each != nil {
				ws = each(ws)
			}
			if tamper != nil && k == len(ballots)-1 {
				ws = tamper(ws)
			}
			return ws
		}
		w.vote([]string{"alice", "bob", "carol"}[k], id, text)
	}
	tx := w.store.Begin()
	defer tx.Release()
	return fixture.Must(governance.FindProposal(tx, id))(w.t).Info
}

// lastEventHasRemark demands a ledger without a discrepancy, and reports whether its last event has
// a remark.
func (w *world) lastEventHasRemark(want string) bool {
	w.t.Helper()
	events := w.replayEvents()
	if found := discrepancies(events); found != nil {
		w.t.Errorf("%q", found)
	}
	return strings.Contains(strings.Join(events[len(events)-1].Remarks, "\n"), want)
}

// Ballots that read the clock or random values are repeated exactly, so they may decide.
func TestBallotsWithInputs(t *testing.T) {
	w := newFoundedWorld(t)
	fixture.Equal(t, w.cast(nil, nil, onNodeOnly, yes).State, tables.Accepted)
	if !w.lastEventHasRemark("more than a day from") {
		t.Error("no remark on the node's clock")
	}
	for _, coin := range []string{
		"Math.random() < 0.5", "new Uint8Array(ccf.crypto.generateAesKey(128))[0] < 128",
	} {
		for range 8 {
			w.cast(nil, nil, ballot("return "+coin), yes)
		}
	}
	for _, ev := range w.replayEvents() {
		if said := fmt.Sprint(ev.Remarks); ev.Discrepancies != nil ||
			strings.Contains(said, unrepeated) {
			t.Errorf("%v: %q %s", ev, ev.Discrepancies, said)
		}
	}
}

func TestPlainRequestsRecordNoInputs(t *testing.T) {
	w := newWorld(t)
	w.open()
	for _, raw := range w.entries {
		e := fixture.Must(ledger.ParseEntry(raw))(t)
		if _, ok := e.Public.Writes.Map(tables.ScriptInputsTable); ok {
			t.Errorf("%v records inputs", e.ID())
		}
	}
}

// The constitution's functions get their inputs too.
func TestConstitutionWithInputs(t *testing.T) {
	w := newFoundedWorld(t)
	rules := constitution.Default() + fmt.Sprintf(`
actions.set("stamp", new Action(() => { if (Date.now() !== %d) throw new Error("late") }, () =>
  ccf.kv["public:ccf.gov.stamps"].set(getSingletonKvKey(), ccf.jsonCompatibleToBuf(
    [new Date(), Math.random()]))));`,
		nodeTime)
	w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
		w.quote(rules) + `}}]}`)
	w.decide(`{"actions":[{"name":"stamp"}]}`)
	w.checkNoDiscrepancies()
}

// An action may generate a key, and store only the public half or a wrapped copy.
func TestAGeneratedKeyStaysSecret(t *testing.T) {
	for _, key := range []string{
		`ccf.strToBuf(ccf.crypto.generateEddsaKeyPair("curve25519").publicKey)`,
		`ccf.crypto.digest("SHA-256", ccf.crypto.generateAesKey(256))`,
	} {
		w := newFoundedWorld(t)
		rules := constitution.Default() + `
actions.set("key", new Action(() => {}, () =>
  ccf.kv["public:ccf.gov.keys"].set(getSingletonKvKey(), ` + key + `)));`
		w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
			w.quote(rules) + `}}]}`)
		w.decide(`{"actions":[{"name":"key"}]}`)
		for _, raw := range w.entries {
			e := fixture.Must(ledger.ParseEntry(raw))(t)
			if row, ok := e.Public.Writes.Single(tables.ScriptInputsTable); ok {
				t.Errorf("%v records %s", e.ID(), row)
			}
		}
		fixture.Equal(t, w.lastEventHasRemark("generated a secret key"), true, key)
	}
}

// abortingRunner is a node whose clock stops every ballot with a mark. An earlier release recorded
// only the failure.
type abortingRunner struct {
	governance.Scripts
	mark    string
	earlier bool
}

func (s abortingRunner) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	if sc.Export != "vote" || !strings.Contains(sc.Source, s.mark) {
		return s.Scripts.Run(ctx, sc, args, h, l)
	}
	h.Record.Usage.Aborted = !s.earlier
	return api.Value{}, &api.ScriptError{TimedOut: true}
}

// A ballot that the backstop ends is not run again, and cannot change a decision.
func TestAbortedBallots(t *testing.T) {
	endless := ballot("Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)")
	w := newFoundedWorld(t)
	w.engine.Scripts = abortingRunner{w.engine.Scripts, "indexOf", false}
	p := w.cast(nil, nil, endless, yes, yes)
	fixture.Equal(t, p.State, tables.Accepted)
	fixture.Equal(t, p.VoteFailures[w.people["alice"].id].Reason, tooLong)
	if !w.lastEventHasRemark(unrepeated) {
		t.Error("no remark")
	}

	// Now any no rejects, and a host would gain by stopping one.
	veto := `export function validate(p) { return { valid: true } } export function apply(p, id) {}
export function resolve(p, by, votes) {
  return votes.some((v) => !v.vote) ? "Rejected" : votes.length > 1 ? "Accepted" : "Open" }`
	w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
		w.quote(veto) + `}}]}`)
	fixture.Equal(t, w.cast(nil, nil, endless, yes, yes).State, tables.Open)
	w.checkNoDiscrepancies()
	w.cast(nil, func(ws ledger.WriteSet) ledger.WriteSet {
		return edit(t, ws, "", func(forged *tables.ProposalInfo) {
			forged.State, forged.FinalVotes, forged.VoteFailures = p.State, p.FinalVotes,
				p.VoteFailures
		})
	}, endless, yes, yes)
	w.checkLastHasDiscrepancy("recorded as Accepted; by the constitution in force it is Open")
}

// The limit in steps ends a ballot at the same point in the replay, and nothing is left to remark.
func TestBallotOutOfSteps(t *testing.T) {
	w := newFoundedWorld(t)
	w.engine.Scripts = noTimeoutRunner{w.engine.Scripts}
	// It loops only at the votes of others, which give it fewer steps.
	loops := ballot(`ccf.kv["public:ccf.gov.proposals_info"].forEach((row) => {
		if (Object.keys(ccf.bufToJsonCompatible(row).ballots).length > 1) for (;;); })`)
	p := w.cast(nil, nil, loops, yes, yes)
	fixture.Equal(t, p.State, tables.Accepted)
	fixture.Equal(t, p.VoteFailures[w.people["alice"].id].Reason, tooLong)
	if w.lastEventHasRemark(unrepeated) {
		t.Error("the replay did not repeat it")
	}
}

// noTimeoutRunner is a node whose backstop does not depend on the load of the test's machine.
type noTimeoutRunner struct{ governance.Scripts }

func (s noTimeoutRunner) Run(ctx context.Context, sc api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	l.Time, l.TotalTime = time.Hour, 0
	return s.Scripts.Run(ctx, sc, args, h, l)
}

// Earlier releases recorded no inputs, and limited ballots by time.
func TestBallotsOfEarlierReleases(t *testing.T) {
	const stopped = "/* stopped */ "
	slow := ballot(stopped + "for (let i = 0; i < 3e5; i++); return true")
	for name, c := range map[string]struct {
		ballots []string
		remark  bool
		refused string
	}{
		"a clock that is outvoted": {
			[]string{ballot(fmt.Sprintf("return Date.now() > %d", nodeTime)), yes, yes}, true, "",
		},
		"a clock that agrees": {[]string{ballot("return Date.now() > 1e12"), yes}, false, ""},
		"a wait that decides": {
			[]string{ballot("for (const t = Date.now(); Date.now() - t < 490;); return true"), yes},
			false, "",
		},
		"a clock that decides": {[]string{onNodeOnly, yes}, false, "it is Open"},
		"slow, and outvoted":   {[]string{slow, yes, yes}, true, ""},
		"slow, and still open": {[]string{slow, yes}, true, ""},
		"quick, but called late": {
			[]string{ballot(stopped + "return 1 < 2"), yes, yes}, false, "recorded as failed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newFoundedWorld(t)
			w.engine.Scripts = abortingRunner{w.engine.Scripts, stopped, true}
			w.cast(withoutInputs, nil, c.ballots...)
			if c.refused != "" {
				w.checkLastHasDiscrepancy(c.refused)
			} else {
				fixture.Equal(t, w.lastEventHasRemark(unrepeated), c.remark)
			}
		})
	}
}

// Whatever random numbers an earlier release had, an outvoted ballot is no discrepancy.
func TestRandomBallotsOfEarlierReleases(t *testing.T) {
	w := newFoundedWorld(t)
	alice := w.people["alice"].id
	for _, said := range []bool{true, false} {
		w.cast(withoutInputs, func(ws ledger.WriteSet) ledger.WriteSet {
			return editDecided(t, ws, func(p *tables.ProposalInfo) { p.FinalVotes[alice] = said })
		}, ballot("return Math.random() > 2"), yes, yes)
		fixture.Equal(t, w.lastEventHasRemark(unrepeated), said)
	}
}

// editDecided changes the proposal that an entry accepts.
func editDecided(t *testing.T, ws ledger.WriteSet, f func(*tables.ProposalInfo)) ledger.WriteSet {
	m, _ := ws.Map(tables.ProposalsInfoTable)
	k := slices.IndexFunc(m.Writes, func(w ledger.Write) bool {
		return strings.Contains(string(w.Value), `"state":"Accepted"`)
	})
	return edit(t, ws, string(m.Writes[k].Key), f)
}

// Recorded inputs excuse nothing that does not follow from them.
func TestForgedInputs(t *testing.T) {
	inputs := func(w *world, ws ledger.WriteSet, in tables.ScriptInputs) ledger.WriteSet {
		row := map[string]tables.ScriptInputs{w.people["alice"].id: in}
		return set(ws, tables.ScriptInputsTable, ledger.SingleKey,
			fixture.Must(jsondoc.Marshal(row))(t))
	}
	w := newFoundedWorld(t)
	w.cast(nil, func(ws ledger.WriteSet) ledger.WriteSet {
		return inputs(w, ws, tables.ScriptInputs{Time: new(int64)})
	}, onNodeOnly, yes)
	w.checkLastHasDiscrepancy("recorded as Accepted; by the constitution in force it is Open")

	w.cast(nil, func(ws ledger.WriteSet) ledger.WriteSet {
		return editDecided(t, ws, func(p *tables.ProposalInfo) {
			p.FinalVotes[w.people["alice"].id] = true
		})
	}, ballot("return Date.now() < 0"), yes, yes)
	w.checkLastHasDiscrepancy("is recorded as yes; run again, it is no")

	w.cast(nil, func(ws ledger.WriteSet) ledger.WriteSet {
		return editDecided(t, inputs(w, ws, tables.ScriptInputs{Aborted: true}),
			func(p *tables.ProposalInfo) {
				p.State, p.FinalVotes, p.VoteFailures = tables.Open, nil, nil
			})
	}, yes, yes)
	w.checkLastHasDiscrepancy("recorded as Open; by the constitution in force it is Accepted")
}

// failOnceReplayer is a replayer whose machine fails once.
type failOnceReplayer struct{ failed bool }

func (o *failOnceReplayer) Replay(context.Context,
	history.ReplayRequest) (history.ReplayResult, error) {
	if o.failed {
		return history.ReplayResult{Refused: "asked again"}, nil
	}
	o.failed = true
	return history.ReplayResult{}, history.ErrNoVerdict
}

// A machine that cannot finish a script reports no discrepancy, and can read the entry later.
func TestNoVerdict(t *testing.T) {
	w := newFoundedWorld(t)
	w.propose("alice", harmless)
	r := history.New(&failOnceReplayer{})
	var e *ledger.Entry
	var err error
	for _, raw := range w.entries {
		e = fixture.Must(ledger.ParseEntry(raw))(t)
		_, err = r.Entry(t.Context(), e)
	}
	if !errors.Is(err, history.ErrNoVerdict) || r.Summary().Discrepancies != 0 {
		t.Fatalf("%v, %+v", err, r.Summary())
	}
	ev := fixture.Must(r.Entry(t.Context(), e))(t)
	fixture.SlicesEqual(t, ev.Discrepancies, []string{
		"run again, the request is refused: asked again",
	})
}

// A request may reach a node long after its signature, as from a vault. An earlier release did not
// record when, and its own replay saw a later time.
func TestTimeLocksOfEarlierReleases(t *testing.T) {
	const late = "long after the member's signature"
	lock := func(w *world) int64 {
		opens := time.Unix(int64(w.clock), 0).Add(time.Hour)
		w.engine.Node.Now = func() time.Time { return opens.Add(time.Minute) }
		return opens.UnixMilli()
	}
	t.Run("in a ballot", func(t *testing.T) {
		w := newFoundedWorld(t)
		p := w.cast(withoutInputs, nil, ballot(fmt.Sprintf("return Date.now() > %d", lock(w))), yes)
		fixture.Equal(t, p.State, tables.Accepted)
		fixture.Equal(t, w.lastEventHasRemark(late), true)
	})
	t.Run("in the constitution", func(t *testing.T) {
		w := newFoundedWorld(t)
		const head = "export function resolve(proposal, proposerId, votes, proposalId) {"
		rules := strings.Replace(constitution.Default(), head,
			head+fmt.Sprintf(`if (Date.now() < %d) return "Open";`, lock(w)), 1)
		w.decide(`{"actions":[{"name":"set_constitution","args":{"constitution":` +
			w.quote(rules) + `}}]}`)
		fixture.Equal(t, w.cast(withoutInputs, nil, yes, yes).State, tables.Accepted)
		fixture.Equal(t, w.lastEventHasRemark(late), true)
	})
}
