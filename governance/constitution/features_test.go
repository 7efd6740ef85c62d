package constitution_test

import (
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/tests/fixture"
)

// addOn is a file that members add after CCF's actions. It calls the helpers by name, and has
// helpers of its own with names that our code also uses inside.
const addOn = `
const ALLOWED = 1; const gov = 2; let keyOf = 3; function get() {} function put() {} function drop() {} function has() {}
function required() {} function define() {} const absent = () => {}; function checkHexBytes() {} function endorse() {} class Rules {}
actions.set("set_limits", new Action(
  function (args) {
    checkType(args.limits, "object", "limits");
    checkType(args.limits.names, "array?", "limits.names");
    checkArrayLength(args.limits.names, 1, 2, "limits.names");
    checkBounds(args.limits.size, 1, 5, "limits.size");
    checkEnum(args.limits.kind, ["a", "b"], "limits.kind");
    checkEntityId(args.limits.owner, "limits.owner");
    checkX509CertBundle(args.limits.cert, "limits.cert");
    checkJwks({ keys: [{ kid: "k", kty: "EC", x: "a", y: "b", crv: "P-256" }] }, "jwks");
    checkNone(args.limits.nothing);
    const { scheme, authority, path, query, fragment } = parseUrl("https://h:1/p?q#f");
    if ([scheme, authority, path, query, fragment].join() !== "https,h:1,/p,q,f") { throw new Error("url") }
    if (new Uint8Array(hexStrToBuf("00fF"))[1] !== 255) { throw new Error("hex") }
  },
  function (args, proposalId) {
    ccf.kv["public:ccf.gov.limits"].set(getSingletonKvKey(), ccf.jsonCompatibleToBuf({ ...args.limits, holders: getActiveRecoveryMembersCount() }));
    ccf.kv["public:limits"].set(getSingletonKvKey(), ccf.jsonCompatibleToBuf(args.limits.size));
    if (typeof invalidateOtherOpenProposals === "function") invalidateOtherOpenProposals(proposalId);
  },
));
// Some replace what is there, or wrap it.
const before = actions.get("remove_user");
actions.set("remove_user", new Action(before.validate, (args, id) => { if (args.user_id.startsWith("f")) { throw new Error("not this one") } before.apply(args, id) }));
actions.delete("set_user");
`

// A file of actions works after ours as it does after CCF's.
func TestAddOnFiles(t *testing.T) {
	scripts := newScripts(t)
	text := constitution.Join(append(constitution.Files(), constitution.Virtual(),
		constitution.Roles(), constitution.File{Text: addOn}))
	limits := `{"limits":{"names":["x"],"size":3,"kind":"a","owner":"@alice","cert":$alice}}`
	for _, x := range []struct{ name, args, want string }{
		{"set_limits", limits, "limits * = {\"names\":[\"x\"],\"size\":3,\"kind\":\"a\",\"owner\":\"@alice\",\"cert\":$alice,\"holders\":2}\nproposals_info @open = {\"ballots\":{\"x\":\"y\"},\"proposer_id\":\"p\",\"state\":\"Dropped\"}\npublic:limits * = 3\n"},
		{"set_limits", strings.Replace(limits, `["x"]`, `[1,2,3]`, 1), "refused: Error: limits.names must be an array of maximum 2 elements\n"},
		{"set_limits", strings.Replace(limits, `:3`, `:6`, 1), "refused: Error: limits.size must be lower than 5\n"},
		{"set_limits", strings.Replace(limits, `"a"`, `"c"`, 1), "refused: Error: limits.kind must be one of a,b\n"},
		{"remove_user", `{"user_id":"@nobody"}`, "throws: Error: not this one\n"},
		{"set_user", `{}`, "refused: set_user: no such action\n"},
		{"set_node_data", `{"node_id":"@trusted","node_data":1}`, "nodes.info @trusted = {\"certificate_signing_request\":\"CSR2\",\"status\":\"Trusted\",\"node_data\":1}\n"},
	} {
		c := newConsortium(t, scripts)
		got, _, _ := strings.Cut(c.act(text, x.name,
			singleActionProposal(x.name, c.expand(x.args))), "again:\n")
		fixture.Equal(t, got, x.want, x.name, x.args)
	}
}

// language has the language features that constitutions use, each as an expression that is true.
var language = []string{
	`(() => { class Set2 { #m; static #made = 0; constructor(m) { this.#m = m; Set2.#made++ } get size() { return this.#m.size } static made() { return Set2.#made } has(k) { return #m in this && this.#m.has(k) } } const s = new Set2(new Map([[1, 2]])); return s.has(1) && s.size === 1 && Set2.made() === 1 })()`,
	`class { static x; static { this.x = 5 } }.x === 5`,
	`(() => { let total = 0n; for (const w of [3n, 2n ** 64n]) total += w; return total * 3n / 2n === 27670116110564327428n && BigInt.asUintN(8, 257n) === 1n && 5n > 4 })()`,
	`"did:x509:0:sha256:ab::eku:1.3".match(/^did:(?<method>\w+):.*?(?<=sha256:)(?<fp>[\da-f]+)::/u).groups.fp === "ab"`,
	`[..."a1b22".matchAll(/\d+/g)].map((m) => m[0]).join() === "1,22" && /\p{Lu}/u.test("É") && "a-b-c".replaceAll("-", "_") === "a_b_c" && /^.$/su.test("\n")`,
	`((o) => o?.a?.[0]?.() ?? "none")({ a: null }) === "none" && ((o) => { o.x ??= 1; o.y ||= 2; o.x &&= 3; return o.x + o.y })({}) === 5`,
	`(() => { outer: for (const a of [1, 2]) { for (const b of [1, 2]) { if (b === 2) continue outer; if (a === 2) break outer } } return true })()`,
	`(() => { function* g() { const x = yield 1; yield* [x, 3] } const it = g(); it.next(); return it.next(2).value === 2 && [...it].join() === "3" })()`,
	`new Proxy({}, { get: (_, k) => k + "!", has: () => true }).vote === "vote!" && Reflect.ownKeys({ b: 1, a: 2, 1: 3 }).join() === "1,b,a"`,
	`(() => { const w = new WeakMap(), k = {}; w.set(k, 1); return w.get(k) === 1 && new Set([1, 1]).size === 1 && Symbol.for("x") === Symbol.for("x") })()`,
	`(() => { const v = new DataView(new ArrayBuffer(8)); v.setBigUint64(0, 1n); return new Uint8Array(v.buffer)[7] === 1 && new Float64Array([0.5])[0] === 0.5 && Array.from(new Uint8Array([1, 255])).map((b) => b.toString(16).padStart(2, "0")).join("") === "01ff" })()`,
	`[1, [2, [3]]].flat(Infinity).at(-1) === 3 && [1, 2].findLast((x) => x < 2) === 1 && Object.fromEntries([["a", 1]]).a === 1 && Object.hasOwn({ a: 1 }, "a") && [3, 1, 2].toSorted().join() === "1,2,3"`,
	`Number.isSafeInteger(2 ** 53 - 1) && !Number.isSafeInteger(2 ** 53) && Object.is(-0, -0) && !Object.is(0, -0) && Number("0x10") === 16 && (0.1 + 0.2).toFixed(2) === "0.30"`,
	`JSON.parse('{"a":1}', (k, v) => k === "a" ? v + 1 : v).a === 2 && JSON.stringify({ b: 1, a: undefined, c: [undefined] }, null, 1) === '{\n "b": 1,\n "c": [\n  null\n ]\n}'`,
	`"é".normalize("NFD").length === 2 && "😀".codePointAt(0) === 0x1f600 && [..."😀a"].length === 2 && String.raw` + "`a\\n${1}`" + ` === "a\\n1" && "x".localeCompare("y") < 0 && "abc".at(-1) === "c"`,
	`(({ a = 1, ...rest }, [b, , c = 3]) => a + b + c + Object.keys(rest).length)({ x: 1 }, [2]) === 7`,
	`(() => { try { throw new Error("m", { cause: "c" }) } catch ({ message, cause, stack }) { return message === "m" && cause === "c" && typeof stack === "string" } })()`,
	`(() => { try { undefinedFunction() } catch { return true } finally { } })() && typeof structuredClone === "undefined" && typeof Intl === "undefined" && typeof globalThis === "object"`,
	`((f) => f.length)((a, b, c = 1) => a) === 2 && new Function("a", "return a + 1")(1) === 2 && (0, eval)("1 + 1") === 2`,
	`new Date(Date.UTC(2026, 0, 1)).toISOString() === "2026-01-01T00:00:00.000Z" && Date.now() > 1.7e12 && isNaN(Date.parse("soon"))`,
	`(async () => 1)() instanceof Promise && (1_000_000 === 1e6) && 0b11 === 3 && 2 ** -1 === 0.5 && void 0 === undefined`,
	`ccf.crypto.isValidX509CertBundle("") && ccf.bufToStr(ccf.crypto.digest("SHA-256", ccf.strToBuf("policy"))).length > 0`,
	`(() => { const { publicKey, privateKey } = ccf.crypto.generateEcdsaKeyPair("secp256r1"), a = { name: "ECDSA", hash: "SHA-256" }, x = ccf.strToBuf("x"); return ccf.crypto.verifySignature(a, publicKey, ccf.crypto.sign(a, privateKey, x), x) && ccf.crypto.pubPemToJwk(publicKey).crv === "P-256" })()`,
	`(() => { const { kv } = ccf; const t = kv["public:ccf.gov.members.info"]; let n = 0; t.forEach(() => n++); return n === t.size && t.get(new ArrayBuffer(1)) === undefined && ccf.kv?.["public:ccf.gov.none"]?.size === 0 })()`,
}

// TestLanguage: these features work while the module loads and when it is called.
func TestLanguage(t *testing.T) {
	scripts := newScripts(t)
	c := newConsortium(t, scripts)
	for _, expression := range language {
		for place, source := range map[string]string{
			"called":  "export function f() { return (" + expression + ") }",
			"loading": "const answer = (" + expression + "); export const f = () => answer;",
		} {
			v, err := read(scripts, c.store, source, "f")
			if err != nil || v.Text != "true" {
				t.Errorf("%s, %s: %q, %v", expression, place, v.Text, err)
			}
		}
	}
}

// resolvers are ways to decide: ours, and others to use instead. The members of the catalogue are
// alice (member data "a"), bob and carol.
var resolvers = map[string]struct {
	source string
	cases  map[string]string // votes by name, "!" before a no, to the resulting state
}{
	// dave is not active, eve is not a member
	"ours": {constitution.Files()[2].Text, map[string]string{
		"": "Open", "alice": "Open", "alice bob": "Accepted", "alice !bob !carol": "Open",
		"alice dave eve": "Open", "alice !bob carol dave": "Accepted"}},
	"everything": {`export function resolve() { return "Accepted" }`, map[string]string{"": "Accepted", "!bob": "Accepted"}},
	"veto": {`export function resolve(proposal, proposerId, votes) {
  return votes.some((v) => !v.vote) ? "Rejected" : votes.length >= 2 ? "Accepted" : "Open" }`,
		map[string]string{
			"": "Open", "alice": "Open", "alice bob": "Accepted", "alice !bob": "Rejected",
			"!carol": "Rejected",
		}},
	"weights": {`const weights = { a: 60n }; const weightOf = (id) => { const info = ccf.bufToJsonCompatible(ccf.kv["public:ccf.gov.members.info"].get(ccf.strToBuf(id))); return weights[info.member_data] ?? 20n };
export function resolve(proposal, proposerId, votes) { let yes = 0n, no = 0n; for (const { member_id, vote } of votes) { if (vote) yes += weightOf(member_id); else no += weightOf(member_id) }
  return yes > 50n ? "Accepted" : no > 50n ? "Rejected" : "Open" }`,
		map[string]string{
			"": "Open", "alice": "Accepted", "bob carol": "Open", "!alice bob carol": "Rejected",
		}},
	"operators": {`const OPERATOR_ACTIONS = new Set(["set_node_data", "remove_node"]);
export function resolve(proposal, proposerId, votes, proposalId) {
  const operator = !ccf.kv["public:ccf.gov.members.encryption_public_keys"].has(ccf.strToBuf(proposerId));
  if (operator && JSON.parse(proposal).actions.every(({ name }) => OPERATOR_ACTIONS.has(name))) return "Accepted";
  return votes.filter((v) => v.vote && ccf.kv["public:ccf.gov.members.encryption_public_keys"].has(ccf.strToBuf(v.member_id))).length > 1 ? "Accepted" : "Open" }`,
		map[string]string{"": "Accepted"}},
	"own rules in a table": {`export function resolve(proposal, proposerId, votes, proposalId) {
  const rule = ccf.bufToJsonCompatible(ccf.kv["public:ccf.gov.service.config"].get(new ArrayBuffer(8)));
  const own = ccf.bufToJsonCompatible(ccf.kv["public:ccf.gov.proposals_info"].get(ccf.strToBuf(proposalId)));
  return own.state === "Open" && votes.filter(({ vote }) => vote).length > rule.recovery_threshold ? new String("Accepted") : "Open" }`,
		map[string]string{
			"": "Open", "alice": "Open", "alice carol": "Accepted", "alice !carol": "Open",
		}},
}

// Runs other ways to decide with our validate, apply and actions.
func TestResolvers(t *testing.T) {
	scripts := newScripts(t)
	c := newConsortium(t, scripts)
	files := constitution.Files()
	for name, r := range resolvers {
		files[2].Text = r.source
		text := constitution.Join(files)
		for cast, want := range r.cases {
			votes := []any{}
			for _, who := range strings.Fields(cast) {
				who, no := strings.CutPrefix(who, "!")
				votes = append(votes, api.Object{
					{Name: "member_id", Value: c.ids[who]}, {Name: "vote", Value: !no},
				})
			}
			removal := singleActionProposal("remove_node", `{"node_id":"`+c.ids["trusted"]+`"}`)
			v, err := read(scripts, c.store, text, "resolve", removal, c.ids["carol"], votes,
				c.ids["open"])
			if err != nil || v.Text != want {
				t.Errorf("%s, %q: %q, %v; want %s", name, cast, v.Text, err, want)
			}
		}
	}
}
