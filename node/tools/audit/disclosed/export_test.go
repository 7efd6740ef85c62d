package disclosed

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/ledger/disclosure"
	"concordat/node/tools/audit/rowtext"
	"concordat/tests/fixture"
)

func formatCSV(t *testing.T, rows ...disclosure.Row) string {
	var columns Columns
	columns.Observe(&Page{Rows: rows})
	var out bytes.Buffer
	write := fixture.Must(columns.CSV(&out))(t)
	for _, row := range rows {
		row.View, row.Seqno, row.SignedAt = 2, 10, march(1)
		fixture.Check(t, write(newRecord("t", &row)))
	}
	return out.String()
}

func TestEachFieldOfAnyRowGetsAColumn(t *testing.T) {
	const start = `2,10,2026-03-01T00:00:00Z,"t",`
	fixture.SlicesEqual(t, strings.Split(formatCSV(t,
		disclosure.Row{Key: []byte{0, 1}, Value: []byte(`{"n":-12345678901234567890,"key":"=1"}`)},
		disclosure.Row{Key: []byte("0x0001"), Value: []byte(`{"=a":[1],"n":null}`)},
		disclosure.Row{Key: []byte("007"), Value: []byte("-5")},
		disclosure.Row{Key: []byte("k"), Removed: true},
	), "\r\n"), []string{
		"\ufeff" + `view,seqno,signed_at,table,change,key,value,"value_key","value_n","value_=a"`,
		start + `"write","0x0001","{""n"":-12345678901234567890,""key"":""=1""}","'=1",-12345678901234567890,`,
		start + `"write","0x307830303031","{""=a"":[1],""n"":null}",,,"[1]"`,
		start + `"write","'007",-5,,,`,
		start + `"remove","k","",,,`, "",
	})
}

func TestTextStaysText(t *testing.T) {
	for _, text := range []string{
		"=1+1", "+A1", "-A1", "@SUM(A1)", "\t=A1", "\r=A1", "\n=A1", " =A1", "\u200b=A1", "＝A1",
		"#N/A", "'a", "0012", "1e5", "3/4", "2026-03-01", "50%", "TRUE",
		"SEPT2", "March 2026", "1-dec", "Oct 4, 2026 9:30 am", "5 PM", "true ", "1\u00a0000",
		"2026-03-01T09:30",
	} {
		fixture.Equal(t, string(appendText(nil, text)), `,"'`+text+`"`)
	}
	for _, text := range []string{"", "rent-1", "a=1", "Müller, 5 €", "e", "May", "Martin 2", "t7"} {
		fixture.Equal(t, string(appendText(nil, text)), `,"`+text+`"`)
	}
}

func TestUsersCannotAddColumnsWithoutEnd(t *testing.T) {
	var columns Columns
	for i := range maxFieldColumns + 1 {
		fixture.Equal(t, columns.Overflowed, false)
		columns.Observe(&Page{Rows: []disclosure.Row{{Value: fmt.Appendf(nil, `{"%d":1}`, i)}}})
	}
	fixture.Equal(t, columns.Overflowed && len(columns.names) == maxFieldColumns, true)
}

// FuzzExport: any row is one record without a formula, from which key and value can be read back.
func FuzzExport(f *testing.F) {
	f.Add([]byte("'=\"\n,"), []byte(`{"a\",":"\r=1","b":{"c":-1},"":"\u0000"}`))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		row := disclosure.Row{Key: key, Value: value}
		fixture.Check(t, fixture.Must(JSONLines(io.Discard))(t)(newRecord("t", &row)))
		records := fixture.Must(csv.NewReader(strings.NewReader(formatCSV(t, row))).ReadAll())(t)
		fixture.Equal(t, len(records), 2)
		for i, want := range [][]byte{key, value} { // the reader drops CR before LF
			fixture.Equal(t, strings.TrimPrefix(records[1][5+i], "'"),
				strings.ReplaceAll(rowtext.Format(want), "\r\n", "\n"))
		}
		for _, cell := range append(records[0], records[1]...) {
			fixture.Equal(t, strings.IndexAny(cell, "=+@\t\r") == 0, false, cell)
		}
	})
}

func TestAnExportNamesItsGapsAndAppearsWhole(t *testing.T) {
	v := loadVectors(t)
	folder, dir := v.folder(t, "1", "huge-row", "3"), t.TempDir()
	chain, file := fixture.Must(folder.Walk(ignorePage))(t), filepath.Join(dir, "rows.jsonl")
	fixture.Fails(t, v.folder(t, "1").Export(t.Context(), chain, file, JSONLines),
		"the pages changed")
	stopped, stop := context.WithCancel(t.Context())
	stop()
	fixture.Fails(t, folder.Export(stopped, chain, file, JSONLines), context.Canceled)
	fixture.Equal(t, len(fixture.Must(os.ReadDir(dir))(t)), 0)

	fixture.Check(t, folder.Export(t.Context(), chain, file, JSONLines))
	lines := strings.Split(string(fixture.File(t, file)), "\n")
	fixture.Equal(t, len(lines), 10)
	fixture.SlicesEqual(t, lines[:2], []string{
		`{"seqno":17,"table":"transfers","change":"gap","key":"","value":"seqnos 17 to 17: a row is too large for a page"}`,
		`{"view":2,"seqno":7,"signed_at":"2026-03-01T00:00:00Z","table":"transfers","change":"write","key":"t7","value":"{\"amount\":7}","fields":{"amount":7}}`,
	})
}
