package certs

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"log/slog"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
)

const day = 24 * time.Hour

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Each state begins and ends at the right moment.
func TestStateBoundaries(t *testing.T) {
	type moment = func(keys.Validity) time.Time
	begins := func(d time.Duration) moment {
		return func(w keys.Validity) time.Time { return w.NotBefore.Add(d) }
	}
	ends := func(d time.Duration) moment {
		return func(w keys.Validity) time.Time { return w.NotAfter.Add(d) }
	}
	for _, tt := range []struct {
		what string
		days int
		at   moment
		want State
	}{
		{"just beyond what clocks may differ", 1, begins(-clockTolerance - time.Nanosecond), NotYetValid},
		{"clocks differ", 1, begins(-clockTolerance), ""},
		{"first moment", 1, begins(0), ""},
		{"a day: before the last third", 1, ends(-(day-time.Second)/3 - time.Nanosecond), ""},
		{"a day: the last third", 1, ends(-(day - time.Second) / 3), Soon},
		{"90 days: before the last third", 90, ends(-30*day - time.Nanosecond), ""},
		{"90 days: its last third is a little less than 30 days", 90, ends(-30 * day), ""},
		{"90 days: the last third", 90, ends(-(90*day - time.Second) / 3), Soon},
		{"a year: more than 30 days left", 365, ends(-30*day - time.Nanosecond), ""},
		{"a year: 30 days left", 365, ends(-30 * day), Soon},
		{"last moment", 365, ends(0), Soon},
		{"over", 365, ends(time.Nanosecond), Expired},
		{"long over", 1, ends(3650 * day), Expired},
	} {
		w := keys.ValidForDays(begin, tt.days)
		fixture.Equal(t, StateAt(w, tt.at(w)), tt.want, tt.what)
	}
	// A window that ends before it begins is a mistake. It counts as expired.
	fixture.Equal(t, StateAt(keys.Validity{NotBefore: begin, NotAfter: begin.Add(-day)}, begin),
		Expired, "backwards")
}

// Each sentence says what is wrong, since when or from when on, and what to do next.
func TestSentences(t *testing.T) {
	w := keys.ValidForDays(begin, 90) // ends 2026-03-31T23:59:59Z
	for _, tt := range []struct {
		c    Certificate
		at   time.Time
		want string
	}{
		{Certificate{Service, "", "", true, w, 0}, w.NotAfter.Add(-47*time.Hour - time.Minute),
			"the certificate of the service expires in 47 hours (2026-03-31T23:59:59Z): members should propose set_service_certificate_validity, and hand the new certificate, which GET /node/network shows, to everybody who has the old one"},
		{Certificate{Node, "ab12", "", true, w, 0}, w.NotAfter.Add(-20 * day),
			"the certificate of node ab12 expires in 20 days (2026-03-31T23:59:59Z): members should propose set_node_certificate_validity for it, or set_all_nodes_certificate_validity"},
		{Certificate{Node, "ab12", "", true, w, 0}, begin.Add(-2 * day),
			"the certificate of node ab12 becomes valid in 2 days only (2026-01-01T00:00:00Z), and until then clients refuse it: if a clock was ahead when the nodes started, restart them; otherwise members should propose set_node_certificate_validity for it, or set_all_nodes_certificate_validity with an earlier valid_from"},
		{Certificate{SelfSigned, "ab12", "", true, w, 0}, w.NotAfter.Add(-90 * time.Second),
			"the self-signed certificate of node ab12 expires in 90 seconds (2026-03-31T23:59:59Z): members should propose set_node_certificate_validity for it, or set_all_nodes_certificate_validity"},
		{Certificate{SelfSigned, "ab12", "", false, w, 0}, w.NotAfter.Add(2 * time.Minute),
			"the self-signed certificate of node ab12 expired 2 minutes ago (2026-03-31T23:59:59Z), and clients refuse it: members should trust this node with transition_node_to_trusted, or its operator start it again with a longer node_certificate.initial_validity_days"},
		{Certificate{CABundle, "idp\n", "", true, w, 0}, w.NotAfter.Add(3 * day),
			`the CA certificate bundle "idp\n", with which keys of token issuers are fetched, expired 3 days ago (2026-03-31T23:59:59Z), and keys cannot be fetched with it: members should propose set_ca_cert_bundle with certificates that last`},
	} {
		if got := Check(tt.c, tt.at); got == nil || got.Message != tt.want {
			t.Errorf("got  %+v\nwant %s", got, tt.want)
		}
	}
}

// Fixes the shape that monitors read.
func TestWarningsAreJSON(t *testing.T) {
	w := keys.ValidForDays(begin, 1)
	list := []Certificate{{Service, "", "", true, keys.ValidForDays(begin, 100), 0}, {
		Node, "ab12", "", true, w, 0,
	}}
	got := fixture.Encode(t, Warnings(list, w.NotAfter.Add(90*time.Second+time.Millisecond)))
	const want = `[{"certificate":"node","name":"ab12","state":"expired","not_before":"2026-01-01T00:00:00Z","not_after":"2026-01-01T23:59:59Z","seconds_left":-90,"message":"`
	if !strings.HasPrefix(string(got), want) {
		t.Errorf("got  %s\nwant %s...", got, want)
	}
	if list := Warnings(list, begin); list != nil {
		t.Errorf("nothing is wrong, but %v", list)
	}
}

// TestJournal follows a certificate from its first day to its renewal. It gives a line when
// something changes, and one a day.
func TestJournal(t *testing.T) {
	var j WarningLog
	old, renewed := keys.ValidForDays(begin, 6), keys.ValidForDays(begin.Add(6*day), 90)
	certs := func(w keys.Validity) []Certificate {
		return []Certificate{{Service, "", "", true, w, 0}}
	}
	for _, tt := range []struct {
		at   time.Duration
		list []Certificate
		want string // level and a part of each line
	}{
		{0, certs(old), ""},
		{4 * day, certs(old), "WARN expires in 47 hours"},
		{4*day + time.Minute, certs(old), ""},
		{5*day - time.Nanosecond, certs(old), ""},
		{5 * day, certs(old), "WARN expires in 23 hours"},
		{6*day - time.Second, certs(old), ""},
		{6 * day, certs(old), "ERROR expired a moment ago"},
		{6*day + time.Hour, certs(old), ""},
		{7 * day, certs(old), "ERROR expired 24 hours ago"},
		{7*day + time.Minute, certs(renewed), "INFO the certificate of the service is valid until 2026-04-06T23:59:59Z"},
		{8 * day, certs(renewed), ""},
		// Renewed, but only for hours: another end is another warning.
		{9 * day, certs(keys.ValidForDays(begin.Add(8*day+time.Hour), 1)), "WARN expires in 59 minutes"},
		{9*day + time.Minute, certs(keys.ValidForDays(begin.Add(8*day+2*time.Hour), 1)), "WARN expires in 118 minutes"},
		// The certificate is no longer in the list. When it comes back it is new again.
		{9*day + 2*time.Minute, nil, ""},
		{9*day + 3*time.Minute, certs(keys.ValidForDays(begin.Add(8*day+2*time.Hour), 1)), "WARN expires in 116 minutes"},
		{9*day + 4*time.Minute, certs(keys.ValidForDays(begin.Add(30*day), 1)), "ERROR becomes valid in 20 days"},
	} {
		var got []string
		for _, l := range j.Next(tt.list, begin.Add(tt.at)) {
			got = append(got, l.Level.String()+" "+l.Message)
		}
		level, text, _ := strings.Cut(tt.want, " ")
		switch {
		case tt.want == "" && len(got) == 0:
		case len(got) != 1 || !strings.HasPrefix(got[0], level+" ") ||
			!strings.Contains(got[0], text):
			t.Errorf("after %v: %q, want %q", tt.at, got, tt.want)
		}
	}
}

func TestJournalWrites(t *testing.T) {
	var out bytes.Buffer
	var j WarningLog
	w := keys.ValidForDays(begin, 1)
	j.Log(slog.New(slog.NewTextHandler(&out, nil)),
		[]Certificate{{Service, "", "", true, w, 0}, {Node, "ab12", "", true, w, 0}}, w.NotAfter.Add(time.Minute))
	if got := out.String(); strings.Count(got, "level=ERROR") != 2 ||
		!strings.Contains(got, "set_service_certificate_validity") ||
		!strings.Contains(got, "node ab12") {
		t.Error(got)
	}
}

// pki makes certificates for tables.
type pki struct {
	t   *testing.T
	key *keys.PrivateKey
}

func newPKI(t *testing.T) pki {
	t.Helper()
	key := fixture.Must(keys.Generate(elliptic.P256(), rand.Reader))(t)
	return pki{t, key}
}

func (p pki) cert(name string, from time.Time, days int) string {
	p.t.Helper()
	pem := fixture.Must(keys.ServiceCert(rand.Reader, p.key, "CN="+name,
		keys.ValidForDays(from, days)))(p.t)
	return string(pem)
}

func put(t *testing.T, s *kv.Store, f func(tx *kv.Tx) error) {
	t.Helper()
	tx := s.Begin()
	defer tx.Release()
	fixture.Check(t, f(tx))
	s.Apply(ledger.TxID{View: 2, Seqno: s.Head().Seqno + 1}, tx.WriteSet())
}

// A node watches the service and itself, and the primary watches everything. Certificates that
// cannot be read are left out.
func TestListWatched(t *testing.T) {
	p := newPKI(t)
	s := kv.NewMemory()
	defer s.Close()
	look := func(all bool) string {
		tx := s.Begin()
		defer tx.Release()
		var parts []string
		for _, c := range ListWatched(tx, "self", all) {
			parts = append(parts,
				strings.TrimSpace(string(c.Kind)+" "+c.Name)+" "+c.Window.NotAfter.Format("01-02"))
		}
		return strings.Join(parts, ", ")
	}
	fixture.Equal(t, look(true), "", "empty tables")
	put(t, s, func(tx *kv.Tx) error {
		for id, status := range map[string]tables.NodeStatus{
			"self": tables.NodeTrusted, "other": tables.NodeTrusted, "gone": tables.NodeRetired,
			"new": tables.NodePending, "bad": tables.NodeTrusted, "none": tables.NodeTrusted,
		} {
			fixture.Check(t, tables.Nodes.Put(tx, id, tables.NodeInfo{Status: status}))
		}
		for id, text := range map[string]string{
			"self": p.cert("self", begin, 2), "other": p.cert("other", begin, 3),
			"gone": p.cert("gone", begin, 4), "bad": "-----BEGIN CERTIFICATE-----",
		} {
			tables.EndorsedCerts.Put(tx, id, []byte(text))
		}
		for name, text := range map[string]string{
			"used":    p.cert("a", begin, 20) + "\n" + p.cert("b", begin, 5),
			"rotated": p.cert("a", begin, 1) + p.cert("a", begin, 6),
			"unused":  p.cert("c", begin, 7), "bad": "nothing",
		} {
			fixture.Check(t, tables.CACertBundles.Put(tx, name, text))
		}
		for issuer, row := range map[string]tables.JWTIssuer{
			"https://a": {AutoRefresh: true, CACertBundleName: "used"},
			"https://b": {AutoRefresh: true, CACertBundleName: "rotated"},
			"https://c": {CACertBundleName: "unused"},
			"https://d": {AutoRefresh: true, CACertBundleName: "bad"},
			"https://e": {AutoRefresh: true, CACertBundleName: "absent"},
			"https://f": {AutoRefresh: true, CACertBundleName: "used"}, "https://g": {},
		} {
			fixture.Check(t, tables.JWTIssuers.Put(tx, issuer, row))
		}
		return tables.Service.Put(tx, tables.ServiceInfo{
			Cert: p.cert("service", begin, 1), Status: tables.ServiceOpen,
		})
	})
	fixture.Equal(t, look(false), "service 01-01, node self 01-02", "a backup watches")
	fixture.Equal(t, look(true),
		"service 01-01, node other 01-03, node self 01-02, ca_cert_bundle used 01-05, ca_cert_bundle rotated 01-06", "the primary watches")
	put(t, s, func(tx *kv.Tx) error {
		return tables.Service.Put(tx, tables.ServiceInfo{
			Cert: "no certificate", Status: tables.ServiceOpen,
		})
	})
	fixture.Equal(t, look(false), "node self 01-02", "with a bad service row")
	tx := s.Begin()
	defer tx.Release()
	at := begin.Add(3 * day)
	if w := CheckNode(tx, "self", tables.NodeTrusted, at); w == nil || w.State != Expired {
		t.Errorf("own certificate: %+v", w)
	}
	for id, status := range map[string]tables.NodeStatus{
		"gone": tables.NodeRetired, "new": tables.NodePending, "bad": tables.NodeTrusted,
		"none": tables.NodeTrusted,
	} {
		if w := CheckNode(tx, id, status, at.Add(100*day)); w != nil {
			t.Errorf("%s: %+v", id, w)
		}
	}
}

// Bundles and lists of issuers of any length take bounded work.
func TestBundlesAreBounded(t *testing.T) {
	p := newPKI(t)
	one := p.cert("a", begin, 9)
	if w, ok := bundleWindow([]byte(strings.Repeat(one, 2*maxBundleCerts))); !ok ||
		!w.NotAfter.Equal(keys.ValidForDays(begin, 9).NotAfter) {
		t.Errorf("%v %v", w, ok)
	}
	s := kv.NewMemory()
	defer s.Close()
	put(t, s, func(tx *kv.Tx) error {
		for i := range 2 * maxBundles {
			name := strings.Repeat("x", i+1)
			fixture.Check(t, tables.CACertBundles.Put(tx, name, one))
			fixture.Check(t, tables.JWTIssuers.Put(tx, name,
				tables.JWTIssuer{AutoRefresh: true, CACertBundleName: name}))
		}
		return nil
	})
	tx := s.Begin()
	defer tx.Release()
	fixture.Equal(t, len(ListWatched(tx, "", true)), maxBundles, "bundles")
}
