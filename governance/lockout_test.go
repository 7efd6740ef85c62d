package governance_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/governance"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// typed are values that people type by mistake in place of others, as JSON.
var typed = []string{
	"-1", "0", "1", `""`, "null", "1e300", "18446744073709551615", "-9223372036854775808", "0.5",
	`"90"`, "[]", "{}", "true",
	`"2020-01-01T00:00:00Z"`, `"700101000000Z"`, `"99991231235959Z"`, `"x"`,
}

// argument is one value in the arguments of an action, at any depth.
type argument struct {
	action string
	args   any
	path   []string
}

// arguments returns the arguments of every action of the default constitution. They come from the
// catalogue in package constitution, whose tests ensure that it has a file for each action.
func arguments(t testing.TB, w *world) []argument {
	t.Helper()
	files, err := filepath.Glob("constitution/testdata/actions/*")
	if err != nil || len(files) == 0 {
		t.Fatal("there is no catalogue of actions ", err)
	}
	var out []argument
	for _, file := range files {
		text := fixture.File(t, file)
		args := map[string]any{}
		for _, line := range strings.Split(string(text), "\n") {
			var example map[string]any
			if strings.HasPrefix(line, "{") && json.Unmarshal([]byte(w.expand(line)),
				&example) == nil {
				maps.Copy(example, args) // the first example of each
				args = example
			}
		}
		name := filepath.Base(file)
		out = append(out, argument{name, args, nil}, argument{name, args, []string{"another"}})
		for _, path := range paths(args) {
			out = append(out, argument{name, args, path})
		}
	}
	return out
}

// paths returns the paths to every value within v.
func paths(v any) (out [][]string) {
	within := func(key string, value any) {
		out = append(out, []string{key})
		for _, path := range paths(value) {
			out = append(out, append([]string{key}, path...))
		}
	}
	switch v := v.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			within(key, v[key])
		}
	case []any:
		for i, value := range v {
			within(strconv.Itoa(i), value)
		}
	}
	return out
}

// replaceAtPath returns v with another value at the end of a path.
func replaceAtPath(v any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	switch v := v.(type) {
	case map[string]any:
		v = maps.Clone(v)
		v[path[0]] = replaceAtPath(v[path[0]], path[1:], value)
		return v
	case []any:
		i, _ := strconv.Atoi(path[0])
		v = slices.Clone(v)
		v[i] = replaceAtPath(v[i], path[1:], value)
		return v
	}
	return v
}

var placeholder = regexp.MustCompile(`[$@][a-z]+`)

// expand replaces the catalogue's people and nodes by those of this service.
func (w *world) expand(line string) string {
	return placeholder.ReplaceAllStringFunc(line, func(s string) string {
		switch name := s[1:]; {
		case s == "$service":
			return quote(w.cert)
		case s[0] == '$' && w.people[name] != nil:
			return quote(string(w.people[name].cert))
		case name == "trusted":
			return strings.Repeat("a", 64)
		case name == "pending":
			return strings.Repeat("b", 64)
		case w.people[name] != nil:
			return w.people[name].id
		}
		return strings.Repeat("0", 64)
	})
}

// manyFaced is an open service that has something to change for every action.
func manyFaced(t testing.TB) *world {
	t.Helper()
	w := openThree(t, 1)
	for _, name := range []string{"dave", "eve", "frank"} {
		w.addPerson(name, false)
	}
	csr := fixture.Must(keys.NodeCSR(rand.Reader, w.person("eve").key, "CN=node", nil))(t)
	w.put(func(tx *kv.Tx) {
		node, _, err := tables.Nodes.Get(tx, strings.Repeat("a", 64))
		node.CertificateSigningRequest = string(csr)
		if err != nil || tables.Nodes.Put(tx, strings.Repeat("a", 64), node) != nil {
			t.Fatal(err)
		}
		node.Status = tables.NodePending
		fixture.Check(t, tables.Nodes.Put(tx, strings.Repeat("b", 64), node))
		text := constitution.Join(append(constitution.Files(), constitution.Virtual(),
			constitution.Roles()))
		fixture.Check(t, tables.ConstitutionText.Put(tx, text))
	})
	w.acceptActions(actionJSON("set_ca_cert_bundle", map[string]any{
		"name": "bundle", "cert_bundle": w.cert,
	}),
		actionJSON("set_jwt_issuer", map[string]any{"issuer": "https://issuer.example.com"}))
	return w
}

// proposeAndVoteAll makes a proposal, and all members vote for it who can.
func (w *world) proposeAndVoteAll(text string) error {
	w.clock++
	var p *governance.Proposal
	var err error
	for _, name := range []string{"alice", "bob", "carol"} {
		switch {
		case err != nil || p != nil && p.Info.State != tables.Open || !w.isActive(name):
			continue
		case p == nil:
			p, err = w.propose(name, w.clock, text)
		}
		if err == nil && p.Info.State == tables.Open {
			p, err = w.vote(name, p.ID, yes)
		}
	}
	if err == nil && (p == nil || p.Info.State != tables.Accepted) {
		err = errUndecided
	}
	return err
}

var errUndecided = errors.New("everybody voted for it, and it is not accepted")

func (w *world) isActive(name string) bool {
	tx := w.store.Begin()
	defer tx.Release()
	info, _, err := tables.Members.Get(tx, w.id(name))
	return err == nil && info.Status == tables.MemberActive
}

// rollBack returns the service to an earlier state.
func (w *world) rollBack(to int) {
	if len(w.ledger) > to {
		w.store.Rollback(ledger.Seqno(to))
		w.chain.Rollback(ledger.Seqno(to))
		w.ledger, w.view = w.ledger[:to], w.view+1
	}
}

const nothing = `{"actions":[{"name":"set_user_data","args":{"user_id":"0000000000000000000000000000000000000000000000000000000000000000"}}]}`

// Whatever value an action has as an argument, members who vote for it can still decide afterwards.
// If they vote for another constitution, the trial predicts whether they can.
func FuzzLockout(f *testing.F) {
	w := manyFaced(f)
	all := arguments(f, w)
	for i := range all {
		f.Add(uint16(i), typed[i%len(typed)])
	}
	start := len(w.ledger)
	f.Fuzz(func(t *testing.T, which uint16, value string) {
		w.t = t
		w.tryArgument(t, all[int(which)%len(all)], value)
		w.rollBack(start)
	})
}

func (w *world) tryArgument(t *testing.T, a argument, value string) {
	t.Helper()
	var odd any = json.RawMessage(value)
	if !json.Valid([]byte(value)) {
		odd = value
	}
	text, err := json.Marshal(map[string]any{"actions": []any{map[string]any{
		"name": a.action, "args": replaceAtPath(a.args, a.path, odd),
	}}})
	if err != nil {
		return
	}
	switch err := w.proposeAndVoteAll(string(text)); {
	case errors.Is(err, errUndecided):
		t.Fatalf("%s: %v", text, err)
	case err != nil:
		return // refused, and nothing of it remains
	}
	refusal := w.trial(t)
	if err := w.proposeAndVoteAll(nothing); err != nil &&
		(a.action != "set_constitution" || refusal == "") {
		t.Fatalf("after %s nothing can be decided: %v", text, err)
	}
	if refusal != "" && a.action != "set_constitution" {
		t.Fatalf("after %s the trial says %s", text, refusal)
	}
}

func (w *world) trial(t *testing.T) string {
	t.Helper()
	tx := w.store.Begin()
	defer tx.Release()
	r := governance.DryRun{Engine: w.engine, Tx: tx, Flags: &flags{},
		Wrap: unwrapped}
	return fixture.Must(r.TryHarmlessProposal(context.Background()))(t)
}

func unwrapped(a api.NodeActions) api.NodeActions { return a }
