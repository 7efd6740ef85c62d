package governance_test

import (
	"crypto/x509"
	"testing"
	"time"

	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func inDays(days int) string {
	return validity.NotBefore.AddDate(0, 0, days).UTC().Format(time.RFC3339)
}

func (w *world) previewNow(actions ...string) *preview.Result {
	return w.previewText(proposalJSON(actions...), preview.Nodes{Now: validity.NotBefore})
}

// checkDeadlines tries deadlines that an action must refuse.
func checkDeadlines(t *testing.T, w *world, action func(until any) string) {
	t.Helper()
	for _, c := range []struct {
		until any
		want  string
	}{
		{inDays(0), "has passed"}, {inDays(367), "more than a year"}, {7, "must be a time"},
		{"", "must be a time"}, {nil, "must be a time"}, {"2026-13-40T00:00:00Z", "must be a time"},
	} {
		r := w.previewNow(action(c.until))
		fixture.Contains(t, r.Refusal+r.Failure, c.want)
	}
}

func TestAnAuthorityOverlapsOnlyWhenAsked(t *testing.T) {
	w := openThree(t, 2)
	announce := func(until any) string {
		return actionJSON("set_certificate_authority", object{"until": until})
	}
	replace := actionJSON("set_certificate_authority", object{})
	read := func() (row tables.AuthorityCerts, hasFormerKey bool) {
		tx := w.store.Begin()
		defer tx.Release()
		row, _, _ = tables.Authority.Get(tx)
		return row, tx.Map(tables.AuthorityKeyTable).Has([]byte(tables.FormerAuthorityKey))
	}
	w.acceptActions(replace)
	checkDeadlines(t, w, announce)
	fixture.Contains(t, w.previewNow(actionJSON("set_certificate_authority",
		object{"until": inDays(9), "validity_days": 2})).Failure, "would expire before")
	checkWarnings(t, w.previewNow(announce(inDays(9))).Warnings, "AuthorityEnds",
		"At "+inDays(9), "would be cut off")

	for _, end := range [][]string{{replace}, {announce(inDays(5)), replace}} {
		before, _ := read()
		w.acceptActions(announce(inDays(9)))
		row, hasKey := read()
		fixture.Equal(t, hasKey, true)
		fixture.Equal(t, row.Trusted(validity.NotBefore), before.Cert+row.Cert)
		fixture.Equal(t, row.Trusted(row.Former.Until.Time()), row.Cert)
		checkWarnings(t, w.previewNow(replace).Warnings, "AuthorityEnds AuthorityEnds",
			"announced authority would be cut off too")
		w.acceptActions(end...)
		row, hasKey = read()
		fixture.Equal(t, hasKey || row.Former != nil, false)
	}
	w.acceptActions(announce(inDays(9)))
	w.acceptActions(actionJSON("remove_certificate_authority", nil))
	row, hasKey := read()
	fixture.Equal(t, hasKey || row.Cert != "", false)
}

func TestWhatEndsAFormerCertificate(t *testing.T) {
	var ids, pems []string
	for range 3 {
		user := pki.Issue(t, x509.Certificate{
			NotBefore: time.Unix(0, 0), NotAfter: time.Unix(4e9, 0),
		}, nil)
		ids, pems = append(ids, keys.CertID(user.Cert.Raw)), append(pems, string(user.PEM))
	}
	add := func(i int) string { return actionJSON("set_user", object{"cert": pems[i]}) }
	renew := func(to int) string {
		return actionJSON("renew_user", object{"user_id": ids[0], "cert": pems[to]})
	}
	overlap := func(to int, until any) string {
		return actionJSON("renew_user", object{"user_id": ids[0], "cert": pems[to], "until": until})
	}
	remove := actionJSON("remove_user", object{"user_id": ids[0]})
	w := openThree(t, 2)
	lasts := func() bool {
		tx := w.store.Begin()
		defer tx.Release()
		_, found := tables.FindOverlap(tx, ids[0])
		return found
	}
	w.acceptActions(add(0))
	checkDeadlines(t, w, func(until any) string { return overlap(1, until) })
	for _, end := range [][]string{
		{renew(1)}, {renew(2)}, {overlap(2, inDays(9))}, {remove}, {remove, add(1)},
	} {
		w.acceptActions(overlap(1, inDays(9)))
		w.acceptActions(actionJSON("set_user_data", object{"user_id": ids[0], "user_data": nil}))
		fixture.Equal(t, lasts(), true)
		fixture.Contains(t, w.previewNow(overlap(1, inDays(20))).Failure, "is a user already")
		w.acceptActions(end...)
		fixture.Equal(t, lasts(), false, end)
		w.acceptActions(remove, add(0))
	}
}
