package service

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/node/tools/cli"
	"concordat/tests/fixture"
)

// auditedRoots has the temporary folders of the running tests whose ledgers will be audited.
var auditedRoots sync.Map

// auditAtEnd makes a test fail if auditors or followers object to a ledger that a node left in its
// temporary folders. Cleanups run in reverse, so the nodes that start after this call have ended by
// then, and the folders are still there.
func auditAtEnd(t testing.TB) {
	root := filepath.Dir(t.TempDir())
	if _, registered := auditedRoots.LoadOrStore(root, true); registered {
		return
	}
	t.Cleanup(func() {
		defer auditedRoots.Delete(root)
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
	dirs, err := findNodeLedgers(root)
	longest := map[string]nodeLedger{} // by the key of the service
	for _, dir := range dirs {
		report, failed := auditLedger(dir)
		if err = errors.Join(err, failed); failed != nil || report.First.Seqno != 1 ||
			report.LastSigned.IsZero() {
			continue
		}
		key := report.Service.KeyID
		if other, ok := longest[key]; !ok || isNewer(report.LastSigned, other.report.LastSigned) {
			longest[key] = nodeLedger{dir, report}
		}
	}
	for _, l := range longest {
		err = errors.Join(err, l.replayAndFollow())
	}
	return err
}

func isNewer(a, b ledger.TxID) bool {
	return cmp.Or(cmp.Compare(a.View, b.View), cmp.Compare(a.Seqno, b.Seqno)) > 0
}

// findNodeLedgers finds the ledger folders of nodes. Copies, backups and followers have no node's
// certificate beside them.
func findNodeLedgers(root string) (dirs []string, err error) {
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

// auditLedger audits what a node has. That may end without a signature.
func auditLedger(dir string) (*audit.Report, error) {
	var o audit.Options
	files := dir
	if tail := filesAfterLastGap(dir); tail != nil {
		var err error
		if files, err = linkFiles(dir, tail); err != nil {
			return nil, err
		}
		defer os.RemoveAll(files)
		if o.ServiceCert, err = readServiceCert(filepath.Dir(dir)); err != nil {
			return nil, err
		}
		o.Partial = true
	}
	report, err := audit.Verify([]string{files}, o)
	if err != nil {
		return nil, fmt.Errorf("the audit of %s: %w", dir, err)
	}
	if report.Altered() && report.Signatures > 0 {
		return nil, fmt.Errorf("the audit of %s: %v", dir, report.Findings)
	}
	return report, nil
}

// filesAfterLastGap returns the files after the last gap in a ledger, nil if it is whole. A node
// that starts from a snapshot has such a gap until it has copied the older files.
func filesAfterLastGap(dir string) (tail []string) {
	names := map[string]chunk.Name{}
	list, _ := os.ReadDir(dir) // the audit reports an error
	for _, e := range list {
		if name, ok := chunk.ParseName(e.Name()); ok && !name.Ignored {
			names[e.Name()] = name
		}
	}
	byFirst := func(a, b string) int { return cmp.Compare(names[a].First, names[b].First) }
	sorted := slices.SortedFunc(maps.Keys(names), byFirst)
	next := ledger.Seqno(1) // 0 after a file whose name has no end
	for i, file := range sorted {
		name := names[file]
		if next != 0 && name.First > next {
			tail = sorted[i:]
		}
		if next = name.Last + 1; name.Last == 0 {
			next = 0
		}
	}
	return tail
}

// linkFiles returns a new folder with some files of another one.
func linkFiles(dir string, files []string) (string, error) {
	to, err := os.MkdirTemp(filepath.Dir(dir), "audit-")
	for _, file := range files {
		if err == nil {
			err = os.Link(filepath.Join(dir, file), filepath.Join(to, file))
		}
	}
	return to, err
}

// readServiceCert reads the service's certificate that the configuration in a node's folder names.
func readServiceCert(nodeDir string) ([]byte, error) {
	var config struct {
		Command struct {
			File string `json:"service_certificate_file"`
		}
	}
	if text, err := os.ReadFile(filepath.Join(nodeDir, "config.json")); err == nil {
		_ = json.Unmarshal(text, &config) // the default applies to any other configuration
	}
	path := cmp.Or(config.Command.File, "service_cert.pem")
	if !filepath.IsAbs(path) { // an organisation starts its node in the folder above
		path = filepath.Join(nodeDir, strings.TrimPrefix(path, filepath.Base(nodeDir)+"/"))
	}
	return os.ReadFile(path)
}

// nodeLedger is a ledger folder that passed the audit.
type nodeLedger struct {
	dir    string
	report *audit.Report
}

// replayAndFollow runs the auditor's replay, a follower of the first service, and one of the newest
// that was opened. A follower may stop at a recovery that members did not open by vote, but must
// not refuse it.
func (l nodeLedger) replayAndFollow() error {
	scratch, err := os.MkdirTemp("", "concordat-audit-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	s, err := l.readServiceHistory()
	if err != nil {
		return err
	}
	err = runCommand(0, "ledger", "show", l.dir, "--governance", "--replay", "--allow-unproven")
	for i, cert := range slices.Compact([]string{s.first, cmp.Or(s.opened, s.first)}) {
		tolerated := 0
		if s.recovering || s.unattended && cert != s.opened {
			tolerated = exitNotReady
		}
		to := filepath.Join(scratch, fmt.Sprint("follower", i))
		err = errors.Join(err, os.WriteFile(to+".pem", []byte(cert), 0o644),
			runCommand(tolerated, "follow", l.dir, "--uncommitted", "--once",
				"--accept-node-signatures", "--service-cert", to+".pem", "--into", to))
	}
	return err
}

const exitNotReady = 3

// serviceHistory is what the signed part of a ledger says about its services.
type serviceHistory struct {
	first      string // the certificate of the first one
	opened     string // that of the newest recovered one that was open
	recovering bool   // the newest one is recovered, and not open
	unattended bool   // some recovery could go without a vote
}

func (l nodeLedger) readServiceHistory() (s serviceHistory, err error) {
	d, err := chunk.OpenDir(l.dir)
	if err != nil {
		return s, err
	}
	err = d.WalkParsed(1, func(e *ledger.Entry, _ chunk.Item) error {
		if e.Seqno > l.report.LastSigned.Seqno {
			return nil
		}
		return s.applyWrites(e.Public.Writes)
	})
	return s, err
}

func (s *serviceHistory) applyWrites(writes ledger.WriteSet) (err error) {
	if row, ok := writes.Single(tables.ServiceInfoTable); ok {
		var service tables.ServiceInfo
		err = json.Unmarshal(row, &service)
		s.first = cmp.Or(s.first, service.Cert)
		recovered := service.PreviousServiceIdentityVersion != nil
		s.recovering = recovered && service.Status != tables.ServiceOpen
		if recovered && !s.recovering {
			s.opened = service.Cert
		}
	}
	if row, ok := writes.Single(tables.ServiceConfigTable); ok {
		var config tables.ServiceConfig
		err = errors.Join(err, json.Unmarshal(row, &config))
		s.unattended = s.unattended || config.UnattendedRecovery
	}
	return err
}

// runCommand runs a command of the product in this process. It fails with the command's output,
// unless the exit code is 0 or the tolerated one.
func runCommand(tolerated int, args ...string) error {
	var out, log bytes.Buffer
	std := cli.Stdio{In: strings.NewReader(""), Out: &out, Err: &log}
	if code := cli.Main(args, std, func(string) string { return "" }); code != 0 &&
		code != tolerated {
		const tail = 6000
		text := extractDiscrepancies(out.String()) + log.String()
		return fmt.Errorf("%s: exit code %d\n%s", strings.Join(args, " "), code,
			text[max(0, len(text)-tail):])
	}
	return nil
}

// extractDiscrepancies returns the discrepancies in a history, each after the heading of its event.
func extractDiscrepancies(history string) (text string) {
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
