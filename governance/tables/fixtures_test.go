package tables_test

import (
	"bytes"
	"path/filepath"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
)

func ledgers(t *testing.T) []string {
	t.Helper()
	return append(fixture.Glob(t, "ccf-services/*/ledger*"),
		fixture.Glob(t, "ccf-ledgers/*/ledger")...)
}

// Reads every row of every framework table that CCF services wrote, and writes it again. Rows of
// native code must give the same bytes, and rows of a script the same bytes except for the order of
// keys.
func TestEveryRecordedRow(t *testing.T) {
	rows := map[string]int{}
	for _, dir := range ledgers(t) {
		t.Run(filepath.Base(filepath.Dir(dir))+"/"+filepath.Base(dir), func(t *testing.T) {
			d, err := chunk.OpenDir(dir)
			fixture.Check(t, err)
			err = d.Entries(func(seqno ledger.Seqno, b []byte) error {
				entry, err := ledger.ParseEntry(b)
				if err != nil {
					return err
				}
				for _, m := range entry.Public.Writes {
					checkRows(t, seqno, m, rows)
				}
				return nil
			})
			fixture.NoError(t, err)
		})
	}
	for _, name := range []string{
		tables.Constitution, tables.ServiceInfoTable, tables.MembersInfo, tables.NodesInfo,
		tables.ProposalsInfoTable, tables.SignaturesTable,
		tables.RecoverySharesTable, tables.HistoricalSecretTable, tables.EncryptedSecretsTable,
		tables.IdentityEndorsementTable, tables.EndpointsTable,
	} {
		if rows[name] == 0 {
			t.Errorf("no row of %s was seen", name)
		}
	}
}

func checkRows(t *testing.T, seqno ledger.Seqno, m ledger.MapWrites, rows map[string]int) {
	if !bytes.HasPrefix([]byte(m.Name), []byte(tables.FrameworkPublicPrefix)) {
		return
	}
	table, ok := tables.Find(m.Name)
	if !ok {
		t.Errorf("entry %d: table %s is not described", seqno, m.Name)
		return
	}
	for _, w := range m.Writes {
		rows[m.Name]++
		if table.Single && !bytes.Equal(w.Key, tables.Z8) {
			t.Errorf("entry %d: %s has key %x", seqno, m.Name, w.Key)
		}
		if table.Reencode == nil {
			continue
		}
		got, err := table.Reencode(w.Value)
		if err != nil {
			t.Errorf("entry %d: %s %q: %v\n%s", seqno, m.Name, w.Key, err, w.Value)
			continue
		}
		want := w.Value
		if !bytes.Equal(got, want) && table.Writer == tables.Script {
			want = sorted(t, want)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("entry %d: %s %q\nwrote %s\n want %s", seqno, m.Name, w.Key, got, want)
		}
	}
}

// sorted also proves that the row is compact JSON as a script writes it.
func sorted(t *testing.T, row []byte) []byte {
	doc, err := jsondoc.Parse(row)
	if err != nil {
		t.Error(err)
		return nil
	}
	fixture.SlicesEqual(t, doc.Append(nil), row, "row is not in the form a script writes")
	return doc.Canonical().Append(nil)
}
