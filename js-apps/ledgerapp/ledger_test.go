package ledgerapp

import (
	"fmt"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/node/app"
	"concordat/tests/fixture"
)

const (
	someOID    = "0a1b2c3d-0000-1111-2222-333344445555"
	someIssuer = "https://issuer.example"
)

var someFingerprint = strings.Repeat("AB:", 31) + "AB"

// The digest is that of compute_claims_digest in azure-confidentialledger 1.1.1.
func TestClaimsDigestIsAzures(t *testing.T) {
	e := entry{tags: "not,claimed", contents: "héllo"}
	for i := range e.secret {
		e.secret[i] = byte(i)
	}
	fixture.Equal(t, fmt.Sprintf("%x", [32]byte(e.claimsDigest("R&D"))),
		"66047ed7c1e5983851f0f7354e8880e613cc8a5d650f1ac632b70f365a7861d3")
}

func TestStoredEntriesKeepTheirForm(t *testing.T) {
	stored := "k" + strings.Repeat("\x00", 31) + "\x03\x00a,bhello"
	e := entry{[32]byte{'k'}, "a,b", "hello"}
	fixture.Equal(t, string(fixture.Must(encodeEntry(e))(t)), stored)
	fixture.Returns(decodeEntry([]byte(stored)))(t, e)
	for size := range headerBytes + len(e.tags) {
		fixture.Fails(t, fixture.Err(decodeEntry([]byte(stored[:size]))), errShortEntry, size)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add([]byte(strings.Repeat("k", 32) + "\x01\x00ab"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := decodeEntry(b); err == nil {
			fixture.SlicesEqual(t, fixture.Must(encodeEntry(e))(t), b)
		}
	})
}

func TestChangedCursorsAreRefused(t *testing.T) {
	want := selection{"R&D", "tag", 7, 1 << 60, 3}
	cursor := fixture.Must(encodeCursor("/transactions", want))(t)
	var got selection
	fixture.Check(t, decodeCursor("/transactions", cursor, &got))
	fixture.Equal(t, got, want)

	fixture.Fails(t, decodeCursor("/collections", cursor, &got), "400", "of another list")
	for i := range cursor {
		other := "A"
		if cursor[i] == 'A' {
			other = "B"
		}
		for _, changed := range []string{
			cursor[:i], cursor[:i] + other + cursor[i+1:], cursor[:i] + "\n" + cursor[i:],
		} {
			fixture.Fails(t, decodeCursor("/transactions", changed, &got), "400", changed)
		}
	}
}

func FuzzCursor(f *testing.F) {
	f.Add(fixture.Must(encodeCursor("/users", someOID))(f))
	f.Fuzz(func(t *testing.T, cursor string) {
		var after string
		if decodeCursor("/users", cursor, &after) == nil {
			fixture.Returns(encodeCursor("/users", after))(t, cursor)
		}
	})
}

func TestUserIDsHaveOneSpelling(t *testing.T) {
	for text, want := range map[string]string{
		strings.ToUpper(someOID):         someOID,
		strings.ToLower(someFingerprint): someFingerprint,
		strings.Repeat("ab", 32):         someFingerprint,
		strings.Repeat("ab", 31):         "",
		someFingerprint + ":":            "",
		someOID + "\n":                   "",
		"":                               "",
	} {
		id, ok := parseUserID(text)
		fixture.Equal(t, id, want, text)
		fixture.Equal(t, ok, want != "", text)
	}
}

func TestLimitsOfNames(t *testing.T) {
	for tags, refusal := range map[string]string{
		"a,b,c,d,e": "", "a,b,c,d,e,f": "limit of 5", "a,,b": "1 to 64", "\xff": "UTF-8",
		strings.Repeat("é", 64): "", strings.Repeat("e", 65): "1 to 64",
	} {
		fixture.FailsOrNoError(t, validateTags(tags, maxTags), refusal, tags)
	}
	for name, refusal := range map[string]string{
		strings.Repeat("c", 1024): "", strings.Repeat("c", 1025): "1024 bytes", "\xff": "UTF-8",
	} {
		fixture.FailsOrNoError(t, fixture.Err(parseCollection(&name)), refusal, name)
	}
}

func TestSettings(t *testing.T) {
	for text, want := range map[string]*settings{
		`{}`:                     {audience: azureAudience},
		`{"administrators": []}`: {administrators: []string{}, audience: azureAudience},
		`{"administrators": ["` + strings.Repeat("ab", 32) + `", "` + someOID + `"], "issuer": "i", "audience": "a"}`: {
			[]string{someFingerprint, someOID}, "i", "a", false,
		},
	} {
		fixture.DeepEqual(t, fixture.Must(parseSettings([]byte(text)))(t).(*settings), want, text)
	}
	for text, refusal := range map[string]string{
		`[]`:                            "JSON object",
		`{"Issuer": "i"}`:               `"Issuer" is no setting`,
		`{"issuer": ["i"]}`:             "issuer has the wrong type",
		`{"administrators": ["alice"]}`: `"alice" must be the SHA-256`,
		`{"administrators": ["` + someOID + `"]}`: "set issuer too",
	} {
		fixture.Fails(t, fixture.Err(parseSettings([]byte(text))), refusal, text)
	}
}

func TestTokensNeedIssuerAudienceAndOID(t *testing.T) {
	s := &settings{issuer: someIssuer, audience: "ledger"}
	for _, c := range []struct {
		keyOf, claim string
		value        any
		refusal      string
	}{
		{someIssuer, "oid", strings.ToUpper(someOID), ""},
		{someIssuer, "aud", []any{map[string]any{}, "other", "ledger"}, ""},
		{someIssuer, "aud", "other", "audience"},
		{someIssuer, "aud", []string{"other"}, "audience"},
		{someIssuer, "aud", nil, "audience"},
		{someIssuer, "iss", "https://other.example", "issuer"},
		{"https://other.example", "iss", someIssuer, "issuer"},
		{someIssuer, "oid", someFingerprint, "oid"},
		{someIssuer, "oid", nil, "oid"},
	} {
		claims := map[string]any{"iss": someIssuer, "aud": "ledger", "oid": someOID, "OID": someOID}
		claims[c.claim] = c.value
		id, err := s.tokenUser(&app.Token{Issuer: c.keyOf, Payload: fixture.Encode(t, claims)})
		fixture.FailsOrNoError(t, err, c.refusal, c)
		fixture.Equal(t, id == someOID, c.refusal == "", c)
	}
	_, err := new(settings).tokenUser(&app.Token{Payload: []byte(`{"iss":"","aud":""}`)})
	fixture.Fails(t, err, "issuer", "without one in the settings")
}

func TestOnlySGXHasMREnclave(t *testing.T) {
	for format, want := range map[string]string{"OE_SGX_v1": "ab", "Insecure_Virtual": ""} {
		fixture.Equal(t, viewQuote(app.Node{QuoteFormat: format, CodeDigest: "ab"}).MREnclave, want)
	}
}

func TestOnlyACommitIsASuccessForAClientThatWaits(t *testing.T) {
	for status, want := range map[string][2]string{
		"Committed": {}, "Pending": {"", "CommitTimeout"}, "Unknown": {"", "CommitTimeout"},
		"Invalid": {"TransactionInvalid", "TransactionRolledBack"},
	} {
		var got [2]string
		for i, waits := range []bool{false, true} {
			if err := checkOutcome(ledger.TxID{}, status, waits); err != nil {
				got[i] = err.(*app.Error).Code
			}
		}
		fixture.Equal(t, got, want, status)
	}
}
