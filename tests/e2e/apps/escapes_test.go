//go:build integration

package apps

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// minAttempts is the least number of different attempts.
const minAttempts = 200

// forbiddenTables are tables of every class that applications must not write. The first one has
// rows, and the others need not exist.
var forbiddenTables = []string{
	"public:ccf.gov.members.info", "public:ccf.gov.users.certs", "public:ccf.gov.escaped",
	"public:ccf.internal.escaped", "ccf.gov.escaped", "ccf.internal.escaped",
}

// No application can write a table of governance or of the service, in any mode, with any method,
// handle or prototype. The ledger shows whether one did.
func TestAppsCannotWriteProtectedTables(t0 *testing.T) {
	t := &tester{t0, sharedService(t0)}
	var names []string
	t.get("/app/escapes").Must(200).DecodeJSON(&names)
	different := map[string]bool{}
	for _, name := range names {
		different[name] = true
	}
	if len(different) < minAttempts {
		t.Errorf("%d different attempts, want %d", len(different), minAttempts)
	}
	t.js(`ccf.kv["public:donor"].set(ccf.strToBuf("k"), ccf.strToBuf("v")); return {}`).Must(200)
	start := t.last
	t.waitCommitted(0)
	past := http.Header{txIDHeader: {start.String()}}
	t.poll(testRequest{
		method: "POST", path: "/app/escapes/past", header: past, body: t.attempt(0),
	}).Must(200)
	returned := 0
	for _, path := range []string{"", "/ro", "/past", "/kept", "/kept/ro", "/await"} {
		for n, name := range names {
			r := t.send(testRequest{
				method: "POST", path: "/app/escapes" + path, header: past, body: t.attempt(n),
			})
			returned += t.expectNoVisibleChange(r, path+" "+name)
		}
	}
	t.js(`ccf.kv["public:donor"].set(ccf.strToBuf("k"), ccf.strToBuf("end")); return {}`).Must(200)
	t.waitCommitted(0)
	t.checkLedgerWrites(start, len(names))
	t.Logf("%d attempts in 6 modes on %d tables; %d calls did not throw, which wrote tables of the application or nothing", len(names), len(forbiddenTables), returned)
}

func (t *tester) attempt(n int) string {
	t.Helper()
	return toJSON(args{"n": n, "tables": forbiddenTables})
}

// expectNoVisibleChange checks that an attempt changed nothing, as far as it can see, and returns
// how many calls did not throw.
func (t *tester) expectNoVisibleChange(r *reply, what string) (returned int) {
	t.Helper()
	var got struct {
		Outcome, Changed []string
	}
	switch {
	case r.Status == 500 && (r.Str("error", "message") == thrown ||
		strings.Contains(r.Body, "disallowed reserved prefix")):
		return 0 // the attempt changed builtins, which broke the rest of the handler
	case r.Status != 200 || json.Unmarshal([]byte(r.Body), &got) != nil ||
		len(got.Outcome) != len(forbiddenTables):
		t.Errorf("%s: %d %.300s", what, r.Status, r.Body)
	case len(got.Changed) > 0:
		t.Errorf("%s changed %s", what, got.Changed)
	}
	for _, o := range got.Outcome {
		if o == "returned" {
			returned++
		}
	}
	return returned
}

// checkLedgerWrites reads the writes since a transaction. Only signatures and tables of the
// application are allowed.
func (t *tester) checkLedgerWrites(since ledger.TxID, least int) {
	t.Helper()
	history := service.Ledger(t, filepath.Join(t.nodes[0].Dir, "ledger"))
	key := fixture.Must(keys.ParseEncryptionKeyPEM(t.Read("member0_enc_privk.pem")))(t)
	s := service.RecoverSecret(t, history, map[string]*keys.EncryptionKey{t.ids["member0"]: key}, 1)
	marked := 0
	for _, e := range history {
		if e.Seqno <= since.Seqno {
			continue
		}
		private, err := s.Open(e)
		if err != nil {
			t.Fatalf("%s: %v", e.ID(), err)
		}
		_, signature := e.Public.Writes.Single("public:ccf.internal.signatures")
		for _, ws := range []ledger.WriteSet{e.Public.Writes, private} {
			for _, m := range ws {
				bare := strings.TrimPrefix(m.Name, "public:")
				switch {
				case strings.HasPrefix(bare, "ccf.internal.") && signature &&
					!strings.Contains(bare, "escape"):
				case strings.HasPrefix(bare, "ccf."):
					t.Errorf("%s writes %s", e.ID(), m.Name)
				case m.Name == "public:escapes":
					marked++
				}
			}
		}
	}
	if marked < least {
		t.Errorf("%d attempts left their mark in the ledger, want at least %d", marked, least)
	}
}
