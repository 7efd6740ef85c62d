package backup

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// check audits the one chunk in a folder, as the continuation of a point.
func check(dir string, at *audit.Point) (*audit.Point, error) {
	report, err := audit.Verify([]string{dir},
		audit.Options{Resume: at, Partial: at == nil && begins(dir)})
	if err != nil {
		if errors.Is(err, audit.ErrEmpty) || errors.Is(err, audit.ErrPoint) {
			err = fmt.Errorf("%w: %w", ErrRefused, err)
		}
		return nil, err
	}
	if report.OK() && report.Point != nil {
		return report.Point, nil
	}
	return nil, refusal(report)
}

// begins reports whether a ledger begins with the one chunk in a folder because everything before
// is lost: the service was recovered from a snapshot alone.
func begins(dir string) bool {
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(dir)
	return err == nil && beginsAt(d, d.First())
}

func beginsAt(d *chunk.Dir, first ledger.Seqno) bool {
	e, err := d.Parse(first)
	if err != nil {
		return false
	}
	_, lost := e.Public.Writes.Single(snapshot.LostTreeTable)
	return lost
}

// refusal returns the error for a chunk whose audit failed.
func refusal(r *audit.Report) error {
	return fmt.Errorf("%w: it does not continue the chunks before it, and was not copied: %s",
		ErrRefused, findings(r))
}

// findings returns why an audit failed, in a few words.
func findings(r *audit.Report) string {
	var text []string
	more := r.Dropped
	for _, f := range r.Findings {
		switch {
		case f.Severity == audit.Odd:
		case len(text) < maxShown:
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

// trust names the service whose ledger a backup must be.
type trust struct {
	service []byte // its certificate, PEM
	// nodes accepts a last signature that is only by a node of the service: see audit.Options.
	nodes bool
}

// holds checks that a point is of that service.
func (t trust) holds(at *audit.Point) error {
	if err := at.Belongs(t.service, t.nodes); err != nil {
		return fmt.Errorf("%w: at %s: %w; if the service was recovered, give the certificate of the one that signed last", ErrRefused, at.Last, err)
	}
	return nil
}

// end is the signature transaction at the end of a chunk.
type end struct {
	root ledger.Digest // over all entries up to it, itself included
	made time.Time     // zero if it does not say
}

// signed audits the one chunk in a folder alone. The service must have signed its end, and so
// everything before it.
func (t trust) signed(dir string) (at end, err error) {
	report, err := audit.Verify([]string{dir},
		audit.Options{Partial: true, ServiceCert: t.service, NodeSignatures: t.nodes})
	if err != nil {
		return at, err
	}
	if !report.OK() || report.LastSigned != report.Last {
		return at, refusal(report)
	}
	e, err := entry(dir, report.Last.Seqno)
	if err != nil {
		return at, err
	}
	at.root = report.Root
	at.made, _ = SignedAt(e)
	return at, nil
}

// entry reads one entry of the chunk in a folder. The chunk must have been audited.
func entry(dir string, at ledger.Seqno) (*ledger.Entry, error) {
	d, err := chunk.OpenDir(dir)
	if err != nil {
		return nil, err
	}
	return d.Parse(at)
}

// checkSnapshot verifies a snapshot by its receipt, which must be by one of the services that wrote
// the ledger. It returns the digest of the snapshot.
func checkSnapshot(file string, n snapshot.Name, services []string) (ledger.Digest, error) {
	b, err := textfile.File(file, min(ledger.MaxEntrySize+receipt.MaxReceipt, math.MaxInt-1))
	if err != nil {
		return ledger.Digest{}, err
	}
	s, err := snapshot.Parse(b)
	if err != nil {
		return ledger.Digest{}, fmt.Errorf("%w: %w", ErrRefused, err)
	}
	err = errors.New("no service is known")
	for _, service := range slices.Backward(services) {
		if _, err = s.Verify([]byte(service), n, receipt.Options{}); err == nil {
			return s.Digest(), nil
		}
	}
	return ledger.Digest{}, fmt.Errorf("%w: %w", ErrRefused, err)
}
