package constitution_test

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

// recordedProposals returns the texts of the proposals of all recorded ledgers.
func recordedProposals(f *testing.F) []string {
	f.Helper()
	var out []string
	for _, path := range fixture.Optional(f, "ccf-services/*/ledger") {
		replay(f, path, func(_ *kv.Store, e *ledger.Entry) {
			out = slices.AppendSeq(out, maps.Values(written(e, tables.ProposalsTable)))
		})
	}
	return out
}

// maxSeed is the size of the largest seed text. A larger one takes long to reduce.
const maxSeed = 4 << 10

// fuzzFixture runs our complete constitution on proposals, over the state of the catalogue.
type fuzzFixture struct {
	scripts *api.Scripts
	store   *kv.Store
	text    string
}

func newFuzzFixture(f *testing.F) *fuzzFixture {
	f.Helper()
	b := &fuzzFixture{
		scripts: api.NewScripts(), store: kv.NewMemory(), text: withRoles(),
	}
	f.Cleanup(b.scripts.Close)
	f.Cleanup(func() { _ = b.store.Close() })
	c := &consortium{store: b.store, certs: map[string]string{}, ids: map[string]string{}}
	c.addCertificates(f)
	c.commitWrites(c.fill)
	return b
}

// try validates a proposal and, if it is valid, carries it out. check gets the transaction, and
// nothing is kept.
func (b *fuzzFixture) try(t *testing.T, proposal string, check func(tx *kv.Tx)) {
	tx := b.store.Begin()
	defer tx.Release()
	run := func(export string, h *api.Host, args ...any) (api.Value, bool) {
		v, err := run(b.scripts, h, b.text, export, args...)
		var e *api.ScriptError
		switch {
		case err != nil && !errors.As(err, &e), e != nil && e.Load:
			t.Fatalf("%s: %v", export, err)
		case e != nil && e.Host && !strings.Contains(e.Reason, "CPUID"):
			t.Fatalf("%s: %v", export, err)
		}
		return v, err == nil
	}
	v, ok := run("validate", &api.Host{Tx: tx, Access: api.GovRO}, proposal)
	if ok && v.Kind != "object" {
		t.Fatalf("validate returned %+v", v)
	}
	if tx.Wrote() {
		t.Fatal("validate wrote")
	}
	if !ok || !v.Fields["valid"].Truthy {
		return
	}
	if _, ok = run("apply", &api.Host{Tx: tx, Access: api.GovRW, Node: &nodeCallRecorder{}},
		proposal,
		strings.Repeat("5", 64)); !ok {
		return
	}
	for _, m := range tx.WriteSet() {
		if !strings.HasPrefix(m.Name, "public:ccf.gov.") &&
			!strings.HasPrefix(m.Name, "public:programmability.roles.") {
			t.Fatalf("wrote %s", m.Name)
		}
	}
	check(tx)
}

// Any text can be validated, and if valid carried out, without a fault. Only tables of governance
// change.
func FuzzProposal(f *testing.F) {
	for _, text := range recordedProposals(f) {
		if len(text) < maxSeed {
			f.Add(text)
		}
	}
	files, _ := filepath.Glob("testdata/actions/*")
	for _, path := range files {
		text := fixture.Must(os.ReadFile(path))(f)
		for _, line := range strings.Split(string(text), "\n") {
			if strings.HasPrefix(line, "{") && !strings.Contains(line, "$") {
				f.Add(singleActionProposal(filepath.Base(path), line))
			}
		}
	}
	b := newFuzzFixture(f)
	f.Fuzz(func(t *testing.T, text string) {
		b.try(t, text, func(*kv.Tx) {
			if utf8.ValidString(text) && !strings.Contains(text, "\x00") &&
				!json.Valid([]byte(text)) {
				t.Fatalf("%q is valid and no JSON", text)
			}
		})
	})
}

// abridged returns the bundle of a recorded application, without the text of its modules and with
// few of its endpoints, as a seed.
func abridged(proposal string) (string, bool) {
	var p struct {
		Actions []struct {
			Name string
			Args struct {
				Bundle struct {
					Modules  []map[string]string                  `json:"modules"`
					Metadata map[string]map[string]map[string]any `json:"metadata"`
				}
			}
		}
	}
	if json.Unmarshal([]byte(proposal), &p) != nil || len(p.Actions) == 0 ||
		p.Actions[0].Name != "set_js_app" {
		return "", false
	}
	bundle := p.Actions[0].Args.Bundle
	for _, m := range bundle.Modules {
		m["module"] = "export const f = 1"
	}
	endpoints := bundle.Metadata["endpoints"]
	for k, url := range slices.Sorted(maps.Keys(endpoints)) {
		if k >= 3 {
			delete(endpoints, url)
		}
	}
	out, err := json.Marshal(bundle)
	return string(out), err == nil && len(out) < maxSeed
}

// An accepted application has endpoints whose modules exist, in rows that the service can read.
func FuzzBundle(f *testing.F) {
	for _, text := range recordedProposals(f) {
		if seed, ok := abridged(text); ok {
			f.Add(seed, true)
		}
	}
	f.Add(`{"modules":[{"name":"m.js","module":"export const f = () => 1"}],"metadata":{"endpoints":{"/a/{b}":{"get":{"js_module":"m.js","js_function":"f","forwarding_required":"never","authn_policies":[{"all_of":["jwt"]}],"mode":"readonly","openapi":{}}}}}}`, false)
	b := newFuzzFixture(f)
	f.Fuzz(func(t *testing.T, bundle string, uncached bool) {
		if !json.Valid([]byte(bundle)) {
			return
		}
		text := `{"actions":[{"name":"set_js_app","args":{"disable_bytecode_cache":` +
			strconv.FormatBool(uncached) + `,"bundle":` + bundle + `}}]}`
		b.try(t, text, func(tx *kv.Tx) {
			tables.Bytes{Name: "public:ccf.gov.endpoints"}.Each(tx,
				func(key string, row []byte) bool {
					doc, err := jsondoc.Parse(row)
					module, ok := doc.Get("js_module").Str()
					if err != nil || !ok || !tx.Map("public:ccf.gov.modules").Has([]byte(module)) {
						t.Fatalf("endpoint %q has module %q: %v in %s", key, module, err, row)
					}
					if verb, _, found := strings.Cut(key, " "); !found ||
						verb != strings.ToUpper(verb) {
						t.Fatalf("endpoint %q", key)
					}
					return true
				})
		})
	})
}

// FuzzCertificates: if an action accepts a text as a certificate, its row has the id of the first
// certificate in the text, and the code that reads the row later accepts it too.
func FuzzCertificates(f *testing.F) {
	for _, path := range slices.Concat(
		fixture.Find(f, "testdata/certs/*.pem"),
		fixture.Optional(f, "js-probes/keys/*.pem"),
		fixture.Optional(f, "ccf-services/*/common/*.pem"),
	) {
		f.Add(fixture.File(f, path), []byte("KEY"))
	}
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"),
		[]byte("-----BEGIN PUBLIC KEY-----\n-----END PUBLIC KEY-----\n"))
	b := newFuzzFixture(f)
	f.Fuzz(func(t *testing.T, cert, key []byte) {
		if !utf8.Valid(cert) || !utf8.Valid(key) {
			return
		}
		quoted, second := quote(string(cert)),
			quote(string(key))
		for _, action := range []string{
			`{"name":"set_user","args":{"cert":` + quoted + `}}`,
			`{"name":"set_member","args":{"cert":` + quoted + `,"encryption_pub_key":` +
				second + `}}`,
			`{"name":"set_ca_cert_bundle","args":{"name":"n","cert_bundle":` +
				quoted + `}}`,
			`{"name":"transition_service_to_open","args":{"next_service_identity":` +
				quoted + `,"previous_service_identity":` + second + `}}`,
		} {
			b.try(t, `{"actions":[`+action+`]}`, func(tx *kv.Tx) {
				checkIDs(t, tx, tables.UsersCerts)
				checkIDs(t, tx, tables.MembersCerts)
				_, _ = keys.ParseEncryptionPublicPEM(key)
			})
		}
	})
}

// checkIDs checks the ids of the certificates that the transaction wrote.
func checkIDs(t *testing.T, tx *kv.Tx, table string) {
	for _, m := range tx.WriteSet() {
		if m.Name != table {
			continue
		}
		for _, w := range m.Writes {
			block, _ := pem.Decode(w.Value)
			parsed, err := keys.ParseCertPEM(w.Value)
			if err == nil && keys.CertID(parsed.Raw) != string(w.Key) {
				t.Fatalf("%q is called %s", w.Value, w.Key)
			}
			if block != nil && bytes.HasPrefix(w.Value, []byte("-----BEGIN CERTIFICATE-----\n")) &&
				keys.CertID(block.Bytes) != string(w.Key) {
				t.Fatalf("%q is called %s", w.Value, w.Key)
			}
			if len(w.Key) != 64 || slices.ContainsFunc(w.Key, func(c byte) bool {
				return !strings.ContainsRune("0123456789abcdef", rune(c))
			}) {
				t.Fatalf("a certificate is called %q", w.Key)
			}
		}
	}
}
