package constitution_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/cockroachdb/datadriven"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
)

// TestActions is the catalogue: testdata/actions has one file per action. In the input, $NAME is a
// certificate or key as a JSON string and @NAME an id. Commands:
//
//	act [status=STATUS] [without=TABLE]   what an action does with these arguments: it
//	                                      is refused, it throws, or these are the rows it
//	                                      writes, and what doing it again changes
//	faults                                what is said when each argument is left out or
//	                                      replaced by a value of every other kind
//
// If the recorded service is at hand, its own constitution must give the same results. Upgrade adds
// to it what it lacks.
func TestActions(t *testing.T) {
	scripts := newScripts(t)
	ours := withRoles()
	theirs := recordedConstitution(t)
	covered := map[string]bool{}
	datadriven.Walk(t, "testdata/actions", func(t *testing.T, path string) {
		name := filepath.Base(path)
		covered[name] = true
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			c := newConsortium(t, scripts)
			got := c.play(d, ours, name)
			if theirs != "" && !d.HasArg("ours") && name != "set_role_definition" {
				fixture.Equal(t, newConsortium(t, scripts).play(d, theirs, name),
					rawQuery.ReplaceAllString(got, ""), d.Pos, "a recorded CCF says otherwise")
			}
			return got
		})
	})
	c := newConsortium(t, scripts)
	for _, name := range catalogue(t, scripts, c.store, ours) {
		if !covered[name] {
			t.Errorf("testdata/actions has no file for %s", name)
		}
	}
}

// recordedConstitution returns the constitution of the newest recorded service, or "".
func recordedConstitution(t *testing.T) string {
	t.Helper()
	if len(fixture.Optional(t, "ccf-services/solo_js")) == 0 {
		return ""
	}
	_, text := recorded(t, "solo_js")
	return fixture.Must(constitutions.Upgrade(text, false))(t).Text
}

// consortium is a state with rows in every table that an action reads.
type consortium struct {
	t       *testing.T
	store   *kv.Store
	scripts *api.Scripts
	certs   map[string]string
	ids     map[string]string
	seqno   ledger.Seqno
}

func newConsortium(t *testing.T, scripts *api.Scripts) *consortium {
	t.Helper()
	c := &consortium{
		t: t, store: kv.NewMemory(), scripts: scripts,
		certs: map[string]string{}, ids: map[string]string{},
	}
	t.Cleanup(func() { _ = c.store.Close() })
	c.addCertificates(t)
	c.commitWrites(c.fill)
	return c
}

// addCertificates gives every person a certificate and a name.
func (c *consortium) addCertificates(t testing.TB) {
	t.Helper()
	for _, name := range []string{
		"alice", "bob", "carol", "dave", "eve", "frank", "service", "root",
	} {
		c.certs[name] = string(fixture.File(t, "testdata/certs/"+name+".pem"))
		parsed := fixture.Must(keys.ParseCertPEM([]byte(c.certs[name])))(t)
		c.ids[name] = keys.CertID(parsed.Raw)
	}
	c.certs["rsakey"], c.certs["modulus"] = publicKey, modulus
	for i, name := range []string{
		"pending", "trusted", "retired", "bare", "self", "open", "accepted", "nobody",
	} {
		c.ids[name] = strings.Repeat(fmt.Sprintf("%x", 8+i), 64)
	}
}

// commitWrites commits what f writes.
func (c *consortium) commitWrites(f func(tx *kv.Tx)) {
	tx := c.store.Begin()
	defer tx.Release()
	f(tx)
	c.seqno++
	c.store.Apply(ledger.TxID{View: 2, Seqno: c.seqno}, tx.WriteSet())
}

// seatRows are added by the argument seats: alice has a node, and bob a vacant seat that moves.
var seatRows = [][3]string{
	{"nodes.replacement", "", `{"operators":["@alice","@bob"]}`},
	{"nodes.info", "@trusted", `{"status":"Trusted","operator":"@alice","rpc_interfaces":{"i":{"bind_address":"A:1"}},"node_to_node_interface":{"bind_address":"a:2"}}`},
	{"nodes.vacant_seats", "@retired", `{"node":{"status":"Trusted","operator":"@bob","rpc_interfaces":{"i":{"bind_address":"b:1"}}}}`},
	{"nodes.moves", "@bob", `{"from":"b:1","address":"c:1","peer_address":"c:2"}`},
}

// rows are the initial state: table, key ("" for tables with one row), value. $ and @ are as in the
// transcripts.
var rows = [][3]string{
	{"service.info", "", `{"cert":$service,"status":"Open"}`},
	{"service.config", "", `{"maximum_node_certificate_validity_days":100,"recovery_threshold":1}`},
	{"members.info", "@alice", `{"member_data":"a","status":"Active"}`},
	{"members.info", "@bob", `{"status":"Active"}`},
	{"members.info", "@carol", `{"status":"Active"}`},
	{"members.info", "@dave", `{"status":"Accepted"}`},
	{"members.encryption_public_keys", "@alice", `KEY`},
	{"members.encryption_public_keys", "@bob", `KEY`},
	{"members.encryption_public_keys", "@dave", `KEY`},
	{"members.acks", "@alice", `{"state_digest":""}`},
	{"users.certs", "@eve", "PEM"},
	{"users.info", "@eve", `{"user_data":1}`},
	{"nodes.info", "@pending", `{"certificate_signing_request":"CSR","status":"Pending"}`},
	{"nodes.info", "@trusted", `{"certificate_signing_request":"CSR2","status":"Trusted"}`},
	{"nodes.info", "@retired", `{"certificate_signing_request":"CSR3","status":"Retired"}`},
	{"nodes.info", "@bare", `{"status":"Pending"}`},
	{"nodes.vacant_seats", "@retired", `{"operator":"o"}`},
	{"nodes.vacant_seats", "@eve", `{"operator":"@eve"}`},
	{"proposals_info", "@self", `{"ballots":{},"proposer_id":"p","state":"Accepted"}`},
	{"proposals_info", "@open", `{"ballots":{"x":"y"},"proposer_id":"p","state":"Open"}`},
	{"proposals_info", "@accepted", `{"ballots":{},"proposer_id":"p","state":"Accepted"}`},
	{"tls.ca_cert_bundles", "bundle", `"PEM"`},
	{"jwt.issuers", "https://issuer.example.com", `{"issuer":"https://issuer.example.com"}`},
	{"nodes.code_ids", "c0", `"AllowedToJoin"`},
	{"nodes.virtual.measurements", "m0", `"AllowedToJoin"`},
	{"nodes.virtual.host_data", "h0", string(tables.Z8)},
	{"nodes.snp.measurements", "m0", `"AllowedToJoin"`},
	{"nodes.snp.host_data", "h0", `"policy"`},
	{"nodes.snp.uvm_endorsements", "did:two", `{"b":{"svn":"1"},"a":{"svn":"2"}}`},
	{"nodes.snp.uvm_endorsements", "did:one", `{"a":{"svn":"1"}}`},
	{"nodes.snp.tcb_versions", "00a00f11", `{"tee":1}`},
	{"nodes.intel.tcb_statuses", "OutOfDate", `{"advisories":[]}`},
	{"concordat.models", "two", `{"versions":[{"digest":"@pending"},{"digest":"@trusted"}]}`},
	{"modules", "/old.js", "x"},
	{"endpoints", "GET /old", "{}"},
	{"modules_quickjs_bytecode", "/old.js", "code"},
	{"modules_quickjs_version", "", "version"},
	{"interpreter.flush", "", "true"},
	{"js_runtime_options", "", `{"max_heap_bytes":1}`},
}

func (c *consortium) fill(tx *kv.Tx) {
	for _, r := range rows {
		key := c.expand(r[1])
		if key == "" {
			key = string(tables.Z8)
		}
		tx.Map("public:ccf.gov."+r[0]).Put([]byte(key), []byte(c.expand(r[2])))
	}
	tx.Map(tables.SignaturesTable).Put(tables.Z8, []byte(`{"root":"ROOT"}`))
	tx.Map("public:programmability.roles.reader").Put([]byte(`"old"`), tables.Z8)
}

func (c *consortium) expand(s string) string {
	for _, name := range slices.Sorted(maps.Keys(c.certs)) {
		s = strings.ReplaceAll(s, "$"+name, quote(c.certs[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(c.ids)) {
		s = strings.ReplaceAll(s, "@"+name, c.ids[name])
	}
	return s
}

// replaceIDsWithNames puts the names back in place of certificates and ids.
func (c *consortium) replaceIDsWithNames(s string) string {
	for _, name := range slices.Sorted(maps.Keys(c.certs)) {
		quoted := quote(c.certs[name])
		s = strings.ReplaceAll(strings.ReplaceAll(s, quoted, "$"+name), c.certs[name], "$"+name)
	}
	for _, name := range slices.Sorted(maps.Keys(c.ids)) {
		s = strings.ReplaceAll(s, c.ids[name], "@"+name)
	}
	s = strings.ReplaceAll(plain(s), string(tables.Z8), "*")
	return strings.Map(func(r rune) rune {
		if r == unicode.ReplacementChar || !unicode.IsPrint(r) && r != '\n' {
			return '?'
		}
		return r
	}, s)
}

func (c *consortium) play(d *datadriven.TestData, text, name string) string {
	c.commitWrites(func(tx *kv.Tx) {
		for _, a := range d.CmdArgs {
			switch a.Key {
			case "status":
				tables.Bytes{Name: tables.ServiceInfoTable}.Put(tx, string(tables.Z8),
					[]byte(c.expand(`{"cert":$service,"status":"`+a.Vals[0]+`"}`)))
			case "without":
				tx.Map("public:ccf.gov." + a.Vals[0]).Clear()
			case "seats":
				for _, r := range seatRows {
					key := cmp.Or(c.expand(r[1]), string(tables.Z8))
					tables.Bytes{Name: "public:ccf.gov." + r[0]}.Put(tx, key, []byte(c.expand(r[2])))
				}
			case "config":
				tables.Bytes{Name: "public:ccf.gov.service.config"}.Put(tx,
					string(tables.Z8), []byte(a.Vals[0]))
			}
		}
	})
	input := strings.TrimSpace(d.Input)
	if d.Cmd == "faults" {
		return c.tryInvalidArguments(text, name, input)
	}
	step := singleActionProposal(name, c.expand(input))
	if input == "" {
		step = `{"actions":[{"name":"` + name + `"}]}`
	}
	return c.act(text, name, step)
}

// verdict returns the faults that validate finds, without the text that is always the same.
func (c *consortium) verdict(text, name, step string) string {
	v := fixture.Must(read(c.scripts, c.store, text, "validate", step))(c.t)
	if v.Fields["valid"].Truthy {
		return ""
	}
	return c.replaceIDsWithNames(strings.TrimPrefix(v.Fields["description"].Text,
		name+" at position 0 failed validation: "))
}

func (c *consortium) act(text, name, step string) string {
	if no := c.verdict(text, name, step); no != "" {
		return "refused: " + no + "\n"
	}
	first := c.carryOut(text, step)
	if strings.HasPrefix(first, "throws") {
		return first
	}
	if again := c.carryOut(text, step); again != first {
		return first + "again:\n" + again
	}
	return first
}

// carryOut commits what apply writes, and shows it.
func (c *consortium) carryOut(text, step string) string {
	tx := c.store.Begin()
	defer tx.Release()
	did := &nodeCallRecorder{}
	_, err := run(c.scripts, &api.Host{Tx: tx, Access: api.GovRW, Node: did}, text, "apply", step,
		c.ids["self"])
	if err != nil {
		return "throws: " + c.replaceIDsWithNames(err.Error()) + "\n"
	}
	out := ""
	for _, call := range did.log {
		out += "node: " + c.replaceIDsWithNames(call) + "\n"
	}
	out += c.formatWrites(tx.WriteSet())
	c.seqno++
	c.store.Apply(ledger.TxID{View: 2, Seqno: c.seqno}, tx.WriteSet())
	if out == "" {
		return "nothing\n"
	}
	return out
}

func (c *consortium) formatWrites(ws ledger.WriteSet) string {
	var out strings.Builder
	for _, m := range ws {
		name := strings.TrimPrefix(m.Name, "public:ccf.gov.")
		for _, w := range m.Writes {
			value := c.replaceIDsWithNames(string(w.Value))
			if strings.HasPrefix(name, "modules_quickjs") {
				value = "…" // the engine's own
			}
			fmt.Fprintf(&out, "%s %s = %s\n", name, c.replaceIDsWithNames(string(w.Key)), value)
		}
		for _, key := range m.Removes {
			fmt.Fprintf(&out, "%s %s removed\n", name, c.replaceIDsWithNames(string(key)))
		}
	}
	return out.String()
}

// kinds has one value of every kind.
var kinds = []string{"", "null", "true", "7", "1.5", `""`, `"text"`, "[]", "{}"}

// tryInvalidArguments replaces the arguments one at a time.
func (c *consortium) tryInvalidArguments(text, name, input string) string {
	var example map[string]json.RawMessage
	fixture.Check(c.t, json.Unmarshal([]byte(c.expand(input)), &example))
	var out strings.Builder
	for _, key := range slices.Sorted(maps.Keys(example)) {
		for _, v := range kinds {
			broken := maps.Clone(example)
			broken[key] = json.RawMessage(v)
			if v == "" {
				delete(broken, key)
				v = "absent"
			}
			args := fixture.Must(json.Marshal(broken))(c.t)
			no := c.verdict(text, name, singleActionProposal(name, string(args)))
			if no == "" {
				no = "valid"
			}
			fmt.Fprintf(&out, "%s %s: %s\n", key, v, no)
		}
	}
	for _, args := range []string{"null", "5", `"text"`, "[]", "{}"} {
		if no := c.verdict(text, name,
			singleActionProposal(name, args)); no != "" {
			fmt.Fprintf(&out, "args %s: %s\n", args, no)
		}
	}
	return out.String()
}
