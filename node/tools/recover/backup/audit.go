package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unique"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
)

// Tables in which a recovered service names the one before it: when it begins, and when it opens.
const (
	previousServiceTable = "public:ccf.gov.service.previous_service_identity"
	endorsementTable     = "public:ccf.internal.previous_service_identity_endorsement"
)

// findingsError has the findings of an audit that failed.
type findingsError string

func (e findingsError) Error() string { return string(e) }

// auditFile audits a chunk that is alone in its folder, or the files of a tail from their first one
// on. It notes the transaction at atLeast.
func auditFile(file string, o audit.Options, atLeast ledger.Seqno) (*auditedChunk, *audit.Point,
	error) {
	s := &auditedChunk{size: fileSize(file)}
	s.Name, _ = chunk.ParseName(filepath.Base(file))
	if o.Resume != nil {
		s.rootBefore = o.Resume.Root
	}
	o.Seen = func(seen audit.Seen) {
		if seen.Entry == nil {
			return
		}
		s.observeEntry(seen.Entry)
		if signedAt, ok := SignedAt(seen.Entry); ok && !s.Committed {
			s.signedAt = signedAt
		}
		if seen.Seqno == atLeast {
			s.atLeast = seen.Entry.ID()
		}
		if seen.Tree != nil && s.rootBefore.IsZero() {
			s.rootBefore = rootBefore(seen.Tree, s.First)
		}
	}
	report, err := audit.Verify([]string{filepath.Dir(file)}, o)
	if errors.Is(err, audit.ErrEmpty) || errors.Is(err, audit.ErrPoint) {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err != nil {
		return nil, nil, err
	}
	at := report.Point
	if report.Altered() || at == nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrRefused, findingsError(formatFindings(report)))
	}
	s.lastID, s.root = at.Last, at.Root
	if !s.Committed {
		s.Last = at.Last.Seqno
	}
	s.service, s.serviceKey = unique.Make(report.Service.Cert).Value(), report.Service.KeyID
	s.signed = at.Belongs(at.ServiceCert(), o.NodeSignatures) == nil
	return s, at, nil
}

// observeEntry notes what an entry proves about snapshots, the keyring and earlier services.
func (s *auditedChunk) observeEntry(e *ledger.Entry) {
	s.keyringRecord = cmp.Or(findKeyringRecord(e), s.keyringRecord)
	if row, ok := e.Public.Writes.Single(snapshot.EvidenceTable); ok {
		if found, err := snapshot.ParseEvidence(row); err == nil {
			s.evidence = append(s.evidence, snapshot.ExpectedEvidence{Evidence: found, At: e.Seqno})
		}
	}
	if row, ok := e.Public.Writes.Single(previousServiceTable); ok {
		s.predecessors = append(s.predecessors, keyOf(parseCertRow(row)))
	}
	if row, ok := e.Public.Writes.Single(endorsementTable); ok {
		s.predecessors = append(s.predecessors, endorsedKey(row))
	}
}

// endorsedKey returns the id of the key that a row of endorsementTable endorses, "" for none.
func endorsedKey(row []byte) string {
	var v struct{ Endorsement []byte }
	if err := json.Unmarshal(row, &v); err != nil {
		return ""
	}
	id, err := cose.ParseIdentity(v.Endorsement)
	if err != nil {
		return ""
	}
	return keys.NodeID(id.Key)
}

// predecessorOf returns the certificate of the service before that of a snapshot, "" for none.
func predecessorOf(s *snapshot.Snapshot) string {
	for _, m := range s.Maps {
		if m.Name == previousServiceTable && len(m.Items) == 1 {
			return parseCertRow(m.Items[0].Value)
		}
	}
	return ""
}

func parseCertRow(row []byte) (cert string) {
	_ = json.Unmarshal(row, &cert) // another row names no service
	return cert
}

// rootBefore returns the root over the entries before a seqno, zero if the tree does not tell it.
func rootBefore(t *merkle.Table, seqno ledger.Seqno) ledger.Digest {
	if seqno < t.From || seqno > t.To+1 {
		return ledger.Digest{}
	}
	tree := t.Peaks()
	for at := t.From; at < seqno; at++ {
		leaf, _ := t.Leaf(at)
		tree.Append(leaf)
	}
	return tree.Root()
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
// wrote the ledger.
func verifySnapshot(file string, n snapshot.Name, services []string) (*snapshot.Snapshot, error) {
	content, err := chunk.OS.Open(file)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	s, err := snapshot.Read(content, previousServiceTable)
	if _, isIO := errors.AsType[*fs.PathError](err); err != nil && !isIO {
		err = fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err != nil {
		return nil, err
	}
	err = errors.New("no service is known")
	for _, service := range slices.Backward(services) {
		if _, err = s.Verify([]byte(service), n, receipt.Options{}); err == nil {
			return s, nil
		}
	}
	return nil, fmt.Errorf("%w: %w", ErrRefused, err)
}
