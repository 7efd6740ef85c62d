package service

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/fixture"
	"concordat/node/cli"
)

// audited has the temporary folders of the running tests whose ledgers will be audited.
var audited sync.Map

// auditAtEnd makes a test fail if auditors or followers object to a ledger that a node left in its
// temporary folders. Cleanups run in reverse, so the nodes that start after this call have ended by
// then, and the folders are still there.
func auditAtEnd(t testing.TB) {
	root := filepath.Dir(t.TempDir())
	if _, registered := audited.LoadOrStore(root, true); registered {
		return
	}
	t.Cleanup(func() {
		defer audited.Delete(root)
		if t.Failed() {
			return
		}
		if err := AuditLedgers(root); err != nil {
			t.Errorf("%v\nif the test forges or damages that ledger, say so with service.SkipAudit", err)
		}
	})
}

// skipAuditFile marks a folder whose ledgers are not honest.
const skipAuditFile = "skip-audit"

// SkipAudit exempts the ledgers below a folder from the audit at the end of the test.
func SkipAudit(t testing.TB, dir, reason string) {
	t.Helper()
	fixture.Check(t, os.WriteFile(filepath.Join(dir, skipAuditFile), []byte(reason+"\n"), 0o644))
}

// AuditLedgers audits the ledgers of all nodes below a folder. For each service, it also replays
// and follows the longest ledger that begins with the first entry.
func AuditLedgers(root string) error {
	dirs, err := nodeLedgers(root)
	longest := map[string]nodeLedger{} // by the key of the service
	for _, dir := range dirs {
		report, failed := auditLedger(dir)
		if err = errors.Join(err, failed); failed != nil || report.First.Seqno != 1 ||
			report.LastSigned.IsZero() {
			continue
		}
		key := report.Service.KeyID
		if other, ok := longest[key]; !ok || newer(report.LastSigned, other.report.LastSigned) {
			longest[key] = nodeLedger{dir, report}
		}
	}
	for _, l := range longest {
		err = errors.Join(err, l.replayAndFollow())
	}
	return err
}

func newer(a, b ledger.TxID) bool {
	return cmp.Or(cmp.Compare(a.View, b.View), cmp.Compare(a.Seqno, b.Seqno)) > 0
}

// nodeLedgers finds the ledger folders of nodes. Copies, backups and followers have no node's
// certificate beside them.
func nodeLedgers(root string) (dirs []string, err error) {
	has := func(dir, pattern string) bool {
		found, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are well-formed
		return len(found) > 0
	}
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrPermission): // a test's unreadable folder
			return nil
		case err != nil || !e.IsDir():
			return err
		case has(path, skipAuditFile):
			return fs.SkipDir
		case has(path, "nodecert.pem") && has(path, "ledger/ledger_*"):
			dirs = append(dirs, filepath.Join(path, "ledger"))
		}
		return nil
	})
	return dirs, err
}

// auditLedger audits what a node has. That may begin after a snapshot, and end without a signature.
func auditLedger(dir string) (*audit.Report, error) {
	report, err := audit.Verify([]string{dir}, audit.Options{Partial: true})
	if err != nil {
		return nil, fmt.Errorf("the audit of %s: %w", dir, err)
	}
	if report.Altered() {
		return nil, fmt.Errorf("the audit of %s: %v", dir, report.Findings)
	}
	return report, nil
}

// nodeLedger is a ledger folder that passed the audit.
type nodeLedger struct {
	dir    string
	report *audit.Report
}

// replayAndFollow runs the auditor's replay, and a follower that has the newest certificate. If
// members opened all recoveries by vote, the certificate of the first service must do as well.
func (l nodeLedger) replayAndFollow() error {
	scratch, err := os.MkdirTemp("", "concordat-audit-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	first, voted, err := l.services()
	if err != nil {
		return err
	}
	certs := []string{l.report.Service.Cert}
	if l.report.Services > 1 && voted {
		certs = append(certs, first)
	}
	err = runCommand("ledger", "show", l.dir, "--governance", "--replay", "--allow-unproven")
	for i, cert := range certs {
		to := filepath.Join(scratch, fmt.Sprint("follower", i))
		err = errors.Join(err, os.WriteFile(to+".pem", []byte(cert), 0o644),
			runCommand("follow", l.dir, "--uncommitted", "--once", "--accept-node-signatures",
				"--service-cert", to+".pem", "--to", to))
	}
	return err
}

// services returns the certificate of the first service. voted reports whether the newest one is
// open, under a signature, and no recovery could go without a vote.
func (l nodeLedger) services() (first string, voted bool, err error) {
	d, err := chunk.OpenDir(l.dir)
	if err != nil {
		return "", false, err
	}
	var service tables.ServiceInfo
	var config tables.ServiceConfig
	unattended := false
	err = d.WalkParsed(1, func(e *ledger.Entry, _ chunk.Item) (err error) {
		if e.Seqno > l.report.LastSigned.Seqno {
			return nil
		}
		if row, ok := e.Public.Writes.Single(tables.ServiceInfoTable); ok {
			err = json.Unmarshal(row, &service)
			first = cmp.Or(first, service.Cert)
		}
		if row, ok := e.Public.Writes.Single(tables.ServiceConfigTable); ok {
			err = errors.Join(err, json.Unmarshal(row, &config))
			unattended = unattended || config.UnattendedRecovery
		}
		return err
	})
	return first, service.Status == tables.ServiceOpen && !unattended, err
}

// runCommand runs a command of the product in this process. An error has its output.
func runCommand(args ...string) error {
	var out, log bytes.Buffer
	std := cli.Stdio{In: strings.NewReader(""), Out: &out, Err: &log}
	if code := cli.Main(args, std, func(string) string { return "" }); code != 0 {
		const tail = 6000
		text := objections(out.String()) + log.String()
		return fmt.Errorf("%s: exit code %d\n%s", strings.Join(args, " "), code,
			text[max(0, len(text)-tail):])
	}
	return nil
}

// objections returns the discrepancies in a history, each after the heading of its event.
func objections(history string) (text string) {
	heading := ""
	for line := range strings.Lines(history) {
		if !strings.HasPrefix(line, " ") {
			heading = line
		} else if strings.Contains(line, "DISCREPANCY") {
			text += heading + line
		}
	}
	return text
}
