package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/tests/fixture"
	"concordat/tests/fixture/memory"
)

// arity has the arguments of every function that governance sees: fewest and most. The first two
// groups are there for every script, the last only for apply (docs/spec/javascript.md).
var arity = map[string][2]int{
	"ccf.strToBuf": {1, 1}, "ccf.bufToStr": {1, 1}, "ccf.jsonCompatibleToBuf": {1, 1}, "ccf.bufToJsonCompatible": {1, 1},
	"ccf.pemToId": {1, 1}, "ccf.tcbHexToPolicy": {2, 2}, "ccf.enableUntrustedDateTime": {1, 1}, "ccf.enableMetricsLogging": {1, 1},
	"ccf.gov.validateConstitution": {1, 1}, "snp_attestation.verifySnpAttestation": {2, 4},

	"ccf.crypto.sign": {3, 3}, "ccf.crypto.verifySignature": {4, 4}, "ccf.crypto.digest": {2, 2},
	"ccf.crypto.pubPemToJwk": {1, 2}, "ccf.crypto.pemToJwk": {1, 2}, "ccf.crypto.pubRsaPemToJwk": {1, 2}, "ccf.crypto.rsaPemToJwk": {1, 2},
	"ccf.crypto.pubEddsaPemToJwk": {1, 2}, "ccf.crypto.eddsaPemToJwk": {1, 2}, "ccf.crypto.pubJwkToPem": {1, 1}, "ccf.crypto.jwkToPem": {1, 1},
	"ccf.crypto.pubRsaJwkToPem": {1, 1}, "ccf.crypto.rsaJwkToPem": {1, 1}, "ccf.crypto.pubEddsaJwkToPem": {1, 1}, "ccf.crypto.eddsaJwkToPem": {1, 1},
	"ccf.crypto.generateAesKey": {1, 1}, "ccf.crypto.generateRsaKeyPair": {1, 2}, "ccf.crypto.generateEcdsaKeyPair": {1, 1},
	"ccf.crypto.generateEddsaKeyPair": {1, 1}, "ccf.crypto.wrapKey": {3, 3}, "ccf.crypto.unwrapKey": {3, 3},
	"ccf.crypto.isValidX509CertBundle": {1, 1}, "ccf.crypto.isValidX509CertChain": {2, 2},
	"ccf.crypto.isValidX509RootCACert": {1, 1},
}

var applyArity = map[string][2]int{
	"ccf.node.triggerLedgerRekey": {0, 0}, "ccf.node.transitionServiceToOpen": {2, 2}, "ccf.node.triggerRecoverySharesRefresh": {0, 0},
	"ccf.node.triggerLedgerChunk": {0, 0}, "ccf.node.triggerSnapshot": {0, 0},
	"ccf.network.getLatestLedgerSecretSeqno": {0, 0}, "ccf.network.generateEndorsedCertificate": {3, 3}, "ccf.network.generateNetworkCertificate": {2, 2},
	"ccf.refreshAppBytecodeCache": {0, 0}, "ccf.setJwtPublicSigningKeys": {3, 3}, "ccf.removeJwtPublicSigningKeys": {1, 1},
}

// countingNode is a node that must not be called.
type countingNode struct {
	*transcriptState
	asked int
}

func (n *countingNode) TriggerLedgerRekey() error { n.asked++; return nil }

func evalGovernance(t *testing.T, a api.Access, node api.NodeActions, expression string) string {
	t.Helper()
	tx := api.EmptyTx(t)
	scripts := api.NewScripts()
	defer scripts.Close()
	s := api.Script{
		Name: "s.js", Source: "export function f() { return " + expression + "}", Export: "f",
	}
	v := fixture.Must(scripts.Run(context.Background(), s, nil,
		&api.Host{Tx: tx, Access: a, Node: node}, api.Limits{}))(t, expression)
	return v.Text
}

// functionsOf lists the functions below some objects by path, without the console.
const functionsOf = `(() => {
  const out = [];
  const walk = (path, o) => { for (const n of Object.getOwnPropertyNames(o)) {
    if (typeof o[n] === "function") { out.push(path + n) } else if (n !== "kv") { walk(path + n + ".", o[n]) } } };
  walk("ccf.", ccf); walk("snp_attestation.", snp_attestation);
  return out.sort().join() })()`

func expectedArity(a api.Access) map[string][2]int {
	all := maps.Clone(arity)
	if a == api.GovRW {
		maps.Copy(all, applyArity)
	}
	return all
}

// TestGovernanceGlobalsByAccess: each kind of script sees its functions, and no others.
func TestGovernanceGlobalsByAccess(t *testing.T) {
	const absent = "consensus,historical,historicalState,rpc,host"
	for _, a := range []api.Access{api.GovRO, api.GovRW} {
		want := strings.Join(slices.Sorted(maps.Keys(expectedArity(a))), ",")
		fixture.Equal(t, evalGovernance(t, a, &countingNode{}, functionsOf), want, accessNames[a],
			"sees")
		for _, name := range strings.Split(absent, ",") {
			fixture.Equal(t, evalGovernance(t, a, &countingNode{}, "typeof ccf."+name),
				"undefined", accessNames[a], "ccf.", name)
		}
		fixture.Equal(t, evalGovernance(t, a, &countingNode{},
			`["std","os","require","process","print","setTimeout","queueMicrotask","scriptArgs","WeakRef","load","gc","fetch","actions","concordat"].filter((n) => n in globalThis).join()`), "", accessNames[a], "globals")
		fixture.Equal(t, evalGovernance(t, a, &countingNode{},
			`Object.getOwnPropertyNames(console).join() + typeof console.debug`),
			"log,info,warn,errorundefined", accessNames[a], "console")
	}
	fixture.Equal(t, evalGovernance(t, api.GovRO, nil,
		"[typeof ccf.node, typeof ccf.network, typeof ccf.refreshAppBytecodeCache, typeof ccf.setJwtPublicSigningKeys].join()"), "undefined,undefined,undefined,undefined", "validate, resolve and ballots see")
}

// Every function checks the number of its arguments before anything else.
func TestArgumentCounts(t *testing.T) {
	for path, n := range expectedArity(api.GovRW) {
		node := &countingNode{}
		for given := range n[1] + 3 {
			call := fmt.Sprintf(`(() => { try { %s(...new Array(%d).fill(undefined)); return "" } catch (e) { return String(e) } })()`, path, given)
			if given >= n[0] && given <= n[1] {
				if _, asks := applyArity[path]; asks || path == "ccf.tcbHexToPolicy" {
					// this one calls the node, whose refusal ends the script; another test covers
					// it
					continue
				}
			}
			want := fmt.Sprintf("TypeError: Passed %d arguments, but expected %d", given, n[0])
			if n == [2]int{1, 2} {
				want = fmt.Sprintf("TypeError: Passed %d arguments, but expected 1 or 2", given)
			} else if n[0] != n[1] {
				want = fmt.Sprintf("TypeError: Passed %d arguments, but expected between %d and %d",
					given, n[0], n[1])
			}
			got := evalGovernance(t, api.GovRW, node, call)
			if counted := got == want; counted != (given < n[0] || given > n[1]) {
				t.Errorf("%s with %d: %q", path, given, got)
			}
		}
		fixture.Equal(t, node.asked, 0, path, "the node was asked")
	}
}

// failingNode is a node whose functions all fail.
type failingNode struct{ *transcriptState }

var errTooMuch = errors.New("too much")

func (failingNode) TriggerLedgerRekey() error                         { return errTooMuch }
func (failingNode) TriggerRecoverySharesRefresh() error               { return errTooMuch }
func (failingNode) TriggerLedgerChunk() error                         { return errTooMuch }
func (failingNode) TriggerSnapshot() error                            { return errTooMuch }
func (failingNode) TransitionServiceToOpen(_, _ []byte) error         { return errTooMuch }
func (failingNode) LatestLedgerSecretSeqno() (uint64, error)          { return 0, errTooMuch }
func (failingNode) RemoveJWTPublicSigningKeys(string) error           { return errTooMuch }
func (failingNode) NetworkCertificate(string, uint64) (string, error) { return "", errTooMuch }
func (failingNode) SetJWTPublicSigningKeys(string, []byte, []byte) error {
	return errTooMuch
}

func (failingNode) EndorsedCertificate(string, string, uint64) (string, error) {
	return "", errTooMuch
}

// The exceptions that scripts see when the node fails, and when an argument has the wrong type.
func TestNodeRefusals(t *testing.T) {
	for call, want := range map[string]string{
		"ccf.node.triggerLedgerRekey()":                                        "InternalError: Failed to trigger ledger rekey: too much",
		"ccf.node.triggerRecoverySharesRefresh()":                              "InternalError: Failed to trigger recovery shares refresh: too much",
		"ccf.node.triggerLedgerChunk()":                                        "InternalError: Failed to trigger ledger chunk: too much",
		"ccf.node.triggerSnapshot()":                                           "InternalError: Failed to trigger snapshot: too much",
		`ccf.node.transitionServiceToOpen(undefined, ccf.strToBuf("x"))`:       "InternalError: Unable to open service: too much",
		`ccf.node.transitionServiceToOpen(null, ccf.strToBuf("x"))`:            "TypeError: Previous service identity argument is not an array buffer",
		`ccf.node.transitionServiceToOpen(undefined, "x")`:                     "TypeError: Next service identity argument is not an array buffer",
		"ccf.network.getLatestLedgerSecretSeqno()":                             "InternalError: Failed to get latest ledger secret seqno: too much",
		`ccf.network.generateEndorsedCertificate("csr", "now", 1)`:             "InternalError: Failed to create endorsed cert: too much",
		`ccf.network.generateNetworkCertificate("now", 1)`:                     "InternalError: Unable to generate network certificate: too much",
		`ccf.network.generateNetworkCertificate("now", -1)`:                    "RangeError: Invalid validity period: cannot be negative",
		`ccf.network.generateNetworkCertificate("now", 1n)`:                    "TypeError: cannot convert bigint to number",
		`ccf.network.generateNetworkCertificate(Symbol(), 1)`:                  "TypeError: cannot convert symbol to string",
		`ccf.setJwtPublicSigningKeys("i", {}, {})`:                             "InternalError: set_jwt_public_signing_keys() failed",
		`ccf.setJwtPublicSigningKeys("i", {}, { get x() { throw 5 } })`:        "5",
		`ccf.removeJwtPublicSigningKeys("i")`:                                  "InternalError: too much",
		`ccf.removeJwtPublicSigningKeys({ toString() { throw new Error() } })`: "Error",
	} {
		got := evalGovernance(t, api.GovRW, failingNode{&transcriptState{t: t}},
			"(() => { try { "+call+"; return '' } catch (e) { return String(e) } })()")
		fixture.Equal(t, got, want, call)
	}
}

// A script's changes are gone in the next call, with the same source or another.
func TestScriptStateIsReset(t *testing.T) {
	store := memory.Store(t)
	scripts := api.NewTestScripts(t)
	const source = `let n = 0; const seen = []; globalThis.loaded = (globalThis.loaded ?? 0) + 1;
const trace = () => JSON.stringify([n, seen.length, loaded, typeof stray, ({}).x, Array.prototype.push.name, typeof ccf.mark, ccf.kv["public:ccf.gov.t"].mark, Object.isFrozen(ccf), typeof JSON.parse, Math.random.mark]);
export function f(a) { const was = trace(); n++; seen.push(1); globalThis.stray = 1; Object.prototype.x = 1; Array.prototype.push = null; ccf.mark = 1;
  Math.random.mark = 1; JSON.parse = undefined; try { Object.freeze(ccf) } catch {} if (a === "throw") { throw new Error(was) } if (a === "loop") { const big = []; for (;;) big[big.length] = new ArrayBuffer(1 << 20) } return was }
export const g = f;`
	const pristine = `[0,0,1,"undefined",null,"push","undefined",null,false,"function",null]`
	run := func(export, arg string, a api.Access) string {
		tx := store.Begin()
		defer tx.Release()
		v, err := scripts.Run(context.Background(),
			api.Script{Name: "s.js", Source: source, Export: export}, []any{arg},
			&api.Host{Tx: tx, Access: a, Node: &countingNode{}}, api.Limits{})
		if err != nil {
			return err.Error()
		}
		return v.Text
	}
	for range 3 {
		for _, a := range []api.Access{api.GovRO, api.GovRW} {
			for _, export := range []string{"f", "g"} {
				fixture.Equal(t, run(export, "", a), pristine, export)
				fixture.Equal(t, run(export, "throw", a), "Error: "+pristine, export, "throwing")
			}
		}
	}
	fixture.Contains(t, run("f", "loop", api.GovRO), "out of memory")
	fixture.Equal(t, run("f", "", api.GovRO), pristine, "after memory ran out")
}

// Four functions, three levels, one tag.
func TestConsoleLevels(t *testing.T) {
	tx := api.EmptyTx(t)
	var lines []string
	h := &api.Host{Tx: tx, Access: api.GovRO, Log: func(level slog.Level, tag, msg string) {
		lines = append(lines, fmt.Sprintf("%d %s %s", level, tag, msg))
	}}
	s := api.Script{
		Name: "s.js", Export: "f",
		Source: `console.log("loading"); export const f = () => { console.info("a", 1, null); console.warn({b: [2]}); console.error(new Error("c").message) }`,
	}
	fixture.Must(api.NewScripts().Run(context.Background(), s, nil, h, api.Limits{}))(t)
	want := []string{"0 gov loading", "0 gov a 1 null", `8 gov {"b":[2]}`, "12 gov c"}
	if !slices.Equal(lines, want) {
		got, _ := json.Marshal(lines)
		t.Errorf("%s", got)
	}
}

// TestConsoleOutputIsBounded: in long lines of repeated texts, which cost the script nothing, and
// in many lines. An exception of a call is short, too.
func TestConsoleOutputIsBounded(t *testing.T) {
	scripts := api.NewTestScripts(t)
	store := memory.Store(t)
	for name, body := range map[string]string{
		"a long line": "console.log(...Array(100).fill(s))",
		"many lines":  "for (let i = 0; i < 100; i++) console.log(s)",
		"an error":    "throw new Error(s)",
		"a text":      "throw s",
	} {
		tx := store.Begin()
		printed, last := 0, ""
		h := &api.Host{Tx: tx, Access: api.GovRO, Log: func(_ slog.Level, _, msg string) {
			printed, last = printed+len(msg), msg
		}}
		s := api.Script{
			Name: "s.js", Export: "f",
			Source: "export const f = () => { const s = 'x'.repeat(1e5); " + body + " }",
		}
		_, err := scripts.Run(context.Background(), s, nil, h, api.Limits{})
		tx.Release()
		if throws := strings.HasPrefix(body, "throw"); throws != (err != nil) ||
			throws && len(err.Error()) > 20_000 {
			t.Errorf("%s: %.100v", name, err)
		} else if !throws && !strings.Contains(last,
			"is left out: it is over the limit of 1048576 bytes") {
			t.Errorf("%s: the last line is %.100q", name, last)
		}
		if printed > 2<<20 {
			t.Errorf("%s: %d bytes are printed", name, printed)
		}
	}
}
