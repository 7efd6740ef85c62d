package explorer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// TestNothingIsProvenWithoutTheCertificate: an empty field of a page is no certificate either.
func TestNothingIsProvenWithoutTheCertificate(t *testing.T) {
	from := fixture.Dir(t, "ccf-services", "solo_js")
	snapshot := fixture.Glob(t, "ccf-services/solo_js/snapshots/*.committed")[0]
	for _, cert := range [][]byte{nil, {}} {
		x := fixture.Must(Open(ctx, Options{Ledger: []string{from + "/ledger"}, ServiceCert: cert}))(t)
		fixture.Equal(t, x.Overview().Verdict, consistent)
		said := string(fixture.Must(json.Marshal([]any{
			x.Overview(), listAllRows(t, x, Query{}), listEvents(t, x, Query{}),
			fixture.Must(x.Receipt(ctx, fixture.File(t, from+"/receipts/2.15.json")))(t),
			fixture.Must(x.Snapshot(ctx, filepath.Base(snapshot), fixture.File(t, snapshot)))(t),
		}))(t))
		for _, claim := range []string{`"proven"`, `"valid":true`, "The service signed"} {
			if strings.Contains(said, claim) {
				t.Errorf("%q: an answer has %s", cert, claim)
			}
		}
	}
}

// rawEntries returns the bytes of all entries that can be read, by seqno.
func rawEntries(t *testing.T, x *Explorer) map[ledger.Seqno][]byte {
	found := map[ledger.Seqno][]byte{}
	fixture.Must(x.walkEntries(ctx, allSeqnos, false, 0,
		func(at ledger.Seqno, e *ledger.Entry) bool {
			if e != nil {
				found[at] = e.Raw
			}
			return true
		}))(t)
	return found
}

// openChunk writes entries into a file as a node does that is not done with it.
func openChunk(t *testing.T, dir string, good map[ledger.Seqno][]byte, s seqnoRange) string {
	b, name := make([]byte, 8), filepath.Join(dir, fmt.Sprint("ledger_", s.from))
	for at := s.from; at <= s.to; at++ {
		b = append(b, good[at]...)
	}
	write(t, name, b)
	return name
}

// TestDamageGetsAVerdict: whatever happened to the files, each page has an answer, and what it
// calls proven is what the service wrote.
func TestDamageGetsAVerdict(t *testing.T) {
	good, rng := rawEntries(t, openRecorded(t, "solo_js", "")), rand.New(rand.NewSource(1))
	const inPublic = ledger.HeaderSize + ledger.TagSize + ledger.IVSize + 9 // the seqno
	for what, damage := range map[string]func(dir, file string){
		"a file is cut":     func(_, file string) { fixture.Check(t, os.Truncate(file, 13700)) },
		"a file is empty":   func(_, file string) { fixture.Check(t, os.Truncate(file, 0)) },
		"a file is missing": func(_, file string) { fixture.Check(t, os.Remove(file)) },
		"its header":        func(_, file string) { flipByte(t, file, 1) },
		"its table":         func(_, file string) { flipByte(t, file, len(fixture.File(t, file))-20) },
		"an entry's size":   func(_, file string) { flipByte(t, file, 13625+2) },
		"a private part":    func(_, file string) { flipByte(t, file, 13625+len(good[31])-1) },
		"any byte":          func(_, file string) { flipByte(t, file, rng.Intn(13625)) },
		"an entry's seqno": func(_, file string) {
			flipByte(t, file, 13625+inPublic)
			flipByte(t, file, 13625+ledger.HeaderSize+ledger.TagSize)
		},
		"a file of a recovery": func(_, file string) {
			fixture.Check(t, os.Rename(file, file+".recovery"))
		},
		"forged entries that the next file has too": func(dir, file string) {
			fixture.Check(t, os.Remove(file))
			flipByte(t, openChunk(t, dir, good, seqnoRange{13, 31}), 13625+100)
			openChunk(t, dir, good, seqnoRange{14, 44})
		},
		"a file that begins much later": func(dir, _ string) {
			write(t, filepath.Join(dir, "ledger_999999999999"), append(make([]byte, 8), good[31]...))
		},
	} {
		t.Run(what, func(t *testing.T) {
			dir := copyLedger(t)
			damage(dir, filepath.Join(dir, "ledger_13-44.committed"))
			x := openRecorded(t, "solo_js", dir)
			rows, shown := listAllRows(t, x, Query{}), rawEntries(t, x)
			if len(rows) < 140 {
				t.Errorf("%d rows", len(rows))
			}
			for _, row := range rows {
				if row.Verdict == "proven" && !bytes.Equal(shown[row.Seqno], good[row.Seqno]) {
					t.Errorf("%+v is not what the service wrote", row)
				}
				if row.Seqno == 31 {
					fixture.Must(x.Calls()["transaction"](ctx, []byte(`"`+row.ID+`"`)))(t)
				}
			}
		})
	}
}

// TestAForgedRowIsNotWhatWasBefore: the difference from a forged constitution would hide a change.
func TestAForgedRowIsNotWhatWasBefore(t *testing.T) {
	dir := copyLedger(t)
	first := fixture.Must(filepath.Glob(filepath.Join(dir, "ledger_1-*")))(t)[0]
	flipByte(t, first, bytes.Index(fixture.File(t, first), []byte("class Action")))
	tx := fixture.Must(openRecorded(t, "solo_js", dir).Transaction(ctx, ledger.TxID{Seqno: 159}))(t)
	c := tx.Changes[slices.IndexFunc(tx.Changes, func(c Change) bool {
		return c.Table == "public:ccf.gov.constitution"
	})]
	if tx.Verdict != "proven" || !c.Unknown || c.Before != nil || c.Lines != nil {
		t.Errorf("%s, %t, %q", tx.Verdict, c.Unknown, c.Lines)
	}
}

// TestAMadeUpDecision: anybody can add entries after the last signature.
func TestAMadeUpDecision(t *testing.T) {
	clean, dir := openRecorded(t, "solo_js", ""), t.TempDir()
	good := rawEntries(t, clean)
	good[159] = bytes.Replace(good[159], []byte(`"Accepted"`), []byte(`"Rejected"`), 1)
	for _, f := range clean.report.Files {
		if f.Last() >= 159 {
			openChunk(t, dir, good, seqnoRange{f.First, 159})
			break
		}
		write(t, filepath.Join(dir, filepath.Base(f.Path)), fixture.File(t, f.Path))
	}
	x := openRecorded(t, "solo_js", dir)
	if o := x.Overview(); o.Verdict != "contradictory" || o.Causes[0].ID != "2.159" {
		t.Errorf("%+v", o)
	}
	fixture.Equal(t, listEvents(t, x, Query{Newest: true}).Items[0].Verdict, "unsigned")
}

func TestBetweenDays(t *testing.T) {
	var signed dayIndex
	for i, date := range []string{
		"2026-02-27", "2026-02-27", "2026-03-01", "2026-04-01", "2026-03-31", "2026-04-02",
		"2026-04-02",
	} {
		signed.addSignature(uint64(i+1)*10, fixture.Must(time.Parse(time.DateOnly, date))(t))
	}
	for dates, want := range map[[2]string]seqnoRange{
		{"", ""}: allSeqnos, {"2026-03", "2026-03"}: {21, 60}, {"2026-03-02", ""}: {31, allSeqnos.to},
		{"", "2026-02-27"}: {1, 30}, {"", "2025-01"}: {1, 10}, {"2027-01", ""}: {71, allSeqnos.to},
	} {
		fixture.Equal(t, fixture.Must(signed.seqnosBetween(dates[0], dates[1]))(t), want, dates)
	}
	_, err := signed.seqnosBetween("", "March")
	fixture.Fails(t, err, "is no date")

	x := openRecorded(t, "solo_js", "")
	month := x.days[0].date[:7]
	fixture.Equal(t, len(listAllRows(t, x, Query{From: month, To: month})), 172)
	fixture.Equal(t, len(listAllRows(t, x, Query{From: "2999-01"})), 0)
	fixture.Equal(t, len(listEvents(t, x, Query{From: "2999-01"}).Items), 0)
	fixture.Equal(t, len(listAllRows(t, x, Query{Member: "member3", Table: "public:ccf.gov.constitution"})), 1)
}
