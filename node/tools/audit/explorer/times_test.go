package explorer

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/tests/fixture"
)

// TestTimesAreThoseOfCoveringSignatures: what no signature proves has none.
func TestTimesAreThoseOfCoveringSignatures(t *testing.T) {
	dir := copyLedger(t)
	flipByte(t, filepath.Join(dir, "ledger_13-44.committed"), 13625+100) // in 2.31
	x := openRecorded(t, "solo_js", dir)
	for _, row := range listAllRows(t, x, Query{FoldSignatures: true}) {
		tx := fixture.Must(x.Transaction(ctx, ledger.TxID{Seqno: row.Seqno}))(t)
		fixture.Equal(t, row.Time == "", row.Seqno == 31, row.ID)
		if tx.Proof != nil {
			fixture.Equal(t, row.Time, tx.Proof.SignedAt, row.ID)
		}
	}
}

func TestOnlyGoodSignaturesAreFolded(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	p := fixture.Must(x.Transactions(ctx, Query{FoldSignatures: true, Limit: maxLimit}))(t)
	fixture.Equal(t, p.Folded, x.report.Signatures)
	fixture.Equal(t, p.Folded+len(p.Items), int(x.report.Entries))
	fixture.Equal(t, slices.ContainsFunc(p.Items, func(r Row) bool {
		return slices.Contains(r.Actions, "set_constitution")
	}), true, "a row names what a proposal does")
	asked := listAllRows(t, x, Query{FoldSignatures: true, Kind: Signature})
	fixture.Equal(t, len(asked), x.report.Signatures)
	q := Query{FoldSignatures: true}
	fixture.Equal(t, q.foldsRow(&Row{Kind: Signature, Verdict: "altered"}), false)
}

func TestAValidLedgerNamesItsPlatform(t *testing.T) {
	o := openRecorded(t, "solo_js", "").Overview()
	if o.Verdict != "valid" || !slices.Equal(o.Platforms, []string{audit.Virtual}) ||
		!strings.Contains(o.Unprotected, "protects nothing from the operator") {
		t.Errorf("%+v", o)
	}
	for platforms, warns := range map[string]bool{
		"": true, "SGX unknown": true, "SEV-SNP virtual": true, "SEV-SNP TDX": false,
	} {
		fixture.Equal(t, describeUnprotected(strings.Fields(platforms)) != "", warns, platforms)
	}
}

// The clock goes back and forth between two months.
func TestEachTransactionIsInOnePeriod(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	x.days = nil
	for i := range x.times {
		at := time.Date(2026, 3, 31, 23, 59, 59+i%2, 0, time.UTC)
		x.times[i].unix = at.Unix()
		x.days.addSignature(x.times[i].seqno, at)
	}
	total := 0
	for _, month := range []string{"2020-01", "2026-03", "2026-04"} {
		for _, row := range listAllRows(t, x, Query{From: month, To: month}) {
			fixture.Equal(t, row.Time[:7], month, row.ID)
			total++
		}
		for _, ev := range listEvents(t, x, Query{From: month, To: month}).Items {
			fixture.Equal(t, ev.Time[:7], month, ev.ID)
		}
	}
	fixture.Equal(t, total, int(x.report.Entries))
	x.times[0].unix = 0
	fixture.Equal(t, fixture.Must(x.Transactions(ctx, Query{From: "2026-03"}))(t).Untimed, 2)
}

func TestAPrivateTableDoesNotLookEmpty(t *testing.T) {
	x := openRecorded(t, "solo_js", "")
	private := slices.DeleteFunc(listAllRows(t, x, Query{}), func(r Row) bool {
		return r.Private == 0
	})
	for table, want := range map[string]int{"records": len(private), "public:records": 0} {
		fixture.Equal(t, fixture.Must(x.Transactions(ctx, Query{Table: table}))(t).Unopened, want)
	}
}
