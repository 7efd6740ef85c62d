package banking

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/tools/develop/testbed"
	"concordat/tests/fixture"
	"concordat/tests/fixture/sample"
)

// bank is the application with two users who have an account each, and the auditor eve.
type bank struct {
	*sample.App
	member, alice, bob, eve *testbed.Caller
}

func newBank(t *testing.T) *bank {
	t.Helper()
	app := sample.Start(t, App())
	b := &bank{
		app, fixture.Must(app.Member("m", nil))(t), app.AddUser("alice", "null"),
		app.AddUser("bob", "null"), app.AddUser("eve", `{"role":"auditor"}`),
	}
	b.do(b.member, 201, "PUT", "/accounts/alice/main", "")
	b.do(b.member, 201, "PUT", "/accounts/bob/main", "")
	b.do(b.member, 200, "POST", "/accounts/alice/main/deposits", `{"amount":100}`)
	return b
}

// withIDs puts the ids of the two users in the place of their names.
func (b *bank) withIDs(text string) string {
	return strings.NewReplacer("alice", b.alice.ID, "bob", b.bob.ID).Replace(text)
}

func (b *bank) do(as *testbed.Caller, want int, method, target, body string) sample.Response {
	return b.Expect(as, want, method, b.withIDs(target), b.withIDs(body))
}

const rent = `{"id":"t1","to_user":"bob","to_account":"main","amount":30,"reference":"rent"}`

// Runs the checked-in bundle as a node does. The unit tests of the sources cover the details of the
// rules.
func TestOnTheEngine(t *testing.T) {
	b := newBank(t)
	paid := b.do(b.alice, 201, "POST", "/transfers/main", rent)
	var answer struct {
		Claim  string
		Digest string `json:"claims_digest"`
	}
	fixture.Decode(t, paid.Body, &answer)
	digest := sha256.Sum256([]byte(answer.Claim))
	if answer.Digest != fmt.Sprintf("%x", digest) || paid.Claims != digest {
		t.Errorf("claim %s, digest %s, claims %x", answer.Claim, answer.Digest, paid.Claims)
	}
	// The balances below show that the repeat has booked nothing.
	fixture.Equal(t, b.do(b.alice, 200, "POST", "/transfers/main", rent).Claims, ledger.Digest{})
	b.do(b.alice, 409, "POST", "/transfers/main",
		`{"id":"t2","to_user":"bob","to_account":"main","amount":1,"expected_version":1}`)
	b.do(b.alice, 409, "POST", "/transfers/main",
		`{"id":"t2","to_user":"bob","to_account":"main","amount":71}`)
	b.do(b.alice, 400, "POST", "/transfers/main", `{`)
	for caller, want := range map[*testbed.Caller]string{
		b.alice: `{"balance":70,"version":2}`, b.bob: `{"balance":30,"version":1}`,
	} {
		fixture.Equal(t, b.do(caller, 200, "GET", "/balance/main", "").Text(),
			want, caller.ID)
	}
	want := `{"balance":30,"lines":[{"version":1,"transfer":"t1","counterparty":"alice/main","amount":30,"balance":30,"reference":"rent"}]}`
	fixture.Equal(t, b.do(b.bob, 200, "GET", "/statement/main", "").Text(), b.withIDs(want), "statement")
	accounts := []string{
		b.withIDs(`{"account":"alice/main","balance":70,"version":2}`),
		b.withIDs(`{"account":"bob/main","balance":30,"version":1}`),
	}
	slices.Sort(accounts)
	want = `{"accounts":[` + strings.Join(accounts, ",") + `],"total":100}`
	fixture.Equal(t, b.do(b.eve, 200, "GET", "/audit/accounts", "").Text(), want, "audit")
	b.do(b.member, 403, "GET", "/audit/accounts", "")
	b.do(b.alice, 403, "GET", "/audit/transfers", "")
}

// Pages on the engine's own ranges, beside an account whose name begins with this one's.
func TestPagesOnTheEngine(t *testing.T) {
	b := newBank(t)
	b.do(b.member, 201, "PUT", "/accounts/bob/main2", "")
	b.do(b.member, 200, "POST", "/accounts/bob/main2/deposits", `{"amount":1}`)
	b.do(b.member, 200, "POST", "/accounts/alice/main/deposits", `{"amount":100}`)
	for n := 1; n <= 101; n++ {
		b.do(b.alice, 201, "POST", "/transfers/main",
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
		as := b.bob
		if strings.HasPrefix(target, "/audit") {
			as = b.eve
		}
		fixture.Decode(t, b.do(as, 200, "GET", target, "").Body, &page)
		rows := append(page.Lines, page.Transfers...)
		fixture.Equal(t, fmt.Sprintf("%d from %v, next %d %s", len(rows), rows[0], page.Next,
			page.NextAfter), want, target)
	}
	b.do(b.eve, 400, "GET", "/audit/transfers?after=", "")
}

func TestReceiptOnTheEngine(t *testing.T) {
	b := newBank(t)
	paid := b.do(b.alice, 201, "POST", "/transfers/main", rent)
	ask := func(as *testbed.Caller, id string) sample.Response {
		return b.Do(as, "GET", "/receipts/"+id, "", sample.TxIDHeader, paid.ID.String())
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
	fixture.Decode(t, ask(b.bob, "t1").Body, &proof)
	if proof.ID != paid.ID.String() || proof.Digest == "" ||
		proof.Digest != proof.Receipt.Leaf.Digest {
		t.Errorf("proof %+v", proof)
	}
	for id, status := range map[string]int{"t1": 403, "t2": 404} {
		if r := ask(b.eve, id); r.Status != status {
			t.Errorf("%s: %d %s", id, r.Status, r.Text())
		}
	}
}

func TestMoneyAndFreezesOutliveACertificate(t *testing.T) {
	b := newBank(t)
	renewed := b.AddUser("renewed", "null")
	b.Put("public:ccf.gov.users.accounts", renewed.ID, b.alice.ID)
	b.Put("public:ccf.gov.users.current", b.alice.ID, renewed.ID)
	b.do(renewed, 201, "POST", "/transfers/main", rent)
	b.do(b.bob, 201, "POST", "/transfers/main",
		`{"id":"t2","to_user":"`+renewed.ID+`","to_account":"main","amount":1}`)
	fixture.Contains(t, b.do(renewed, 200, "GET", "/balance/main", "").Text(), `"balance":71`)
	b.AddUser("renewed", `{"frozen":true}`)
	b.do(renewed, 403, "POST", "/transfers/main", rent)
}

// The claims digest is public, so it must not follow from what a reader of the ledger can guess.
func TestEachTransferHasItsOwnSalt(t *testing.T) {
	b, salt := newBank(t), regexp.MustCompile(`"salt":"[^"]{16,}"`)
	var salts [2]string
	for i, id := range []string{"t1", "t2"} {
		var answer struct{ Claim string }
		paid := b.do(b.alice, 201, "POST", "/transfers/main", strings.Replace(rent, "t1", id, 1))
		fixture.Decode(t, paid.Body, &answer)
		salts[i] = salt.FindString(answer.Claim)
	}
	fixture.Equal(t, salts[0] == salts[1], false, salts)
}
