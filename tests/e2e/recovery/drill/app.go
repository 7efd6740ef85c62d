package drill

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/receipt"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const appSource = `
function named(r) {
	const v = {};
	for (const part of r.query.split("&")) {
		const [k, x] = part.split("=");
		v[k] = decodeURIComponent(x);
	}
	return v;
}
export function put(r) {
	const { table, key } = named(r);
	ccf.kv[table].set(ccf.strToBuf(key), r.body.arrayBuffer());
	return { statusCode: 204 };
}
function read(kv, r) {
	const { table, key } = named(r);
	const v = kv[table].get(ccf.strToBuf(key));
	return v === undefined ? { statusCode: 404, body: "` + noSuchKey + `" } : { body: v };
}
export function get(r) { return read(ccf.kv, r); }
export function past(r) {
	return r.query === "receipt" ? { body: ccf.historicalState.receipt } : read(ccf.historicalState.kv, r);
}
export function register(r) {
	ccf.rpc.setClaimsDigest(r.body.arrayBuffer());
	ccf.kv["public:registered"].set(ccf.strToBuf("last"), r.body.arrayBuffer());
	return { statusCode: 204 };
}
export function size(r) { return { body: ccf.kv[named(r).table].size }; }
`

// App returns the application of the drill: raw values under any table and key, now and as of a
// transaction.
func App() Action {
	endpoint := func(function, mode, forward string) map[string]any {
		return map[string]any{
			"js_module": "drill.js", "js_function": function, "mode": mode,
			"forwarding_required": forward, "authn_policies": []string{"no_auth"},
			"openapi": map[string]any{},
		}
	}
	return Action{Name: "set_js_app", Args: map[string]any{"bundle": map[string]any{
		"metadata": map[string]any{"endpoints": map[string]any{
			"/drill": map[string]any{
				"put": endpoint("put", "readwrite", "always"),
				"get": endpoint("get", "readonly", "never"),
			},
			"/drill/past": map[string]any{"get": endpoint("past", "historical", "never")},
			"/drill/size": map[string]any{"get": endpoint("size", "readonly", "never")},
			// A notary: a receipt proves that the digest was known at that time.
			"/drill/registered": map[string]any{"put": endpoint("register", "readwrite", "always")},
		}},
		"modules": []any{map[string]any{"name": "drill.js", "module": appSource}},
	}}}
}

// Write is a write that was acknowledged as committed.
type Write struct {
	ID                ledger.TxID
	Table, Key, Value string
}

func keyQuery(table, key string) string {
	return "?table=" + url.QueryEscape(table) + "&key=" +
		strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
}

// WriteValues writes values with the drill's app at a node. Each is committed before the next one.
func (s *Service) WriteValues(n *Node, count int) {
	s.Helper()
	c := fixture.Must(n.Client())(s)
	defer c.Close()
	for range count {
		i := len(s.written)
		w := Write{
			Table: []string{"records", "public:records", "other"}[i%3],
			Key:   fmt.Sprintf("k%d", i%17), Value: fmt.Sprintf("value %d, %s", i,
				strings.Repeat("x", i%200)),
		}
		w.ID = fixture.Must(service.SendCommitted(s.Context(), c, http.MethodPut,
			"/app/drill"+keyQuery(w.Table, w.Key), w.Value))(s)
		s.written = append(s.written, w)
	}
}

// Written returns all acknowledged writes, oldest first.
func (s *Service) Written() []Write { return s.written }

// ForgetWritesAfter forgets the writes after a seqno, because they are lost.
func (s *Service) ForgetWritesAfter(after ledger.Seqno) {
	s.written = slices.DeleteFunc(s.written, func(w Write) bool { return w.ID.Seqno > after })
}

// pollUntilReady repeats a request while the response is 202 or says that the transaction is not
// known yet.
func pollUntilReady(ctx context.Context, c *client.Client, path string,
	header http.Header) (*client.Answer, error) {
	for end := time.Now().Add(Timeout); ; {
		a, err := c.Do(ctx, http.MethodGet, path, header, nil)
		if err != nil {
			return nil, err
		}
		if a.Status != http.StatusAccepted {
			return a, a.Err()
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("GET %s: still not ready", path)
		}
		if err := retry.Sleep(ctx, 20*time.Millisecond); err != nil {
			return nil, err
		}
	}
}

// CheckLatestValues checks the newest value of every written key at a node.
func (s *Service) CheckLatestValues(n *Node) {
	s.Helper()
	c, err := n.Client()
	s.failOnError(err)
	defer c.Close()
	newest := map[[2]string]string{}
	for _, w := range s.written {
		newest[[2]string{w.Table, w.Key}] = w.Value
	}
	for at, want := range newest {
		s.retryUntilOK(fmt.Sprintf("%s reads %s", filepath.Base(n.Dir), at), func() error {
			a, err := c.Do(s.Context(), http.MethodGet, "/app/drill"+keyQuery(at[0], at[1]), nil,
				nil)
			if err == nil {
				err = a.Err()
			}
			if err == nil && string(a.Body) != want {
				err = fmt.Errorf("it is %q, want %q", a.Body, want)
			}
			return err
		})
	}
}

// ReadHistorical returns the value of a key as of a transaction. ok is false if the key does not
// exist.
func (n *Node) ReadHistorical(c *client.Client, table, key string, at ledger.TxID) (value []byte,
	ok bool, err error) {
	a, err := pollUntilReady(n.s.Context(), c, "/app/drill/past"+keyQuery(table, key),
		http.Header{"X-Ms-Ccf-Transaction-Id": {at.String()}})
	return parseLookup(a, err)
}

// ScriptReceipt returns the receipt of a transaction as a script sees it.
func (n *Node) ScriptReceipt(id ledger.TxID) []byte {
	c, err := n.Client()
	n.s.failOnError(err)
	defer c.Close()
	a, err := pollUntilReady(n.s.Context(), c, "/app/drill/past?receipt",
		http.Header{"X-Ms-Ccf-Transaction-Id": {id.String()}})
	n.s.failOnError(err)
	return a.Body
}

// ReadLatest returns the value of a key.
func (n *Node) ReadLatest(c *client.Client, table, key string) (value []byte, ok bool, err error) {
	a, err := c.Do(n.s.Context(), http.MethodGet, "/app/drill"+keyQuery(table, key), nil, nil)
	if err == nil {
		err = a.Err()
	}
	return parseLookup(a, err)
}

const noSuchKey = "no such key"

func parseLookup(a *client.Answer, err error) ([]byte, bool, error) {
	switch {
	case err == nil:
		return a.Body, true, nil
	case a != nil && a.Status == http.StatusNotFound && string(a.Body) == noSuchKey:
		return nil, false, nil
	}
	return nil, false, err
}

// VerifyWrites reads every past write at a node, and checks its receipts up to the newest identity:
// with this project's verifier, and with the public one if there is a Python that has it.
func (s *Service) VerifyWrites(n *Node, list []Write, python string) {
	s.Helper()
	c, err := n.Client()
	s.failOnError(err)
	defer c.Close()
	var ids []ledger.TxID
	for _, w := range list {
		ids = append(ids, w.ID)
		got, ok, err := n.ReadHistorical(c, w.Table, w.Key, w.ID)
		if err != nil || !ok || string(got) != w.Value {
			s.Errorf("%s as of %s is %.80q, %v, want %.80q", w.Key, w.ID, got, err, w.Value)
		}
	}
	s.VerifyReceipts(n, ids, python)
}

// VerifyReceipts fetches receipts of transactions and verifies them.
func (s *Service) VerifyReceipts(n *Node, ids []ledger.TxID, python string) {
	s.Helper()
	c, err := n.Client()
	s.failOnError(err)
	defer c.Close()
	dir := filepath.Join(s.Dir, "receipts")
	s.failOnError(os.RemoveAll(dir))
	s.failOnError(os.MkdirAll(dir, 0o755))
	for _, id := range ids {
		a, err := pollUntilReady(s.Context(), c, "/node/receipt?transaction_id="+id.String(), nil)
		if err != nil {
			s.Errorf("the receipt of %s: %v", id, err)
			continue
		}
		if v, err := receipt.Verify(a.Body, s.Cert, receipt.Options{TxID: id}); err != nil {
			s.Errorf("the receipt of %s: %v in %s", id, err, a.Body)
		} else if v.TxID != id && v.TxID != (ledger.TxID{}) {
			s.Errorf("the receipt of %s is of %s", id, v.TxID)
		}
		s.failOnError(os.WriteFile(filepath.Join(dir, id.String()+".json"), a.Body, 0o644))
	}
	if python == "" {
		return
	}
	runCCFScript(s, python, verifyReceiptsScript, s.CertFile(), dir)
}

// VerifyReceiptsWithCCF verifies a folder of receipts with the public package ccf.
func VerifyReceiptsWithCCF(t testing.TB, python, serviceCert, dir string) {
	t.Helper()
	runCCFScript(t, python, verifyReceiptsScript, serviceCert, dir)
}

// ValidateLedgersWithCCF verifies ledger directories of nodes that do not run with the public
// package ccf.
func ValidateLedgersWithCCF(t testing.TB, python string, dirs ...string) {
	t.Helper()
	runCCFScript(t, python, validateLedgerScript, dirs...)
}

// runCCFScript runs a script that uses the public package ccf.
func runCCFScript(t testing.TB, python, script string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), python,
		append([]string{"-c", script}, args...)...).CombinedOutput()
	if err != nil {
		t.Errorf("the public package ccf: %v\n%s", err, out)
		return
	}
	t.Logf("the public package ccf: %s", bytes.TrimSpace(out))
}

const verifyReceiptsScript = `
import hashlib, json, os, sys
import ccf.receipt
from cryptography.x509 import load_pem_x509_certificate as load
service = load(open(sys.argv[1], "rb").read())
count = endorsed = 0
for name in os.listdir(sys.argv[2]):
    r = json.load(open(os.path.join(sys.argv[2], name)))
    leaf = r.get("leaf")
    if leaf is None:
        p = r["leaf_components"]
        parts = bytes.fromhex(p["write_set_digest"]) + hashlib.sha256(p["commit_evidence"].encode()).digest()
        if "claims_digest" in p:
            parts += bytes.fromhex(p["claims_digest"])
        leaf = hashlib.sha256(parts).hexdigest()
    node = load(r["cert"].encode())
    ccf.receipt.verify(ccf.receipt.root(leaf, r["proof"]), r["signature"], node)
    between = [load(pem.encode()) for pem in r.get("service_endorsements", [])]
    ccf.receipt.check_endorsements(node, service, between)
    count += 1
    endorsed += bool(between)
print(count, "receipts verify,", endorsed, "of them by way of a service of before")
`

// Verify runs `ledger verify` on the ledger of a node.
func (s *Service) Verify(dirs ...string) {
	s.Helper()
	service.Verify(s, s.CertFile(), dirs...)
}

// Backup backs up files of a node, verifies the backup and restores it.
func (s *Service) Backup(ledger, snapshots string) {
	s.Helper()
	at, back := filepath.Join(s.Dir, "backup"), filepath.Join(s.Dir, "restored")
	cert := []string{"--service-cert", s.CertFile()}
	run := []string{"backup", "run", at, "--ledger", ledger, "--snapshots", snapshots}
	for _, args := range [][]string{
		run, run, {"backup", "verify", at}, {"backup", "restore", at, back},
		{"recover", "plan", back},
	} {
		if code, out := service.Run(s, append(args, cert...)...); code != 0 {
			s.Errorf("%s: exit code %d\n%s", args, code, out)
		}
	}
}

// FindCCFPython returns the Python of an environment that has the public package ccf, "" if there
// is none.
func FindCCFPython(root string) string {
	found, _ := filepath.Glob(filepath.Join(root, ".cache", "ccf-*", "bin", "python"))
	if len(found) == 0 {
		return ""
	}
	return found[len(found)-1]
}

const validateLedgerScript = `
import os, sys, ccf.ledger, ccf.verify_ledger_secrets_chain
for ledger in sys.argv[1:]:
    folder = os.path.join(os.path.dirname(ledger), "snapshots")
    snapshots = [n for n in (os.listdir(folder) if os.path.isdir(folder) else []) if n.endswith(".committed")]
    for name in snapshots:
        public = ccf.ledger.Snapshot(os.path.join(folder, name)).get_public_domain()  # verifies
        assert public.get_seqno() == int(name.split("_")[1]) and "public:ccf.gov.service.info" in public.get_tables(), name
    print(len(snapshots), "snapshots are valid")
    chain = ccf.verify_ledger_secrets_chain.run([ledger], uncommitted=True)
    assert chain or os.environ.get("ODD_CHAIN"), "the chain of ledger secrets was refused"
    for committed_only in (True, False):
        v = ccf.ledger.LedgerValidator(accept_deprecated_entry_types=True)
        for chunk in ccf.ledger.Ledger([ledger], committed_only=committed_only, verification_level=ccf.ledger.VerificationLevel.FULL):
            for tx in chunk:
                v.add_transaction(tx)
        assert v.signature_count and v.last_verified_seqno
        print(ledger, v.transaction_count, "transactions,", v.signature_count, "signatures, verified up to", v.last_verified_txid())
`

// Validate checks ledgers of nodes that do not run, their snapshots, and the chain of ledger
// secrets with the public package ccf.
func (s *Service) Validate(python string, nodes ...*Node) {
	s.Helper()
	var dirs []string
	for _, n := range nodes {
		dirs = append(dirs, filepath.Join(n.Dir, "ledger"))
	}
	ValidateLedgersWithCCF(s, python, dirs...)
}

// WaitNoRecoveryFiles checks that a node's ledger directory has no file of an unfinished recovery.
func (s *Service) WaitNoRecoveryFiles(n *Node) {
	s.Helper()
	s.retryUntilOK("no file is marked as of a recovery", func() error {
		entries, err := os.ReadDir(filepath.Join(n.Dir, "ledger"))
		if err != nil {
			return err
		}
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".recovery") {
				return fmt.Errorf("%s has %s", filepath.Base(n.Dir), e.Name())
			}
		}
		return nil
	})
}
