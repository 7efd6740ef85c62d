package banking

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"concordat/js-apps/api"
	"concordat/js-apps/apptest"
	"concordat/tests/fixture"
)

var (
	member = &api.Caller{Policy: "member_cert", ID: "m"}
	alice  = &api.Caller{Policy: "user_cert", ID: "alice"}
	bob    = &api.Caller{Policy: "user_cert", ID: "bob"}
	eve    = &api.Caller{Policy: "user_cert", ID: "eve"}
)

// bank returns the application on the engine, with two users who have an account each and an
// auditor.
func bank(t *testing.T) *apptest.App {
	t.Helper()
	app := apptest.New(t, App())
	for _, user := range []string{"alice", "bob", "eve"} {
		app.Put("public:ccf.gov.users.certs", user, "certificate")
	}
	app.Put("public:ccf.gov.users.info", "eve", `{"user_data":{"role":"auditor"}}`)
	do(t, app, member, 201, "PUT", "/accounts/alice/main", "")
	do(t, app, member, 201, "PUT", "/accounts/bob/main", "")
	do(t, app, member, 200, "POST", "/accounts/alice/main/deposits", `{"amount":100}`)
	return app
}

func do(t *testing.T, app *apptest.App, as *api.Caller, want int, method, target,
	body string) *apptest.Response {
	t.Helper()
	r := app.Do(apptest.Request{Method: method, Target: target, Body: body, Caller: as})
	if r.Error != nil || r.Status != want {
		t.Fatalf("%s %s: %d %s, want %d", method, target, r.Status, r.Text(), want)
	}
	return r
}

const rent = `{"id":"t1","to_user":"bob","to_account":"main","amount":30,"reference":"rent"}`

// Runs the checked-in bundle as a node does. The unit tests of the sources cover the details of the
// rules.
func TestOnTheEngine(t *testing.T) {
	app := bank(t)
	paid := do(t, app, alice, 201, "POST", "/transfers/main", rent)
	var answer struct {
		Claim  string
		Digest string `json:"claims_digest"`
	}
	fixture.Decode(t, paid.Body, &answer)
	digest := sha256.Sum256([]byte(answer.Claim))
	if answer.Digest != fmt.Sprintf("%x", digest) || paid.Claims == nil || *paid.Claims != digest {
		t.Errorf("claim %s, digest %s, claims %x", answer.Claim, answer.Digest, paid.Claims)
	}
	if again := do(t, app, alice, 200, "POST", "/transfers/main", rent); again.Claims != nil ||
		again.ID != paid.ID {
		t.Error("the repeated transfer wrote something")
	}
	do(t, app, alice, 409, "POST", "/transfers/main",
		`{"id":"t2","to_user":"bob","to_account":"main","amount":1,"expected_version":1}`)
	do(t, app, alice, 409, "POST", "/transfers/main",
		`{"id":"t2","to_user":"bob","to_account":"main","amount":71}`)
	do(t, app, alice, 400, "POST", "/transfers/main", `{`)
	for caller, want := range map[*api.Caller]string{
		alice: `{"balance":70,"version":2}`, bob: `{"balance":30,"version":1}`,
	} {
		fixture.Equal(t, do(t, app, caller, 200, "GET", "/balance/main", "").Text(),
			want, caller.ID)
	}
	want := `{"balance":30,"lines":[{"version":1,"transfer":"t1","counterparty":"alice/main","amount":30,"balance":30,"reference":"rent"}]}`
	fixture.Equal(t, do(t, app, bob, 200, "GET", "/statement/main", "").Text(), want, "statement")
	want = `{"accounts":[{"account":"alice/main","balance":70,"version":2},{"account":"bob/main","balance":30,"version":1}],"total":100}`
	for _, caller := range []*api.Caller{eve, member} {
		fixture.Equal(t, do(t, app, caller, 200, "GET", "/audit/accounts", "").Text(),
			want, "audit")
	}
	do(t, app, alice, 403, "GET", "/audit/transfers", "")
}

// Pages on the engine's own ranges, beside an account whose name begins with this one's.
func TestPagesOnTheEngine(t *testing.T) {
	app := bank(t)
	do(t, app, member, 201, "PUT", "/accounts/bob/main2", "")
	do(t, app, member, 200, "POST", "/accounts/bob/main2/deposits", `{"amount":1}`)
	do(t, app, member, 200, "POST", "/accounts/alice/main/deposits", `{"amount":100}`)
	for n := 1; n <= 101; n++ {
		do(t, app, alice, 201, "POST", "/transfers/main",
			fmt.Sprintf(`{"id":"t%03d","to_user":"bob","to_account":"main","amount":1}`, n))
	}
	for target, want := range map[string]string{
		"/statement/main":             "100 from {1 t001 }, next 101 ",
		"/statement/main?from=2":      "100 from {2 t002 }, next 0 ",
		"/statement/main?from=101":    "1 from {101 t101 }, next 0 ",
		"/audit/transfers":            "100 from {0  t001}, next 100 t100",
		"/audit/transfers?from=100":   "1 from {0  t101}, next 0 ",
		"/audit/transfers?after=t":    "100 from {0  t001}, next 0 t100",
		"/audit/transfers?after=t001": "100 from {0  t002}, next 0 ",
	} {
		var page struct {
			Lines, Transfers []struct {
				Version      int
				Transfer, ID string
			}
			Next      int
			NextAfter string `json:"next_after"`
		}
		as := bob
		if strings.HasPrefix(target, "/audit") {
			as = eve
		}
		fixture.Decode(t, do(t, app, as, 200, "GET", target, "").Body, &page)
		rows := append(page.Lines, page.Transfers...)
		fixture.Equal(t, fmt.Sprintf("%d from %v, next %d %s", len(rows), rows[0], page.Next,
			page.NextAfter), want, target)
	}
	do(t, app, eve, 400, "GET", "/audit/transfers?after=", "")
}

func TestReceiptOnTheEngine(t *testing.T) {
	app := bank(t)
	paid := do(t, app, alice, 201, "POST", "/transfers/main", rent)
	tx := app.Begin()
	defer tx.Release()
	past := &api.State{
		ID: paid.ID, Tx: tx, Receipt: &api.Receipt{NodeID: "n", ClaimsDigest: *paid.Claims},
	}
	ask := func(as *api.Caller, id string) *apptest.Response {
		return app.Do(apptest.Request{
			Method: "GET", Target: "/receipts/" + id, Caller: as, Past: past,
		})
	}
	var proof struct {
		ID      string `json:"transaction_id"`
		Digest  string `json:"claims_digest"`
		Receipt struct {
			Leaf struct {
				Digest string `json:"claims_digest"`
			} `json:"leaf_components"`
		}
	}
	fixture.Decode(t, ask(bob, "t1").Body, &proof)
	if proof.ID != paid.ID.String() || proof.Digest == "" ||
		proof.Digest != proof.Receipt.Leaf.Digest {
		t.Errorf("proof %+v", proof)
	}
	for id, status := range map[string]int{"t1": 403, "t2": 404} {
		if r := ask(eve, id); r.Status != status {
			t.Errorf("%s: %d %s", id, r.Status, r.Text())
		}
	}
}

func TestMoneyAndFreezesOutliveACertificate(t *testing.T) {
	app := bank(t)
	app.Put("public:ccf.gov.users.accounts", "alice2", "alice")
	app.Put("public:ccf.gov.users.current", "alice", "alice2")
	renewed := &api.Caller{Policy: "user_cert", ID: "alice2", Account: "alice"}
	do(t, app, renewed, 201, "POST", "/transfers/main", rent)
	do(t, app, bob, 201, "POST", "/transfers/main",
		`{"id":"t2","to_user":"alice2","to_account":"main","amount":1}`)
	fixture.Contains(t, do(t, app, renewed, 200, "GET", "/balance/main", "").Text(), `"balance":71`)
	app.Put("public:ccf.gov.users.info", "alice2", `{"user_data":{"frozen":true}}`)
	do(t, app, renewed, 403, "POST", "/transfers/main", rent)
}

// The claims digest is public, so it must not follow from what a reader of the ledger can guess.
func TestEqualTransfersHaveDifferentDigests(t *testing.T) {
	first := do(t, bank(t), alice, 201, "POST", "/transfers/main", rent)
	second := do(t, bank(t), alice, 201, "POST", "/transfers/main", rent)
	fixture.Equal(t, *first.Claims == *second.Claims, false)
}
