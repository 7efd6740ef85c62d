package explorer

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

var ctx = context.Background()

// openRecorded opens a recorded service, or its ledger in another folder.
func openRecorded(t *testing.T, service, dir string) *Explorer {
	t.Helper()
	from := fixture.Dir(t, "ccf-services", service)
	if dir == "" {
		dir = filepath.Join(from, "ledger")
	}
	o := Options{
		Ledger:      []string{dir},
		ServiceCert: fixture.File(t, filepath.Join(from, "common", "service_cert.pem")),
	}
	return fixture.Must(Open(ctx, o))(t)
}

// listAllRows reads a list page by page.
func listAllRows(t *testing.T, x *Explorer, q Query) (rows []Row) {
	t.Helper()
	for {
		p := fixture.Must(x.Transactions(ctx, q))(t)
		rows = append(rows, p.Items...)
		if q.At = p.Next; q.At == 0 {
			return rows
		}
	}
}

func listEvents(t *testing.T, x *Explorer, q Query) *Page[*GovernanceEvent] {
	t.Helper()
	return fixture.Must(x.Events(q))(t)
}

// TestEveryTransactionIsListedAndProven pages through recorded ledgers in both directions, and
// computes the signed root again from each transaction's path.
func TestEveryTransactionIsListedAndProven(t *testing.T) {
	for _, service := range []string{"solo_js", "owner_p256"} {
		x := openRecorded(t, service, "")
		if o := x.Overview(); o.Verdict != "valid" || o.Governance.Discrepancies != 0 {
			t.Errorf("%s: %+v", service, o)
		}
		rows := listAllRows(t, x, Query{Limit: 7})
		newest := listAllRows(t, x, Query{Limit: 9, Newest: true})
		slices.Reverse(newest)
		if len(rows) != int(x.report.Entries) || !reflect.DeepEqual(rows, newest) {
			t.Errorf("%s: %d and %d rows of %d", service, len(rows), len(newest), x.report.Entries)
		}
		for i, row := range rows {
			if row.Verdict != "proven" || row.Seqno != uint64(i+1) {
				t.Errorf("%+v", row)
			}
			if i%5 != 0 || row.Seqno == x.report.Last.Seqno {
				continue // no signature covers the last one
			}
			tx := fixture.Must(x.Transaction(ctx, fixture.Must(ledger.ParseTxID(row.ID))(t)))(t)
			if tx.Proof == nil || foldProof(t, tx.Proof) != tx.Proof.Root {
				t.Errorf("%s: %+v", row.ID, tx.Proof)
			}
		}
	}
}

func foldProof(t *testing.T, p *Proof) string {
	digest := func(s string) (d ledger.Digest) {
		copy(d[:], fixture.Must(hex.DecodeString(s))(t))
		return d
	}
	var path []merkle.Step
	for _, s := range p.Path {
		path = append(path, merkle.Step{Left: s.Left, Hash: digest(s.Hash)})
	}
	return merkle.Fold(digest(p.Leaf), path).Hex()
}

// TestOneTransactionInFull: of a private part only the size is told, and of a public row what stood
// there before.
func TestOneTransactionInFull(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	tx := fixture.Must(x.Transaction(ctx, ledger.TxID{View: 2, Seqno: 31}))(t)
	if tx.Private == 0 || len(tx.Changes) != 0 || tx.Kind != Application {
		t.Errorf("%+v", tx)
	}
	tx = fixture.Must(x.Transaction(ctx, ledger.TxID{View: 2, Seqno: 159}))(t)
	i := slices.IndexFunc(tx.Changes, func(c Change) bool {
		return c.Table == "public:ccf.gov.constitution"
	})
	if i < 0 || tx.Changes[i].Unknown || tx.Changes[i].Before == nil ||
		!strings.Contains(*tx.Changes[i].Before, "export function validate") ||
		tx.Event.State != "Accepted" || !slices.Contains(tx.Changes[i].Lines, "+// tail") ||
		!slices.Contains(tx.Event.Voters, "member3 (e65452e9): yes") {
		t.Errorf("the constitution: %d, %+v", i, tx.Event)
	}
	for _, id := range []ledger.TxID{{View: 3, Seqno: 31}, {View: 2, Seqno: 999}} {
		if _, err := x.Transaction(ctx, id); !errors.Is(err, ErrNoTransaction) {
			t.Errorf("%v: %v", id, err)
		}
	}
}

// TestOneByteChanged: that transaction is altered, all others stay proven, and the cause is first.
func TestOneByteChanged(t *testing.T) {
	for at, want := range map[int]string{
		100: Application, ledger.HeaderSize + ledger.TagSize: Unreadable,
	} {
		dir := copyLedger(t)
		flipByte(t, filepath.Join(dir, "ledger_13-44.committed"), 13625+at) // in 2.31
		x := openRecorded(t, "solo_js", dir)
		if o := x.Overview(); o.Verdict != "altered" || o.Causes[0].Severity != "invalid" ||
			o.Causes[0].ID != "2.31" || !reflect.DeepEqual(o.Verdicts, []Stretch{
			{1, 30, "proven"}, {31, 31, "altered"}, {32, 172, "proven"},
		}) {
			t.Errorf("%+v", o)
		}
		for _, row := range listAllRows(t, x, Query{}) {
			if (row.Verdict == "altered") != (row.Seqno == 31) || row.Seqno == 31 && row.Kind != want ||
				row.Seqno != 31 && row.Verdict != "proven" {
				t.Errorf("%+v", row)
			}
		}
		if tx, err := x.Transaction(ctx, ledger.TxID{Seqno: 31}); err != nil || tx.Proof != nil {
			t.Errorf("%+v, %v", tx, err)
		}
	}
}

func copyLedger(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range fixture.Glob(t, "ccf-services/solo_js/ledger/ledger_*") {
		write(t, filepath.Join(dir, filepath.Base(name)), fixture.File(t, name))
	}
	return dir
}

func write(t *testing.T, name string, b []byte) {
	if err := os.WriteFile(name, b, 0o600); err != nil {
		t.Fatal(err)
	}
}

func flipByte(t *testing.T, name string, at int) {
	b := fixture.File(t, name)
	b[at] ^= 1
	write(t, name, b)
}

// TestFilesExchangedAfterTheAudit: nothing is shown that was not verified.
func TestFilesExchangedAfterTheAudit(t *testing.T) {
	dir := copyLedger(t)
	x := openRecorded(t, "solo_js", dir)
	flipByte(t, filepath.Join(dir, "ledger_13-44.committed"), 13625+100)
	if _, err := x.Transaction(ctx, ledger.TxID{View: 2, Seqno: 31}); !errors.Is(err, ErrChanged) {
		t.Errorf("%v", err)
	}
	if _, err := x.Transactions(ctx, Query{}); !errors.Is(err, ErrChanged) {
		t.Errorf("%v", err)
	}
	if err := os.Remove(filepath.Join(dir, "ledger_171")); err != nil {
		t.Fatal(err)
	}
	if _, err := x.Transaction(ctx, ledger.TxID{View: 2, Seqno: 171}); !errors.Is(err, ErrChanged) {
		t.Errorf("%v", err)
	}
}

// TestWhatMembersDid filters transactions and events by member, proposal, kind and table.
func TestWhatMembersDid(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	hits := fixture.Must(x.Search(ctx, "d8bd72cc…"))(t)
	if len(hits) != 1 || hits[0].Kind != "proposal" {
		t.Fatalf("%+v", hits)
	}
	events := listEvents(t, x, Query{Proposal: hits[0].ID}).Items
	if len(events) < 3 || events[0].Kind != "proposal" || events[len(events)-1].State != "Accepted" {
		t.Errorf("%+v", events)
	}
	for _, row := range listAllRows(t, x, Query{Proposal: hits[0].ID}) {
		if row.Kind != Governance || !strings.Contains(row.Sentence, "d8bd72cc") {
			t.Errorf("%+v", row)
		}
	}
	if rows := listAllRows(t, x, Query{Table: "public:ccf.gov.constitution"}); len(rows) != 2 {
		t.Errorf("%+v", rows)
	}
	member := fixture.Must(x.Search(ctx, "member3"))(t)
	if len(member) != 1 || member[0].Kind != "member" ||
		len(listEvents(t, x, Query{Member: member[0].ID, Limit: 3, Newest: true}).Items) != 3 {
		t.Errorf("%+v", member)
	}
	first := listEvents(t, x, Query{Limit: 10})
	second := listEvents(t, x, Query{Limit: 10, At: first.Next})
	if first.Next == 0 || first.Items[9].ID == second.Items[0].ID {
		t.Errorf("%+v, %+v", first.Items[9], second.Items[0])
	}
	if hits = fixture.Must(x.Search(ctx, "2.31"))(t); len(hits) != 1 || hits[0].ID != "2.31" {
		t.Errorf("%+v", hits)
	}
}

// TestEvidenceFromElsewhere compares receipts and snapshots with the ledger.
func TestEvidenceFromElsewhere(t *testing.T) {
	x, other := openRecorded(t, "solo_js", ""), openRecorded(t, "owner_p256", "")
	receipts := fixture.Glob(t, "ccf-services/solo_js/receipts/2.15.json")
	for _, name := range receipts {
		b := fixture.File(t, name)
		if e := fixture.Must(x.Receipt(ctx, b))(t); !e.Valid || e.ID != "2.15" {
			t.Errorf("%s: %+v", name, e)
		}
		if e := fixture.Must(other.Receipt(ctx, b))(t); e.Valid {
			t.Errorf("%s in another ledger: %+v", name, e)
		}
	}
	for _, name := range fixture.Glob(t, "ccf-services/solo_js/snapshots/*.committed") {
		b := fixture.File(t, name)
		if e := fixture.Must(x.Snapshot(ctx, filepath.Base(name), b))(t); !e.Valid {
			t.Errorf("%s: %+v", name, e)
		}
		if e := fixture.Must(other.Snapshot(ctx, filepath.Base(name), b))(t); e.Valid {
			t.Errorf("%s in another ledger: %+v", name, e)
		}
		b[len(b)/3] ^= 1
		if e := fixture.Must(x.Snapshot(ctx, filepath.Base(name), b))(t); e.Valid {
			t.Errorf("%s with another byte: %+v", name, e)
		}
	}
}

// TestAnswersAreJSON: pages get every answer as JSON, with lists that are never null.
func TestAnswersAreJSON(t *testing.T) {
	x := openRecorded(t, "owner_p256", "")
	for _, v := range []any{
		x.Overview(), fixture.Must(x.Transactions(ctx, Query{Table: "none"}))(t),
		fixture.Must(x.Transaction(ctx, ledger.TxID{View: 2, Seqno: 2}))(t),
		fixture.Must(x.Search(ctx, "none"))(t), listEvents(t, x, Query{Member: "none"}),
	} {
		if b, err := json.Marshal(v); err != nil || strings.Contains(string(b), "null") {
			t.Errorf("%s, %v", b, err)
		}
	}
}
