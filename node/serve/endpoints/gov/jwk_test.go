package gov_test

import (
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// TestRefreshesAreShown: the node that attempted them shows them, for issuers that are refreshed.
// The rest of the response does not change.
func TestRefreshesAreShown(t *testing.T) {
	s := newService(t)
	tx := s.Begin()
	for issuer, row := range map[string]tables.JWTIssuer{
		"https://a.example":      {AutoRefresh: true, CACertBundleName: "ca"},
		"https://b.example":      {AutoRefresh: true, CACertBundleName: "ca"},
		"https://c.example":      {AutoRefresh: true, CACertBundleName: "ca"},
		"https://manual.example": {},
	} {
		fixture.Check(t, tables.JWTIssuers.Put(tx, issuer, row))
	}
	fixture.Must(s.Submit(tx, frontend.SubmitOptions{}))(t)
	const path = "/gov/service/jwk?api-version=2024-07-01"
	plain := `{"autoRefresh":true,"caCertBundleName":"ca"}`
	before := `{"caCertBundles":{},"issuers":{"https://a.example":` + plain +
		`,"https://b.example":` + plain + `,"https://c.example":` + plain +
		`,"https://manual.example":{"autoRefresh":false}},"keys":{}}`
	fixture.Equal(t, string(s.get(path).Body), before)

	at := time.Date(2026, 11, 24, 12, 0, 0, 0, time.FixedZone("", 3600))
	status := map[string]jwks.Status{
		"https://a.example": {LastAttempt: at, LastSuccess: at},
		"https://b.example": {
			LastAttempt: at, LastSuccess: at.Add(-time.Hour), Reason: "it answered 404",
		},
		"https://manual.example": {LastAttempt: at, Reason: "of the past"},
	}
	h := gov.New(nil, nil)
	h.SetRefreshStatus(func(issuer string) (jwks.Status, bool) {
		v, ok := status[issuer]
		return v, ok
	})
	s.serve(h.Endpoints())
	shown := func(refresh string) string {
		return strings.TrimSuffix(plain, "}") + `,"refresh":` + refresh + `}`
	}
	want := strings.Replace(before, `"https://a.example":`+plain,
		`"https://a.example":`+shown(`{"lastAttempt":"2026-11-24T11:00:00Z","lastSuccess":"2026-11-24T11:00:00Z"}`), 1)
	want = strings.Replace(want, `"https://b.example":`+plain,
		`"https://b.example":`+shown(`{"lastAttempt":"2026-11-24T11:00:00Z","lastSuccess":"2026-11-24T10:00:00Z","reason":"it answered 404"}`), 1)
	fixture.Equal(t, string(s.get(path).Body), want)
}
