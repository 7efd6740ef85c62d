//go:build integration

package disclosure

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/storage/snapshots"
	"concordat/node/tools/audit/disclosed"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// expectRows compares the rows in a fetched file with the writes to the disclosed table.
func (r *reader) expectRows(folder string, writes []drill.Write) {
	r.Helper()
	var got, want []string
	for _, row := range r.records(folder) {
		if row.Change != disclosed.ChangeGap {
			got = append(got, fmt.Sprint(row.View, row.Seqno, row.Key, row.Value))
		}
	}
	for _, w := range writes {
		if w.Table == "records" {
			want = append(want, fmt.Sprint(w.ID.View, w.ID.Seqno, w.Key, w.Value))
		}
	}
	fixture.SlicesEqual(r, got, want)
}

// removeFileWith removes the committed ledger file that has a transaction.
func removeFileWith(t *testing.T, dir string, id ledger.TxID) chunk.Name {
	for _, entry := range fixture.Must(os.ReadDir(dir))(t) {
		if name, _ := chunk.ParseName(entry.Name()); name.First <= id.Seqno &&
			id.Seqno <= name.Last {
			fixture.Check(t, os.Remove(filepath.Join(dir, entry.Name())))
			return name
		}
	}
	t.Fatalf("no file has %s", id)
	return chunk.Name{}
}

func TestRekeysRecoveriesArchivesAndLostFiles(t *testing.T) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "Participant"))
	service.SkipAudit(t, s.Dir, "ledger files are removed")
	s.Adjust = func(config map[string]any) { sandbox.ServeFiles(0, config) }
	n := s.Found()
	r := newReader(t, fixture.Must(n.URL())(t), s.CertFile())
	s.Pass(n, drill.App(), s.OpenAction(), r.grant(longAgo, farAhead, farAhead, "records"))
	s.WaitOpen()
	r.fetch("early").Exits(0)
	for _, action := range []string{"ledger_chunk", "ledger_chunk", "ledger_rekey", "snapshot"} {
		s.WriteValues(n, 3)
		s.Pass(n, drill.Action{Name: "trigger_" + action})
	}
	service.Wait(t, "a snapshot has all writes", func() bool {
		name, _, _ := (&snapshots.Files{Dir: n.Files().Snapshots}).Newest(s.Written()[11].ID.Seqno)
		return name.Committed
	})
	r.fetch("first").Exits(0)
	r.expectRows("first", s.Written())
	backup, files, firstCert := t.TempDir(), n.Files(), s.Cert
	run(t, "backup", "run", backup, "--url", r.url, "--service-cert", r.serviceCert).Exits(0)

	lost := removeFileWith(t, files.Ledger, s.Written()[3].ID)
	recoverFrom := func(files drill.NodeFiles) {
		n.Kill()
		files.Identity = firstCert
		s.CertHistory = s.CertHistory[:1]
		n = s.Recover(files)
		s.Reopen(n, s.Members...)
		r.url, r.serviceCert = fixture.Must(n.URL())(t), r.file("both.pem")
		fixture.Write(t, r.serviceCert, slices.Concat(s.Cert, firstCert))
	}
	recoverFrom(files)
	r.fetch("gap").Exits(3).PrintsStderr(fmt.Sprint("transaction ", lost.First), "--allow-gaps")
	r.expectNoFile("gap.jsonl")
	gap := fmt.Sprintf("seqnos %d to %d", lost.First, lost.Last)
	r.fetch("gap", "--allow-gaps").Exits(4).Prints("INCOMPLETE", gap)
	fixture.Contains(t, r.records("gap")[0].Value, gap)
	r.expectRows("gap", slices.Delete(slices.Clone(s.Written()), 3, 4))
	r.offline("verify", "gap", "--out", r.file("gap.csv")).Exits(4).Prints(gap)
	r.expectNoFile("gap.csv")

	recoverFrom(drill.NodeFiles{Snapshots: files.Snapshots})
	// No gap can stand for the signature that ties saved pages to this history.
	r.fetch("early", "--allow-gaps").Exits(3).PrintsStderr("fetch into a new folder")
	r.fetch("snapshot").Exits(4).Prints("INCOMPLETE", "recovered without their ledger files")
	s.Pass(n, r.grant(awaitNextSecond(), farAhead, farAhead, "records"))
	r.fetch("later").Exits(0).Prints("the gaps are outside the period", "seqnos 1 to ")
	r.fetch("first").Fails() // these pages are of a history that this service lacks

	gateway, _ := s.ServeBackup(nil, backup)
	s.Adjust = func(config map[string]any) {
		service.ConfigObject(config, "ledger")["archive_url"] = gateway
	}
	recoverFrom(files)
	s.WriteValues(n, 3)
	for _, folder := range []string{"first", "archived"} {
		r.fetch(folder).Exits(0).Prints("none is missing")
		r.expectRows(folder, s.Written())
	}
}
