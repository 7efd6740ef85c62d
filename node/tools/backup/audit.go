package backup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// auditChunk audits the one chunk in a folder, as the continuation of a point.
func auditChunk(dir string, at *audit.Point) (*audit.Point, error) {
	report, err := audit.Verify([]string{dir},
		audit.Options{Resume: at, Partial: at == nil && dirStartsLedger(dir)})
	if err != nil {
		if errors.Is(err, audit.ErrEmpty) || errors.Is(err, audit.ErrPoint) {
			err = fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return nil, err
	}
	if report.OK() && report.Point != nil {
		return report.Point, nil
	}
	return nil, auditError(report)
}

// dirStartsLedger reports whether a ledger begins with the one chunk in a folder because everything
// before is lost: the service was recovered from a snapshot alone.
func dirStartsLedger(dir string) bool {
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(dir)
	return err == nil && startsLedgerAt(d, d.First())
}

func startsLedgerAt(d *chunk.Dir, first ledger.Seqno) bool {
	e, err := d.Parse(first)
	if err != nil {
		return false
	}
	_, lost := e.Public.Writes.Single(snapshot.LostTreeTable)
	return lost
}

// auditError returns the error for a chunk whose audit failed.
func auditError(r *audit.Report) error {
	return fmt.Errorf("%w: it does not continue the chunks before it, and was not copied: %s",
		ErrRefused, formatFindings(r))
}

// formatFindings returns why an audit failed, in a few words.
func formatFindings(r *audit.Report) string {
	var text []string
	more := r.Dropped
	for _, f := range r.Findings {
		switch {
		case f.Severity == audit.Odd:
		case len(text) < maxFindings:
			text = append(text, f.String())
		default:
			more++
		}
	}
	if more > 0 {
		text = append(text, fmt.Sprintf("and %d more", more))
	}
	if len(text) == 0 {
		text = append(text, "it does not end with a signature")
	}
	return strings.Join(text, "; ")
}

// trustAnchor names the service whose ledger a backup must be.
type trustAnchor struct {
	service []byte // its certificate, PEM
	// nodeSignatures accepts a last signature that is only by a node of the service: see
	// audit.Options.
	nodeSignatures bool
}

// verifyPoint checks that a point is of that service.
func (t trustAnchor) verifyPoint(at *audit.Point) error {
	if err := at.Belongs(t.service, t.nodeSignatures); err != nil {
		return fmt.Errorf("%w: at %s: %w; if the service was recovered, give the certificate of the one that signed last, or ca_cert.pem", ErrRefused, at.Last, err)
	}
	return nil
}

// chunkEnd is the signature transaction at the end of a chunk.
type chunkEnd struct {
	root     ledger.Digest // over all entries up to it, itself included
	signedAt time.Time     // zero if it does not say
}

// verifyChunkEnd audits the one chunk in a folder alone. The service must have signed its end, and
// so everything before it.
func (t trustAnchor) verifyChunkEnd(dir string) (at chunkEnd, err error) {
	report, err := audit.Verify([]string{dir},
		audit.Options{Partial: true, ServiceCert: t.service, NodeSignatures: t.nodeSignatures})
	if err != nil {
		return at, err
	}
	if !report.OK() || report.LastSigned != report.Last {
		return at, auditError(report)
	}
	e, err := readEntry(dir, report.Last.Seqno)
	if err != nil {
		return at, err
	}
	at.root = report.Root
	at.signedAt, _ = SignedAt(e)
	return at, nil
}

// readEntry reads one entry of the chunk in a folder. The chunk must have been audited.
func readEntry(dir string, at ledger.Seqno) (*ledger.Entry, error) {
	d, err := chunk.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	return d.Parse(at)
}

// verifySnapshot verifies a snapshot by its receipt, which must be by one of the services that
// wrote the ledger. It returns the digest of the snapshot.
func verifySnapshot(file string, n snapshot.Name, services []string) (ledger.Digest, error) {
	content, err := chunk.OS.Open(file)
	if err != nil {
		return ledger.Digest{}, err
	}
	defer content.Close()
	s, err := snapshot.Read(content)
	if errors.Is(err, snapshot.ErrMalformed) {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err != nil {
		return ledger.Digest{}, err
	}
	err = errors.New("no service is known")
	for _, service := range slices.Backward(services) {
		if _, err = s.Verify([]byte(service), n, receipt.Options{}); err == nil {
			return s.Digest(), nil
		}
	}
	return ledger.Digest{}, fmt.Errorf("%w: %w", ErrRefused, err)
}
