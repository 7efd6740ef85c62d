package audit

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// TestResumeChunkByChunk audits every recorded ledger one committed chunk at a time. Between two
// chunks it keeps only the JSON of the point.
func TestResumeChunkByChunk(t *testing.T) {
	chunks := 0
	for _, service := range recordedServices(t) {
		full := mustVerify(t, Options{ServiceCert: fullOptions(t, service).ServiceCert},
			filepath.Join(service, "ledger"))
		var at *Point
		var entries uint64
		var signatures, requests, identities int
		for _, f := range full.Files {
			if !f.Committed {
				continue
			}
			dir := composeDir(t, []string{filepath.Base(f.Path)}, filepath.Join(service, "ledger"))
			r := mustVerify(t, Options{Resume: at}, dir)
			if !r.OK() || r.Point == nil {
				t.Fatalf("%s, %s:\n%s", service, f.Path, r.Summary())
			}
			entries, signatures, requests, identities = entries+r.Entries, signatures+r.Signatures,
				requests+r.Requests, identities+r.Identities
			at = roundTripPoint(t, r.Point)
			if at.Root != r.Root || at.Last != r.Last ||
				string(at.ServiceCert()) != r.Service.Cert {
				t.Fatalf("%s: the point is at %v %s, the ledger at %v %s", f.Path, at.Last,
					at.Root.Hex(), r.Last, r.Root.Hex())
			}
			chunks++
		}
		committed := mustVerify(t, Options{CommittedOnly: true}, filepath.Join(service, "ledger"))
		if entries != committed.Entries || signatures != committed.Signatures ||
			requests != committed.Requests || identities != committed.Identities {
			t.Errorf("%s: %d entries, %d signatures, %d requests one by one; in one go:\n%s",
				service, entries, signatures, requests, committed.Summary())
		}
		if at != nil && at.Root != committed.Root {
			t.Errorf("%s: other roots", service)
		}
	}
	if chunks < 90 {
		t.Errorf("only %d chunks were audited", chunks)
	}
}

func roundTripPoint(t *testing.T, p *Point) *Point {
	t.Helper()
	b, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	q := new(Point)
	if err := json.Unmarshal(b, q); err != nil {
		t.Fatal(err)
	}
	return q
}

// TestResumeRefusesUnrelatedFiles audits files that do not follow the point.
func TestResumeRefusesUnrelatedFiles(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "owner_p256")
	from := filepath.Join(service, "ledger")
	at := roundTripPoint(t, mustVerify(t, Options{}, composeDir(t,
		[]string{"ledger_1-2.committed", "ledger_3-7.committed"}, from)).Point)
	try := func(what, want string, files ...string) {
		r := mustVerify(t, Options{Resume: at}, composeDir(t, files, from))
		if r.OK() || r.Point != nil || !hasFinding(r, Invalid, "", want) {
			t.Errorf("%s: no finding %q in\n%s", what, want, r.Summary())
		}
	}
	try("a gap", "entries 8 to 21 are missing", "ledger_22-23.committed")
	try("the same again", "the file begins at 3, though the entries before it reach to 7",
		"ledger_3-7.committed")
	dir := composeDir(t, []string{"ledger_8-21.committed"}, from)
	clean := fixture.File(t, filepath.Join(dir, "ledger_8-21.committed"))
	if r := mustVerify(t, Options{Resume: at}, dir); r.Point == nil {
		t.Fatalf("%s", r.Summary())
	}
	for _, i := range []int{20, len(clean) / 2, len(clean) - 100} {
		b := append([]byte(nil), clean...)
		b[i] ^= 1
		writeFile(t, filepath.Join(dir, "ledger_8-21.committed"), b)
		if r := mustVerify(t, Options{Resume: at}, dir); r.OK() || r.Point != nil {
			t.Errorf("byte %d changed:\n%s", i, r.Summary())
		}
	}
	// Another history that ends at the same place.
	other := roundTripPoint(t, at)
	other.state.Tree[len(other.state.Tree)-1] ^= 1
	if r := mustVerify(t, Options{Resume: roundTripPoint(t, other)},
		composeDir(t, []string{"ledger_8-21.committed"}, from)); r.OK() {
		t.Errorf("another history:\n%s", r.Summary())
	}
	// A service other than the one that the auditor trusts.
	o := Options{Resume: at, ServiceCert: fixture.File(t,
		filepath.Join(fixture.Dir(t, "ccf-services", "trio_log"), "common", "service_cert.pem"))}
	if r := mustVerify(t, o, composeDir(t, []string{"ledger_8-21.committed"}, from)); r.OK() ||
		!hasFinding(r, Invalid, "", "the certificate given is of service") {
		t.Errorf("another service:\n%s", r.Summary())
	}
}

// TestDamagedPoints changes the JSON of a point in every way that a disk may.
func TestDamagedPoints(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "owner_p256")
	dir := composeDir(t, []string{"ledger_1-2.committed", "ledger_3-7.committed"},
		filepath.Join(service, "ledger"))
	good, err := json.Marshal(mustVerify(t, Options{}, dir).Point)
	if err != nil {
		t.Fatal(err)
	}
	next := composeDir(t, []string{"ledger_8-21.committed"}, filepath.Join(service, "ledger"))
	text := string(good)
	for _, bad := range []string{
		"{}", "null", `{"last":"2.7"}`, strings.Replace(text, `"last":"2.7"`, `"last":"2.6"`, 1),
		strings.Replace(text, `"tree":"`, `"tree":"AAAA`, 1),
		strings.Replace(text, `"service":{`, `"service":null,"x":{`, 1), text[:len(text)/2],
	} {
		if err := json.Unmarshal([]byte(bad), new(Point)); err == nil {
			t.Errorf("taken: %.80s", bad)
		}
	}
	for _, bad := range []string{
		strings.Replace(text, "BEGIN CERT", "BEGIN CART", 1),
		strings.Replace(text, `"signed_root":"`, `"signed_root":"zz`, 1),
		strings.Replace(text, `"nodes":{`, `"nodes":{"n":null,`, 1),
		strings.Replace(text, `"members":{`, `"members":{"m":"AAAA",`, 1),
		strings.Replace(text, `"last_root":"0`, `"last_root":"`, 1),
	} {
		p := new(Point)
		if err := json.Unmarshal([]byte(bad), p); err != nil {
			t.Errorf("%v: %.80s", err, bad)
			continue
		}
		if _, err := Verify([]string{next}, Options{Resume: p}); !errors.Is(err, ErrPoint) {
			t.Errorf("%v: %.80s", err, bad)
		}
	}
}

// TestSeqnoSet compares with a map.
func TestSeqnoSet(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var s seqnoSet
	in := map[ledger.Seqno]bool{}
	at := ledger.Seqno(0)
	for range 5000 {
		at += 1 + rng.Uint64N(300)*rng.Uint64N(2)
		s.add(at)
		in[at] = true
	}
	s.add(at) // already there
	for i := ledger.Seqno(0); i < at+5; i++ {
		if s.has(i) != in[i] {
			t.Fatalf("%d: %t", i, s.has(i))
		}
	}
	if len(s.deltas) > 2*5000 || len(s.marks) > 5000/seqnosPerMark+1 {
		t.Errorf("%d bytes, %d marks", len(s.deltas), len(s.marks))
	}
}

// TestResumeWithUnreadableFile continues with a file that holds nothing readable.
func TestResumeWithUnreadableFile(t *testing.T) {
	service := fixture.Dir(t, "ccf-services", "owner_p256")
	at := mustVerify(t, Options{},
		composeDir(t, []string{"ledger_1-2.committed", "ledger_3-7.committed"},
			filepath.Join(service, "ledger"))).Point
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "ledger_8-21.committed"), make([]byte, 30))
	if r := mustVerify(t, Options{Resume: at}, dir); r.OK() || r.Point != nil || r.Entries != 0 {
		t.Errorf("%s", r.Summary())
	}
}
