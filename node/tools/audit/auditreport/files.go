package auditreport

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
)

// maxReportBytes bounds a report that is read.
const maxReportBytes = 64 << 20

// The page has the JSON between these tags, as data.
const (
	dataStart = `<script type="application/json" id="report">`
	dataEnd   = `</script>`
)

// ErrNoFloor: a file is no report, or the report of a ledger that did not verify.
var ErrNoFloor = errors.New("is no report of a ledger that verified: name the page or the JSON that `concordat ledger verify --report` wrote")

// Paths returns the two files of a report. One of them is name.
func Paths(name string) (page, data string) {
	if stem, ok := strings.CutSuffix(name, ".json"); ok {
		return stem + ".html", name
	}
	return name, strings.TrimSuffix(name, ".html") + ".json"
}

// CheckTarget returns an error if a report cannot be written under this name without a loss. It may
// replace only empty files and the report of a failed audit, and never its own floor.
func CheckTarget(name, floor string) error {
	if _, err := os.Stat(filepath.Dir(name)); err != nil {
		return err
	}
	floorInfo, _ := os.Stat(floor) // ReadFloor reports a missing one
	page, data := Paths(name)
	for _, path := range []string{page, data} {
		info, err := os.Lstat(path)
		switch {
		case errors.Is(err, os.ErrNotExist):
		case err != nil:
			return err
		case !info.Mode().IsRegular() || os.SameFile(info, floorInfo) ||
			info.Size() > 0 && !isFailedReport(path):
			return fmt.Errorf("%s exists: choose a new name, and give an earlier report to --floor",
				path)
		}
	}
	return nil
}

func isFailedReport(path string) bool {
	content, err := textfile.ReadBounded(path, maxReportBytes)
	r := parseReport(content)
	return err == nil && r != nil && !r.Passed
}

// Write stores both files of the report.
func (r *Report) Write(name string) error {
	encoded, err := json.MarshalIndent(r, "", "  ") // it escapes <, so no text can end the tag
	if err != nil {
		return err
	}
	page, data := Paths(name)
	o := atomicfile.Options{Mode: 0o644, DirSyncOptional: true}
	if err := atomicfile.Write(page, strings.NewReader(r.renderPage(encoded)), o); err != nil {
		return err
	}
	return atomicfile.Write(data, bytes.NewReader(append(encoded, '\n')), o)
}

// ReadFloor returns where the audit of a report ended. It takes the page or the JSON.
func ReadFloor(path string) (*audit.Floor, error) {
	content, err := textfile.ReadBounded(path, maxReportBytes)
	if err != nil {
		return nil, fmt.Errorf("the earlier report: %w", err)
	}
	if content, err = textfile.Decode(content); err != nil {
		return nil, fmt.Errorf("%s %w: %w", path, ErrNoFloor, err)
	}
	if floor := parseFloor(content); floor != nil {
		return floor, nil
	}
	return nil, fmt.Errorf("%s %w", path, ErrNoFloor)
}

// filedReport is what later audits read of a Report.
type filedReport struct {
	Format   string     `json:"format"`
	Passed   bool       `json:"passed"`
	LastRoot SignedRoot `json:"last_root"`
}

// parseReport returns nil for anything but a report.
func parseReport(content []byte) *filedReport {
	if _, data, isPage := bytes.Cut(content, []byte(dataStart)); isPage {
		content, _, _ = bytes.Cut(data, []byte(dataEnd))
	}
	var r filedReport
	if json.Unmarshal(content, &r) != nil || r.Format != format {
		return nil
	}
	return &r
}

// parseFloor returns nil for anything but a report with a last root.
func parseFloor(content []byte) *audit.Floor {
	r := parseReport(content)
	if r == nil {
		return nil
	}
	id, badID := ledger.ParseTxID(r.LastRoot.ID)
	root, badRoot := hex.DecodeString(r.LastRoot.Root)
	if badID != nil || badRoot != nil || len(root) != len(ledger.Digest{}) {
		return nil
	}
	return &audit.Floor{LastSigned: id, Root: ledger.Digest(root)}
}
