package recoveryplan

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// The operator names the certificate of an earlier service, and one copy shows a later one: in its
// ledger, or in files that were set aside.
func TestALaterServiceIsNotOverlooked(t *testing.T) {
	dir, _ := recordedService(t, "recover_twice_log")
	whole := mustSurvey(t, Options{}, dir).Best
	began := fixture.Must(ledger.ParseTxID(whole.Service.Created))(t).Seqno
	earlier := func(name string) bool { n, _ := chunk.ParseName(name); return n.First < began }
	old := copyLedger(t, dir, earlier)
	o := Options{
		Service: pki.Parse(t, []byte(mustSurvey(t, Options{}, old).Best.Service.Certificate)),
	}
	if p := mustSurvey(t, o, old); !p.Safe {
		t.Fatalf("%q", p.Warnings)
	}
	if p := mustSurvey(t, o, old, dir); p.Safe ||
		!hasWarning(p, "recover from a copy of that service") {
		t.Errorf("%q", p.Warnings)
	}
	later := copyLedger(t, dir, func(name string) bool { return !earlier(name) })
	fixture.Check(t, os.Rename(later, filepath.Join(old, "prefetched")))
	if p := mustSurvey(t, o, old); p.Safe ||
		!hasWarning(p, "shows that a later service was opened") {
		t.Errorf("%q", p.Warnings)
	}
}
