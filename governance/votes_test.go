package governance_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// removeMember removes a member as an accepted proposal does.
func (w *world) removeMember(t *testing.T, name string) {
	t.Helper()
	fixture.Check(t, w.commit(func(tx *kv.Tx) error {
		tables.Members.Delete(tx, w.id(name))
		tables.MemberCerts.Delete(tx, w.id(name))
		return nil
	}))
}

// ruledBy founds a service of active members with a given constitution.
func ruledBy(t *testing.T, rules string, names ...string) *world {
	return newWorld(t).foundService(1, names[:1], names[1:]...).ruledBy(rules)
}

// ruledBy gives the service another constitution.
func (w *world) ruledBy(constitution string) *world {
	w.t.Helper()
	fixture.Check(w.t, w.commit(func(tx *kv.Tx) error {
		return tables.ConstitutionText.Put(tx, constitution)
	}))
	return w
}

// counting is a constitution that counts every vote it gets, as CCF's does.
const counting = `export function validate() { return { valid: true } }
export function resolve(proposal, proposerId, votes) { return votes.filter((v) => v.vote).length >= 2 ? "Accepted" : "Open" }
export function apply() {}`

// TestResolveSeesOnlyActiveMembers: services keep the constitution that they have. So the node
// itself leaves out former members, whatever the constitution does.
func TestResolveSeesOnlyActiveMembers(t *testing.T) {
	w := newThreeMemberWorld(t, counting)
	p := fixture.Must(w.proposeAndVote("{}", "alice"))(t)
	w.removeMember(t, "alice")
	w.voteAndExpect("bob", p.ID, tables.Open) // one member of two
	p = w.voteAndExpect("carol", p.ID, tables.Accepted)
	if _, counted := p.Info.FinalVotes[w.id("alice")]; counted ||
		p.Info.VoteFailures[w.id("alice")].Reason == "" {
		t.Errorf("%+v", p.Info)
	}
}

// A recorded decision may be explained by ballots that CCF and earlier releases counted, or by
// ballots that ran out of time, and by nothing else.
func TestRecordedDecisions(t *testing.T) {
	w := ruledBy(t, counting, "alice", "bob", "carol", "dave")
	alice, bob, carol, dave := w.id("alice"), w.id("bob"), w.id("carol"),
		w.id("dave")
	w.removeMember(t, "alice")
	looks := "export function vote() { " + signatures + " return true }"
	late := map[string]tables.ScriptFailure{carol: {Reason: "Operation took too long to complete."}}
	accepted := func(failures map[string]tables.ScriptFailure, yes ...string) *tables.ProposalInfo {
		votes := map[string]bool{}
		for _, id := range yes {
			votes[id] = true
		}
		return &tables.ProposalInfo{
			State: tables.Accepted, FinalVotes: votes, VoteFailures: failures,
		}
	}
	open := &tables.ProposalInfo{State: tables.Open}
	for name, c := range map[string]struct {
		recorded *tables.ProposalInfo
		ballots  map[string]string
		counted  []string
	}{
		"not yet recorded":         {nil, map[string]string{alice: yes, bob: yes, carol: yes}, []string{bob, carol}},
		"members only":             {accepted(nil, bob, carol), map[string]string{alice: yes, bob: yes, carol: yes}, []string{bob, carol}},
		"a removed member as well": {accepted(nil, alice, bob), map[string]string{alice: yes, bob: yes}, []string{alice, bob}},
		"late, and open": {
			open, map[string]string{bob: yes, carol: looks}, []string{bob},
		},
		"late, and decided": {
			accepted(late, bob, dave), map[string]string{bob: yes, carol: looks, dave: yes},
			[]string{bob, dave},
		},
		"a majority is ignored": {open, map[string]string{bob: yes, carol: yes}, []string{bob, carol}},
		"called late":           {accepted(late, bob, dave), map[string]string{bob: yes, carol: yes, dave: yes}, []string{bob, carol, dave}},
	} {
		tx := w.store.Begin()
		p := &governance.Proposal{ID: "p", Info: tables.ProposalInfo{
			State: tables.Open, Ballots: c.ballots,
		}}
		r := governance.DryRun{Engine: w.engine, Tx: tx, Recorded: c.recorded}
		votes, _, err := r.CountVotes(t.Context(), p, "{}")
		tx.Release()
		slices.Sort(c.counted)
		if got := slices.Sorted(maps.Keys(votes)); err != nil || !slices.Equal(got, c.counted) {
			t.Errorf("%s: votes of %s, %v", name, w.replaceIDsWithNames(fmt.Sprint(got)), err)
		}
	}
}

// busyService is a service with a signature every few milliseconds. Its ballots state how long they
// take, and that time passes when they run.
type busyService struct {
	governance.Scripts
	w         *world
	now       time.Duration
	signed    time.Duration
	signature time.Duration // between two
}

// statedDuration returns the time that a ballot states.
func statedDuration(source string) time.Duration {
	_, rest, _ := strings.Cut(source, "/* takes ")
	text, _, _ := strings.Cut(rest, " */")
	d, _ := time.ParseDuration(text)
	return d
}

func (b *busyService) Run(ctx context.Context, s api.Script, args []any, h *api.Host,
	l api.Limits) (api.Value, error) {
	took, limit := statedDuration(s.Source), l.Time
	if l.TotalTime > 0 {
		limit = l.TotalTime
	}
	v, err := b.Scripts.Run(ctx, s, args, h, api.Limits{})
	if took > limit {
		took, v, err = limit, api.Value{}, &api.ScriptError{TimedOut: true}
	}
	b.advanceTime(took)
	return v, err
}

func (b *busyService) advanceTime(d time.Duration) {
	for b.now += d; b.now >= b.signed+b.signature; b.signed += b.signature {
		b.w.sign()
	}
}

// voteWithRetries votes as the frontend does: again after each conflict, up to 30 times.
func (b *busyService) voteWithRetries(name, proposal, ballot string) (p *governance.Proposal,
	err error) {
	w := b.w
	engine := *w.engine
	engine.Scripts = governance.NewScriptCache(b)
	payload := field(w.t, "ballot", ballot)
	attempt := func() (done bool) {
		tx := w.store.Begin()
		defer tx.Release()
		req := fixture.Must(w.signAndAuthenticate(tx, name, cose.TypeBallot, w.clock, proposal,
			payload))(w.t)
		if p, err = engine.Vote(context.Background(), tx, req, proposal, &w.flags); err != nil {
			return true
		}
		b.advanceTime(100 * time.Microsecond) // the request itself
		if w.store.Conflicts(tx) {
			return false
		}
		w.append(tx.WriteSet())
		return true
	}
	for range 30 {
		if attempt() {
			return p, err
		}
	}
	return nil, errors.New("the vote conflicts for ever")
}

// forwarded is how long a node waits for the primary's answer.
const forwarded = 3 * time.Second

// signatures makes a ballot depend on a table that changes all the time.
const signatures = `ccf.kv["public:ccf.internal.signatures"].forEach(() => {});`

// There is a signature every three milliseconds, and ballots that read signatures and take longer.
// Each vote of others is answered in time and recorded. Ballots that do no harm count, however long
// they take.
func TestSlowBallotsKeepNobodyFromVoting(t *testing.T) {
	harmful := func(took, looks string) string {
		return fmt.Sprintf("/* takes %s */ export function vote() { %s %s return false }",
			took, signatures, looks)
	}
	harmless := func(took, looks string) string {
		return fmt.Sprintf("/* takes %s */ export function vote() { %s return true }", took, looks)
	}
	const members = `ccf.kv["public:ccf.gov.members.info"].forEach(() => {});`
	for name, c := range map[string]struct{ harmful, harmless []string }{
		"one that is slow":             {harmful: []string{harmful("2500ms", "")}},
		"slow but for an instant":      {harmful: []string{harmful("499ms", "")}},
		"longer than a signature":      {harmful: []string{harmful("5ms", "")}},
		"two of them":                  {harmful: []string{harmful("2500ms", ""), harmful("490ms", "")}},
		"slow, and looks at members":   {harmless: []string{harmless("490ms", members)}},
		"quick, and looks at the root": {harmless: []string{harmless("200us", signatures)}},
		"all together": {
			harmful:  []string{harmful("2500ms", ""), harmful("450ms", "")},
			harmless: []string{harmless("490ms", members), harmless("200us", signatures)},
		},
	} {
		t.Run(name, func(t *testing.T) { aside(t, c.harmful, c.harmless) })
	}
}

// aside makes some members cast these ballots while nothing else happens, and two others vote on a
// busy service. Their votes decide together with the harmless ones.
func aside(t *testing.T, harmful, harmless []string) {
	ballots := append(harmful, harmless...)
	names := []string{"a", "b", "c", "d"}[:len(ballots)]
	rules := strings.Replace(counting, "2", fmt.Sprint(len(harmless)+2), 1)
	w := ruledBy(t, rules, append([]string{"alice", "bob"}, names...)...)
	p, err := w.propose("alice", 1, "{}")
	for i := 0; i < len(names) && err == nil; i++ {
		_, err = w.vote(names[i], p.ID, ballots[i])
	}
	fixture.Check(t, err)
	b := &busyService{Scripts: w.engine.Scripts, w: w, signature: 3 * time.Millisecond}
	for _, name := range []string{"alice", "bob"} {
		start := b.now
		if p, err = b.voteWithRetries(name, p.ID, yes); err != nil {
			t.Fatalf("%s: %v, after %v", name, err, b.now-start)
		}
		if took := b.now - start; took >= forwarded {
			t.Errorf("%s waits for %v", name, took)
		}
	}
	if p.Info.State != tables.Accepted || len(p.Info.VoteFailures) != len(harmful) {
		t.Errorf("%s: %+v, %+v", p.Info.State, p.Info.FinalVotes, p.Info.VoteFailures)
	}
}

// A member cannot leave so many proposals open that nothing can drop them any more. This limit
// hinders neither other members nor work on the open proposals.
func TestProposalQuotaPerMember(t *testing.T) {
	w := newThreeMemberWorld(t, counting)
	large := no + " // " + strings.Repeat("x", 1<<20)
	var ids []string
	for len(ids) < 100 {
		p, err := w.propose("alice", 1, "{}")
		if err == nil {
			ids = append(ids, p.ID)
			_, err = w.vote("alice", p.ID, large)
		}
		if codeOf(err) == governance.TooManyOpen {
			break
		}
		fixture.Check(t, err)
	}
	fixture.Equal(t, len(ids), 16, "proposals with ballots of a megabyte")
	if _, err := w.propose("bob", 1, "{}"); err != nil {
		t.Error(err)
	}
	if _, err := w.withdraw("alice", ids[0]); err != nil {
		t.Error(err)
	}
	if _, err := w.propose("alice", 1, "{}"); err != nil {
		t.Errorf("after one was withdrawn: %v", err)
	}
}

// TestBallotsOnTheProposalsOfOthers: one member's long ballots cannot make the open proposals too
// large to drop, and short ones always fit.
func TestBallotsOnTheProposalsOfOthers(t *testing.T) {
	w := newThreeMemberWorld(t, counting)
	large := no + " // " + strings.Repeat("x", 1<<20)
	var ids []string
	for range 50 {
		p := fixture.Must(w.propose("bob", 1, "{}"))(t)
		ids = append(ids, p.ID)
	}
	taken := 0
	for _, id := range ids {
		_, err := w.vote("alice", id, large)
		switch {
		case err == nil:
			taken++
		case codeOf(err) != governance.TooManyOpen:
			t.Fatal(err)
		default:
			if _, err := w.vote("alice", id, no); err != nil {
				t.Errorf("a short ballot: %v", err)
			}
		}
	}
	fixture.Equal(t, taken, 31, "ballots of a megabyte were taken")
}

func TestAcceptedTimes(t *testing.T) {
	for in, want := range map[string]string{
		"261101000000Z":             "2026-11-01T00:00:00Z",
		"20261101123456Z":           "2026-11-01T12:34:56Z",
		"2026-11-01 00:00:00":       "2026-11-01T00:00:00Z",
		"2026-11-01 00:00:00.5":     "2026-11-01T00:00:00Z",
		"2026-11-01 02:00:00+02:00": "2026-11-01T00:00:00Z",
		"2026-11-01T00:00:00":       "2026-11-01T00:00:00Z",
		"2026-11-01T00:00:00Z":      "2026-11-01T00:00:00Z",
		"2026-11-01T00:00:00.123":   "2026-11-01T00:00:00Z",
	} {
		got, err := governance.ParseTime(in)
		if err != nil || got.Format("2006-01-02T15:04:05Z") != want {
			t.Errorf("%s: %v, %v; want %s", in, got, err, want)
		}
	}
	for _, in := range []string{"soon", "", "2026-11-01", "99999999999999Z", "20261301000000Z"} {
		if got, err := governance.ParseTime(in); err == nil {
			t.Errorf("%q was read as %v", in, got)
		}
	}
}

// Any signed payload is either read, or refused as the caller's mistake. A ballot that is read is
// the text that was sent.
func FuzzPayloads(f *testing.F) {
	for _, s := range []string{
		`{"ballot":"export function vote () { return true }"}`,
		`{}`, `[]`, `null`, `{"ballot":null}`, `{"stateDigest":"00"}`,
		`{"stateDigest":5}`, `{"share":"AAAA"}`, `{"share":"!"}`, `nope`, "{\"ballot\":\"\xff\"}",
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		ballot, err := governance.ParseBallot(in)
		mustBeCallers(t, err)
		if err == nil {
			again := field(t, "ballot", ballot)
			if same, err := governance.ParseBallot(again); err != nil || same != ballot {
				t.Fatalf("ballot %q came back as %q, %v", ballot, same, err)
			}
		}
		_, err = governance.ParseStateDigest(in)
		mustBeCallers(t, err)
		_, err = governance.ParseShare(in)
		mustBeCallers(t, err)
	})
}

func mustBeCallers(t *testing.T, err error) {
	if err != nil && codeOf(err) != governance.InvalidInput {
		t.Fatalf("%v is not the caller's mistake", err)
	}
}
