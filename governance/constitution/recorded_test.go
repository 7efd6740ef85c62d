package constitution_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// ledgers returns the recorded ledgers, by the name of their service.
func ledgers(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, path := range append(fixture.Glob(t, "ccf-services/*/ledger"),
		fixture.Glob(t, "ccf-ledgers/*/ledger")...) {
		out[filepath.Base(filepath.Dir(path))] = path
	}
	return out
}

// replay calls f for every entry of a ledger, with the state before it.
func replay(t testing.TB, path string, f func(store *kv.Store, e *ledger.Entry)) *kv.Store {
	t.Helper()
	d, err := chunk.OpenDir(path)
	fixture.Check(t, err)
	store := memory.Store(t)
	err = d.Entries(func(_ ledger.Seqno, raw []byte) error {
		e, err := ledger.ParseEntry(raw)
		if err != nil {
			return err
		}
		f(store, e)
		store.Apply(e.ID(), e.Public.Writes)
		return nil
	})
	fixture.Check(t, err)
	return store
}

// decision is one proposal, as an entry of a recorded ledger leaves it.
type decision struct {
	id, text string
	info     tables.ProposalInfo
}

func written(e *ledger.Entry, table string) map[string]string {
	out := map[string]string{}
	m, _ := e.Public.Writes.Map(table)
	for _, w := range m.Writes {
		out[string(w.Key)] = string(w.Value)
	}
	return out
}

// decisions returns the proposals that an entry creates, votes on or decides.
func decisions(t *testing.T, store *kv.Store, e *ledger.Entry) []decision {
	t.Helper()
	tx := store.Begin()
	defer tx.Release()
	var out []decision
	texts := written(e, tables.ProposalsTable)
	for id, row := range written(e, tables.ProposalsInfoTable) {
		d := decision{id: id, text: texts[id]}
		fixture.Check(t, json.Unmarshal([]byte(row), &d.info))
		if d.text == "" {
			text, _ := tables.Proposals.Get(tx, id)
			d.text = string(text)
		}
		out = append(out, d)
	}
	return out
}

// recordedRun runs the constitution that was in force at one entry of a ledger.
type recordedRun struct {
	t       *testing.T
	service string
	scripts *api.Scripts
	entry   *ledger.Entry
	tx      *kv.Tx
	text    string
	counts  map[string]int
}

func (p *recordedRun) run(source, export string, access api.Access, node api.NodeActions,
	args ...any) (api.Value, error) {
	return run(p.scripts, &api.Host{Tx: p.tx, Access: access, Node: node}, source, export, args...)
}

func (p *recordedRun) errorf(format string, args ...any) {
	p.t.Errorf("%s, entry %v: %s", p.service, p.entry.ID(), fmt.Sprintf(format, args...))
}

// votes runs the recorded ballots again.
func (p *recordedRun) votes(d decision) []any {
	var votes []any
	for _, member := range slices.Sorted(maps.Keys(d.info.Ballots)) {
		v, err := p.run(d.info.Ballots[member], "vote", api.GovRO, nil, d.text, d.info.ProposerID)
		if yes, counted := d.info.FinalVotes[member]; counted && (err != nil || v.Truthy != yes) {
			p.errorf("ballot of %.8s gives %v, %v; recorded %v", member, v.Truthy, err, yes)
		}
		if err == nil {
			votes = append(votes, api.Object{
				{Name: "member_id", Value: member}, {Name: "vote", Value: v.Truthy},
			})
		}
	}
	return votes
}

func (p *recordedRun) resolve(d decision) {
	v, err := p.run(p.text, "resolve", api.GovRO, nil, d.text, d.info.ProposerID, p.votes(d), d.id)
	if err != nil || v.Text != string(d.info.State) {
		p.errorf("resolve gives %q, %v; recorded %q", v.Text, err, d.info.State)
	}
	p.counts["resolved"]++
}

// native are tables in which the node itself writes, or whose values depend on it.
var native = map[string]bool{
	tables.ServiceInfoTable: true, tables.NodesEndorsedCerts: true, tables.NodesInfo: true,
	"public:ccf.gov.modules_quickjs_bytecode": true, "public:ccf.gov.modules_quickjs_version": true,
}

// apply carries out an accepted proposal again and compares its writes.
func (p *recordedRun) apply(d decision) {
	p.tx.Map(tables.ProposalsTable).Put([]byte(d.id), []byte(d.text))
	fixture.Check(p.t, tables.ProposalsInfo.Put(p.tx, d.id, d.info))
	if _, err := p.run(p.text, "apply", api.GovRW, &nodeCallRecorder{}, d.text, d.id); err != nil {
		p.errorf("apply: %v", err)
		return
	}
	for _, m := range p.tx.WriteSet() {
		if m.Name != tables.ProposalsTable {
			p.compare(m)
		}
	}
	p.counts["applied"]++
}

// compare looks up the writes to one table in the recorded entry.
func (p *recordedRun) compare(m ledger.MapWrites) {
	want := written(p.entry, m.Name)
	for _, w := range m.Writes {
		if value, ok := want[string(w.Key)]; !ok || value != string(w.Value) && !native[m.Name] {
			p.errorf("%s %q = %.200q, recorded %.200q", m.Name, w.Key, w.Value, value)
		}
		p.counts["rows"]++
	}
	for _, key := range m.Removes {
		// Before CCF 3, removing a key that did not exist left no trace.
		if !p.removed(m.Name, key) && p.service != "expired_service" {
			p.errorf("%s %q is removed, but not in the recorded entry", m.Name, key)
		}
		p.counts["removals"]++
	}
}

func (p *recordedRun) removed(table string, key []byte) bool {
	m, _ := p.entry.Public.Writes.Map(table)
	return slices.ContainsFunc(m.Removes, func(k []byte) bool { return bytes.Equal(k, key) })
}

// gone is the error when a constitution from before CCF 3 calls a function that CCF 7 no longer has
// there: it is now a member of ccf.crypto. In CCF 7, too, such a service must replace its
// constitution before it can be opened.
const gone = "TypeError: not a function\n    at checkX509CertBundle"

// play runs the scripts that the entry's decision needed.
func (p *recordedRun) play(d decision, isNew bool) {
	if isNew {
		v, err := p.run(p.text, "validate", api.GovRO, nil, d.text)
		if why := v.Fields["description"].Text; strings.Contains(why, gone) {
			p.counts["called what is gone"]++
		} else if err != nil || !v.Fields["valid"].Truthy {
			p.errorf("validate: %v, %q", err, why)
		}
		p.counts["validated"]++
	}
	switch d.info.State {
	case tables.Withdrawn, tables.Dropped:
		return
	case tables.Accepted:
		p.resolve(d)
		p.apply(d)
	default:
		p.resolve(d)
	}
}

// TestRecordedDecisionsRunAgain runs every recorded constitution, unchanged, on its own decisions.
// Proposals are valid, ballots count, resolve decides and apply writes as recorded.
func TestRecordedDecisionsRunAgain(t *testing.T) {
	for service, path := range ledgers(t) {
		t.Run(service, func(t *testing.T) {
			p := &recordedRun{
				t: t, service: service, scripts: api.NewScripts(), counts: map[string]int{},
			}
			defer p.scripts.Close()
			replay(t, path, func(store *kv.Store, e *ledger.Entry) {
				for _, d := range decisions(t, store, e) {
					p.entry, p.tx = e, store.Begin()
					text, _, err := tables.ConstitutionText.Get(p.tx)
					fixture.Check(t, err)
					p.text = text
					p.play(d, !p.tx.Map(tables.ProposalsInfoTable).Has([]byte(d.id)))
					p.tx.Release()
				}
			})
			t.Log(p.counts)
			if p.counts["validated"] == 0 {
				t.Error("no proposal was found")
			}
		})
	}
}

// older lists, for recorded constitutions of earlier releases, the actions that differ from the
// newest recorded constitution, and how. Ours follows the newest one.
var older = map[string]map[string]string{
	"double_sealed_service": release4, "cose_flipflop_service": release4,
	"expired_service": {
		"set_constitution":  release4["set_constitution"],
		"add_snp_host_data": release4["add_snp_host_data"],
		"set_member":        "knows no recovery_role",
	},
}

var release4 = map[string]string{
	"set_constitution":            "does not ask ccf.gov.validateConstitution",
	"add_snp_host_data":           "one text for every fault of a hex string",
	"set_snp_minimum_tcb_version": "other texts, and the case is looked at last",
}

// catalogue returns the actions of a constitution.
func catalogue(t *testing.T, scripts *api.Scripts, store *kv.Store, text string) []string {
	t.Helper()
	text += "\nexport function names() { return [...actions.keys()].sort() }"
	v := fixture.Must(read(scripts, store, text, "names"))(t)
	return strings.Split(v.Text, ",")
}

// Runs each recorded constitution and ours on the same actions, over the state of its own service,
// whatever its status.
func TestRecordedConstitutionsAct(t *testing.T) {
	for service, path := range ledgers(t) {
		t.Run(service, func(t *testing.T) {
			p := constitutionPair{scripts: api.NewScripts(), ours: constitution.Development()}
			defer p.scripts.Close()
			p.store = replay(t, path, func(*kv.Store, *ledger.Entry) {})
			p.theirs = inForce(t, p.store)
			known := catalogue(t, p.scripts, p.store, p.theirs)
			different := map[string]string{}
			for _, s := range corpus(t, p.store) {
				name, _ := s.(map[string]any)["name"].(string)
				if _, found := different[name]; !found &&
					slices.Contains(known, name) && isEffectCase(s) {
					if how := p.difference(t, s); how != "" {
						different[name] = how
					}
				}
			}
			for name, how := range different {
				if older[service][name] == "" {
					t.Errorf("%s: %s", name, how)
				}
			}
			for name := range older[service] {
				if different[name] == "" {
					t.Errorf("%s is listed as different and is not", name)
				}
			}
		})
	}
}

func inForce(t *testing.T, store *kv.Store) string {
	t.Helper()
	tx := store.Begin()
	defer tx.Release()
	text, ok, err := tables.ConstitutionText.Get(tx)
	if err != nil || !ok {
		t.Fatal("no constitution", err)
	}
	return text
}

// difference returns how the two constitutions differ on an action, "" if they do not.
func (p *constitutionPair) difference(t *testing.T, step any) string {
	t.Helper()
	text := proposal(t, step)
	want, got := p.runBoth(t, validate, text)
	if want == got && strings.HasPrefix(want, "true") {
		want, got = p.runBoth(t, apply, text)
	}
	if want == got {
		return ""
	}
	return fmt.Sprintf("%.300s\n ours: %s\n recorded: %s", text, got, want)
}
