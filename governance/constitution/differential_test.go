package constitution_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// recorded replays the public tables of a recorded service, and returns them with the constitution
// of that service.
func recorded(t *testing.T, name string) (*kv.Store, string) {
	t.Helper()
	path := fixture.Dir(t, "ccf-services", name, "ledger")
	store := replay(t, path, func(*kv.Store, *ledger.Entry) {})
	return store, inForce(t, store)
}

// read runs an export of a text that may only read the state.
func read(scripts *api.Scripts, store *kv.Store, text, export string, args ...any) (api.Value,
	error) {
	tx := store.Begin()
	defer tx.Release()
	return run(scripts, &api.Host{Tx: tx, Access: api.GovRO}, text, export, args...)
}

func run(scripts *api.Scripts, h *api.Host, text, export string, args ...any) (api.Value, error) {
	s := api.Script{Name: "c", Source: text, Export: export,
		Fields: []string{"valid", "description"}}
	return scripts.Run(context.Background(), s, args, h, api.DefaultLimits)
}

func newScripts(t testing.TB) *api.Scripts {
	s := api.NewScripts()
	t.Cleanup(s.Close)
	return s
}

func quote(s string) string { return string(jsondoc.AppendString(nil, s)) }

// singleActionProposal returns a proposal of one action.
func singleActionProposal(name, args string) string {
	return `{"actions":[{"name":"` + name + `","args":` + args + `}]}`
}

// nodeCallRecorder records the calls of a constitution to the node.
type nodeCallRecorder struct{ log []string }

func (c *nodeCallRecorder) recordCall(format string, args ...any) error {
	c.log = append(c.log, fmt.Sprintf(format, args...))
	return nil
}

func (c *nodeCallRecorder) TriggerLedgerRekey() error           { return c.recordCall("rekey") }
func (c *nodeCallRecorder) TriggerRecoverySharesRefresh() error { return c.recordCall("refresh") }
func (c *nodeCallRecorder) TriggerLedgerChunk() error           { return c.recordCall("chunk") }
func (c *nodeCallRecorder) TriggerSnapshot() error              { return c.recordCall("snapshot") }
func (c *nodeCallRecorder) TransitionServiceToOpen(previous, next []byte) error {
	return c.recordCall("open %t %q %q", previous == nil, previous, next)
}
func (c *nodeCallRecorder) LatestLedgerSecretSeqno() (ledger.Seqno, error) {
	return 7, c.recordCall("secret")
}
func (c *nodeCallRecorder) EndorsedCertificate(csr, from string, days uint64) (string, error) {
	return "endorsed", c.recordCall("endorse %q %q %d", csr, from, days)
}
func (c *nodeCallRecorder) NetworkCertificate(from string, days uint64) (string, error) {
	return "renewed", c.recordCall("renew %q %d", from, days)
}
func (c *nodeCallRecorder) SetJWTPublicSigningKeys(issuer string, metadata, jwks []byte) error {
	return c.recordCall("keys of %q: %s", issuer, jwks)
}
func (c *nodeCallRecorder) RemoveJWTPublicSigningKeys(issuer string) error {
	return c.recordCall("no keys of %q", issuer)
}

// Traces name lines. For a property read of nothing, the engine sometimes knows the property and
// sometimes not.
var (
	trace    = regexp.MustCompile(`(?m)(\\n|\n) +at [^\n]*`)
	property = regexp.MustCompile(`(cannot read property) '[^']*'`)
)

func plain(s string) string {
	return property.ReplaceAllString(strings.TrimRight(trace.ReplaceAllString(s, ""), "\n"), "$1")
}

// validate returns a constitution's verdict on a proposal.
func validate(t *testing.T, scripts *api.Scripts, store *kv.Store, text, proposal string) string {
	t.Helper()
	v, err := read(scripts, store, text, "validate", proposal)
	if err != nil {
		return thrown(t, err)
	}
	return fmt.Sprintf("%t %s", v.Fields["valid"].Truthy, plain(v.Fields["description"].Text))
}

func thrown(t *testing.T, err error) string {
	t.Helper()
	var s *api.ScriptError
	if !errors.As(err, &s) {
		t.Fatal(err)
	}
	return "threw " + plain(s.Reason)
}

// apply returns what a constitution writes and requests when it carries out a proposal.
func apply(t *testing.T, scripts *api.Scripts, store *kv.Store, text, proposal string) string {
	t.Helper()
	tx := store.Begin()
	defer tx.Release()
	c := &nodeCallRecorder{}
	_, err := run(scripts, &api.Host{Tx: tx, Access: api.GovRW, Node: c}, text, "apply", proposal,
		strings.Repeat("5", 64))
	if err != nil {
		return thrown(t, err)
	}
	out := strings.Join(c.log, "\n")
	for _, m := range tx.WriteSet() {
		out += "\n" + m.Name
		for _, w := range m.Writes {
			out += fmt.Sprintf("\n  %q = %q", w.Key, w.Value)
		}
		for _, key := range m.Removes {
			out += fmt.Sprintf("\n  %q gone", key)
		}
	}
	return out
}

// rawQuery finds the row that only our constitution writes.
var rawQuery = regexp.MustCompile(`\n(interpreter.flush|  ")? ?raw_query"? = "?true"?`)

// stricter finds refusals that the recorded constitution does not have: those of CCF 7.0.5, and
// one of a value that no node can read.
var stricter = regexp.MustCompile(`must not be negative$|only root certificates|at least 2048 bits|does not fit the key|encryption_pub_key must be|(starting with https://|without query/fragment)$`)

// constitutionPair is our constitution beside the one of a recorded CCF service.
type constitutionPair struct {
	store        *kv.Store
	scripts      *api.Scripts
	ours, theirs string
	count        int
}

// runBoth returns what the recorded constitution and ours make of a proposal.
func (p *constitutionPair) runBoth(t *testing.T,
	f func(*testing.T, *api.Scripts, *kv.Store, string, string) string,
	text string) (theirs, ours string) {
	return f(t, p.scripts, p.store, p.theirs, text),
		rawQuery.ReplaceAllString(f(t, p.scripts, p.store, p.ours, text), "")
}

// sample is the number of odd actions for each one that is carried out. All are validated.
const sample = 7

func proposal(t *testing.T, steps ...any) string {
	t.Helper()
	return string(fixture.Must(json.Marshal(map[string]any{"actions": steps}))(t))
}

// batch is the number of actions validated at once.
const batch = 40

// Runs both constitutions on the same proposals over the same tables. They must accept the same,
// refuse with the same words and write the same, but for stricter and rawQuery.
func TestSameAsCCF(t *testing.T) {
	p := constitutionPair{scripts: api.NewScripts(), ours: constitution.Development()}
	p.store, p.theirs = recorded(t, "solo_js")
	steps := corpus(t, p.store)
	for from := 0; from < len(steps); from += batch {
		part := steps[from:min(from+batch, len(steps))]
		text := proposal(t, part...)
		want, got := p.runBoth(t, validate, text)
		if got != want || strings.HasPrefix(want, "threw") {
			p.compareOneByOne(t, part)
		}
		p.compareEffects(t, part)
	}
}

func (p *constitutionPair) compareOneByOne(t *testing.T, steps []any) {
	for _, s := range steps {
		text := proposal(t, s)
		want, got := p.runBoth(t, validate, text)
		optional := strings.Contains(want, "forwarding_required") && // since CCF 7.0.19
			strings.HasPrefix(got, "true") && strings.Count(text, "forwarding_required") <
			strings.Count(text, "js_function")
		if got != want && !optional && !(stricter.MatchString(got) && want == "true ") {
			t.Errorf("%.300s\n validate: %s\n     CCF's: %s", text, got, want)
		}
	}
}

// compareEffects carries out the valid actions, each one alone.
func (p *constitutionPair) compareEffects(t *testing.T, steps []any) {
	for _, s := range steps {
		if p.count++; !isEffectCase(s) && p.count%sample != 0 {
			continue
		}
		text := proposal(t, s)
		if !strings.HasPrefix(validate(t, p.scripts, p.store, p.ours, text), "true") {
			continue
		}
		want, got := p.runBoth(t, apply, text)
		if got != want {
			t.Errorf("%.300s\n apply: %s\n CCF's: %s", text, got, want)
		}
	}
}
