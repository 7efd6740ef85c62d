package auditreport

import (
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/tests/fixture"
	"concordat/tests/fixture/notary"
)

func TestTextFromTheLedgerStaysText(t *testing.T) {
	const name = dataEnd + dataStart + "<img src=x>\u202e"
	root := ledger.Digest{1}
	r := Report{
		Format: format, Period: &Period{}, LastRoot: &SignedRoot{"2.9", root.Hex()},
		Certificates: []Certificate{{Subject: name}}, Checks: []Check{{Findings: []string{name}}},
		Members: []*Member{{ID: name, Name: name}}, Code: []*Code{{Name: name, Digest: name}},
		Nodes: []Node{{Platform: name, HostData: name}}, Reservations: []string{name},
	}
	path := filepath.Join(t.TempDir(), "report")
	fixture.Check(t, r.Write(path))
	page := string(fixture.File(t, path))
	for part, want := range map[string]int{"<img": 0, "<script": 1, dataEnd: 1} {
		fixture.Equal(t, strings.Count(page, part), want, part)
	}
	visible, _, _ := strings.Cut(page, dataStart)
	fixture.Equal(t, strings.Contains(visible, "\u202e"), false)
	for _, file := range []string{path, path + ".json"} {
		fixture.Equal(t, fixture.Must(ReadFloor(file))(t).Root, root)
	}
}

func TestWhatFailsGovernance(t *testing.T) {
	fixture.Equal(t, checkGovernance(&history.Summary{Discrepancies: 1}, nil, true).Result, failed)
	fixture.Equal(t, checkGovernance(&history.Summary{Unproven: 1}, nil, false).Result, failed)
	fixture.Equal(t, checkGovernance(&history.Summary{Unproven: 1}, nil, true).Result, passed)
}

func TestWhatChangesTheVerdict(t *testing.T) {
	const reserved = "passed with reservations"
	for i, c := range []struct {
		change func(*Input)
		want   string
	}{
		{func(*Input) {}, passed},
		{func(in *Input) { in.Nodes[0].Weaknesses = []string{"debug"} }, reserved},
		{func(in *Input) { in.Exceptions = []string{"--allow OutOfDate"} }, reserved},
		{func(in *Input) { in.Audit.SignedBy = audit.ByNode }, reserved},
		{func(in *Input) { in.Nodes[1].Fault = "forged" }, failed},
		{func(in *Input) { in.Nodes = nil }, failed},
	} {
		in := Input{
			Audit: &audit.Report{SignedBy: audit.ByService}, History: NewHistory(nil),
			Nodes: make([]Node, 2),
		}
		c.change(&in)
		r := Report{Verdict: failed}
		r.addVerifiedLedger(&in)
		fixture.Equal(t, r.Verdict, c.want, i)
	}
}

func TestEachVersionOfAModelHasItsPeriod(t *testing.T) {
	h := NewHistory(nil)
	for i, versions := range []string{
		`{"digest":"a"}`, `{"digest":"a"},{"digest":"b"}`, `{"digest":"b"}`,
	} {
		var e ledger.Entry
		e.View, e.Seqno = 2, ledger.Seqno(i+1)
		e.Public.Writes = ledger.WriteSet{{Name: tables.ModelsTable, Writes: []ledger.Write{
			{Key: []byte("risk"), Value: []byte(`{"versions":[` + versions + `]}`)},
		}}}
		h.applyCode(&e)
	}
	fixture.DeepEqual(t, h.code, []*Code{
		{"model risk", "a", Period{&Moment{ID: "2.1"}, &Moment{ID: "2.3"}}},
		{"model risk", "b", Period{From: &Moment{ID: "2.2"}}},
	})
}

// filed is the least that a report of this format has. Later versions must read it.
const filed = `{"format":"concordat-audit/1","last_root":{"transaction_id":"2.9",` +
	`"root":"0100000000000000000000000000000000000000000000000000000000000000"}}`

func TestAFiledReportGivesItsFloor(t *testing.T) {
	want := audit.Floor{LastSigned: ledger.TxID{View: 2, Seqno: 9}, Root: ledger.Digest{1}}
	saved := fixture.Save(t, "report.json", "\ufeff"+filed+"\r\n")
	fixture.DeepEqual(t, fixture.Must(ReadFloor(saved))(t), &want)
	fixture.Fails(t, fixture.Err(ReadFloor(fixture.Save(t, "wide.json", "{\x00}\x00"))),
		"without a byte-order mark")
	for old, bad := range map[string]string{"/1": "/2", "2.9": "9", `"01`: `"`, "}}": ""} {
		fixture.Equal(t, parseFloor([]byte(strings.Replace(filed, old, bad, 1))), nil, old)
	}
}

func FuzzParseFloor(f *testing.F) {
	f.Add([]byte(filed))
	f.Add([]byte(dataStart + filed + dataEnd))
	f.Fuzz(func(t *testing.T, content []byte) {
		if floor := parseFloor(content); floor != nil {
			root := SignedRoot{floor.LastSigned.String(), floor.Root.Hex()}
			again := filedReport{format, true, root}
			fixture.DeepEqual(t, parseFloor(fixture.Encode(t, again)), floor)
		}
	})
}

func TestEachVersionOfAGrantHasItsReads(t *testing.T) {
	h := NewHistory(nil)
	grant := notary.Row(tables.DisclosuresTable, "<b>", `{"tables":["pledges"],"reader":"",
		"from":"2026-01-01T00:00:00Z","to":"2026-02-01T00:00:00Z","expires":"2099-01-01T00:00:00Z"}`)
	read := notary.Row(tables.DisclosureReadsTable, "<b>", `{"reader":"r","table":"pledges"}`)
	end := ledger.MapWrites{Name: tables.DisclosuresTable, Removes: [][]byte{[]byte("<b>")}}
	for i, changes := range []ledger.MapWrites{grant, read, read, grant, end} {
		var e ledger.Entry
		e.View, e.Seqno, e.Public.Writes = 2, ledger.Seqno(i+1), ledger.WriteSet{changes}
		h.applyGrants(&e)
	}
	fixture.Contains(t, string((&Report{Grants: h.grants}).renderGrants()), "&lt;b&gt;", "2099-01-01",
		"entry 2.1 to entry 2.4", "2 pages of &#34;pledges", "entry 2.2 to entry 2.3",
		"entry 2.4 to entry 2.5", "<td>none")
}
