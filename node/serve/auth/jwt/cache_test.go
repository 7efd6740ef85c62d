package jwt

import (
	"crypto/elliptic"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/tests/fixture"
)

// world has what a verdict depends on, beside the token.
type world struct {
	store tables
	now   int64
}

// row stores keys under the kid that all tokens here have.
func (w world) row(t *testing.T, entries ...jwtkeys.Entry) {
	t.Helper()
	b := fixture.Must(jwtkeys.MarshalEntries(entries))(t)
	w.store[jwtkeys.KeysTable]["k"] = b
}

func (s *signer) entry(t *testing.T, issuer string, constraint *string) jwtkeys.Entry {
	t.Helper()
	list := fixture.Must(jwtkeys.ParseEntries(s.store[jwtkeys.KeysTable]["k"]))(t)
	return jwtkeys.Entry{PublicKey: list[0].PublicKey, Issuer: issuer, Constraint: constraint}
}

// An accepted token is refused in the next request after its key, its issuer or its time has ended.
// It is accepted again when that is undone.
func TestWhatMembersChangeCountsAtOnce(t *testing.T) {
	a, b := newSigner(t), newSigner(t)
	token := "Bearer " + a.token(t, goodHeader,
		`{"iss":"https://i.example","exp":1900000000,"nbf":1700000000}`)
	right, wrong := "https://i.example", "https://other.example"
	start := func() world { return world{tables{jwtkeys.KeysTable: {}}, testTime} }
	for name, c := range map[string]struct {
		change func(*world)
		want   string // "" is accepted
	}{
		"nothing":                {func(*world) {}, ""},
		"another key":            {func(w *world) { w.row(t, b.entry(t, "i", nil)) }, forged},
		"the key is gone":        {func(w *world) { delete(w.store[jwtkeys.KeysTable], "k") }, "JWT signing key not found for kid k"},
		"the issuer has no keys": {func(w *world) { w.row(t) }, "JWT signing key not found for kid k"},
		"one more key":           {func(w *world) { w.row(t, b.entry(t, "j", nil), a.entry(t, "i", nil)) }, ""},
		"a constraint":           {func(w *world) { w.row(t, a.entry(t, "i", &wrong)) }, "Kid k failed issuer constraint validation " + wrong},
		"one that it satisfies":  {func(w *world) { w.row(t, a.entry(t, "i", &right)) }, ""},
		"an unreadable row":      {func(w *world) { w.store[jwtkeys.KeysTable]["k"] = []byte("{") }, `jwt signing key "k": jwt key row: unexpected end of JSON input`},
		"its end":                {func(w *world) { w.now = 1_900_000_000 }, "Current time 1900000000 is after token's Expiration Time (exp) claim 1900000000"},
		"a clock set back":       {func(w *world) { w.now = 1 }, "Current time 1 is before token's Not Before (nbf) claim optional(1700000000)"},
	} {
		var cache TokenCache
		ask := func(w world) string {
			if _, f := Authenticate(token, true, w.store, time.Unix(w.now, 0), &cache); f != nil {
				return f.Message
			}
			return ""
		}
		before, after := start(), start()
		before.row(t, a.entry(t, "i", nil))
		after.row(t, a.entry(t, "i", nil))
		c.change(&after)
		for i, step := range []struct {
			world
			want string
		}{{before, ""}, {before, ""}, {after, c.want}, {after, c.want}, {before, ""}} {
			fixture.Equal(t, ask(step.world), step.want, name, "request", i+1)
		}
	}
}

// With and without a memory the responses are the same, in any order of events.
func TestCacheChangesNoResult(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 11))
	signers := []*signer{newSigner(t), signerOn(t, elliptic.P384(), nil)}
	constraints := []*string{nil, new("https://a.example"), new("https://b.example")}
	var list []string
	for _, s := range signers {
		for _, payload := range []string{
			`{"iss":"https://a.example","exp":1800000005}`,
			`{"iss":"https://b.example","exp":1900000000,"nbf":1800000003}`,
			`{"iss":"https://a.example","exp":1900000000,"tid":"t"}`,
		} {
			good := s.token(t, goodHeader, payload)
			list = append(list, good, good[:len(good)-4]+"AAAA", good+"=")
		}
		list = append(list, s.token(t, `{"alg":"ES256","kid":"k","crit":["b64"]}`,
			goodPayload))
	}
	w, cache, accepted := world{
		tables{jwtkeys.KeysTable: {}, jwtkeys.LegacyKeyTable: {}}, testTime,
	},
		new(TokenCache), 0
	for range 100 {
		switch random.IntN(4) {
		case 0:
			w.now = testTime + random.Int64N(10)
		case 1:
			delete(w.store[jwtkeys.KeysTable], "k")
		default:
			var entries []jwtkeys.Entry
			for range random.IntN(3) {
				entries = append(entries, signers[random.IntN(2)].entry(t,
					"issuer", constraints[random.IntN(3)]))
			}
			w.row(t, entries...)
		}
		for _, token := range list {
			plain, why := Authenticate("Bearer "+token, true, w.store, time.Unix(w.now, 0), nil)
			got, reason := Authenticate("Bearer "+token, true, w.store, time.Unix(w.now, 0), cache)
			if !reflect.DeepEqual(got, plain) || !reflect.DeepEqual(reason, why) {
				t.Fatalf("%.40s at %d with %s: %v %v, without a memory %v %v", token, w.now,
					w.store[jwtkeys.KeysTable]["k"], got, reason, plain, why)
			}
			if got != nil {
				accepted++
				clear(got.Payload) // the application may change its copy
			}
		}
	}
	if accepted < 100 {
		t.Errorf("only %d times was a token accepted", accepted)
	}
}

type countingTables struct {
	tables
	reads map[string]int
}

func (c countingTables) Get(table, key string) ([]byte, bool) {
	c.reads[table]++
	return c.tables.Get(table, key)
}

// Invalid tokens take no memory. The row of the key is read each time.
func TestOnlyAcceptedTokensAreCached(t *testing.T) {
	a, b := newSigner(t), newSigner(t)
	var cache TokenCache
	for _, c := range []struct {
		token      string
		remembered bool
	}{
		{b.token(t, goodHeader, goodPayload), false}, {a.token(t, goodHeader, `{"iss":"i","exp":1}`), false}, {"a.b.c", false}, {a.token(t, goodHeader, goodPayload), true},
	} {
		store := countingTables{a.store, map[string]int{}}
		for range 3 {
			_, _ = Authenticate("Bearer "+c.token, true, store, testNow, &cache)
		}
		if _, ok := cache.tokens.Get([]byte(c.token)); ok != c.remembered {
			t.Errorf("%.60s: remembered %v", c.token, ok)
		}
		if want := (map[string]int{jwtkeys.KeysTable: 3}); c.remembered &&
			!maps.Equal(store.reads, want) {
			t.Errorf("three requests read %v, want %v", store.reads, want)
		}
	}
}

// TestTokensOfOneKeyShareItsRow: it may be longer than a token, and there are thousands.
func TestTokensOfOneKeyShareItsRow(t *testing.T) {
	a := newSigner(t)
	var cache TokenCache
	rows := map[*byte]bool{}
	for _, payload := range []string{
		goodPayload, `{"iss":"j","exp":1900000000}`,
	} {
		token := a.token(t, goodHeader, payload)
		if _, f := Authenticate("Bearer "+token, true, a.store,
			testNow, &cache); f != nil {
			t.Fatal(f)
		}
		remembered, _ := cache.tokens.Get([]byte(token))
		rows[&remembered.key.Row[0]] = true
	}
	if len(rows) != 1 || rows[&a.store[jwtkeys.KeysTable]["k"][0]] {
		t.Errorf("two tokens hold %d rows, want one that is the memory's own", len(rows))
	}
}
