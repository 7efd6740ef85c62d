package audit

import (
	"fmt"
	"strings"

	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// Severity is how serious a finding is.
type Severity uint8

const (
	// Odd: an honest service may have written this, but an auditor should know of it.
	Odd Severity = iota
	// Invalid: no honest service wrote this. The ledger was altered, or its writer is broken.
	Invalid
	// Unproven: the ledger has no fault, but nothing at hand shows that it is the service's. An
	// honest service may have written it, and so may others.
	Unproven
)

// String returns the word used in reports.
func (s Severity) String() string {
	return [...]string{Odd: "odd", Invalid: "invalid", Unproven: "unproven"}[s]
}

// Finding is one thing that is wrong, with its place.
type Finding struct {
	Severity Severity
	Kind     Kind
	File     string
	Offset   int64       // of the entry, or of the byte where there is no entry
	TxID     ledger.TxID // of the entry, if there is one
	Text     string
	// Follows is the finding in the same report that explains this one, nil for a cause.
	Follows *Finding

	// faultSeqno is where the fault is. For what could not be checked, it is where that began.
	faultSeqno ledger.Seqno
	// hidesState: the entry's writes to service tables are not known, and later entries may depend
	// on them.
	hidesState bool
}

// String returns one line for a person.
func (f Finding) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s", f.Severity, f.File)
	if f.Offset > 0 || !f.TxID.IsZero() {
		fmt.Fprintf(&b, " at byte %d", f.Offset)
	}
	if !f.TxID.IsZero() {
		fmt.Fprintf(&b, " (%v)", f.TxID)
	}
	b.WriteString(": ")
	b.WriteString(f.Text)
	return escape.Line(b.String()) // the audited party chooses the names of files and tables
}

// File describes one chunk file.
type File struct {
	Path      string
	First     ledger.Seqno
	Entries   uint64
	Complete  bool // it has a positions table
	Committed bool // its name says so
	Torn      int64
}

// Last returns the last seqno of the file, 0 when it is empty.
func (f File) Last() ledger.Seqno {
	if f.Entries == 0 {
		return 0
	}
	return f.First + f.Entries - 1
}

// Span is a stretch of entries that no signature covers.
type Span struct {
	First, Last ledger.TxID
	File        string
	Offset      int64 // of the first entry
}

// Torn is an entry that was cut off while it was written.
type Torn struct {
	File   string
	Offset int64
	Bytes  int64
}

// Omitted is a file that was left out, because its name is not that of a chunk.
type Omitted struct {
	File   string
	First  ledger.Seqno // by its name
	Proper string       // the name that it should have
}

// Uncovered is a run of bytes in the last signature transaction that nothing at hand can prove.
type Uncovered struct {
	File   string
	Offset int64
	Length int64
	What   string
}

// ViewStart is the first entry of a view.
type ViewStart struct {
	View  ledger.View
	First ledger.Seqno
}

// Service is the service, as the ledger last describes it.
type Service struct {
	Cert          string
	KeyID         string
	Status        string
	CreateTxID    string
	RecoveryCount uint64
}

// Report is the outcome of an audit.
type Report struct {
	Files          []File
	Entries        uint64
	Types          map[ledger.EntryType]int
	Signatures     int
	COSESignatures int
	First, Last    ledger.TxID
	LastSigned     ledger.TxID   // the last signature transaction
	SignedRoot     ledger.Digest // which it signed
	Root           ledger.Digest // over all entries, the unsigned ones too
	Views          []ViewStart
	Service        Service
	Services       int // service identities seen: one more than recoveries
	Identities     int // COSE identity endorsements checked
	Requests       int // signed requests of members checked
	SnapshotsSeen  int // evidence of snapshots
	Snapshots      int // snapshot files checked
	Receipts       int // receipts from elsewhere that are of this ledger
	Cosigned       int // statements that nodes co-signed

	// Committed is the newest transaction whose commit one of Options.Receipts proves, and with it
	// that of all before it. It is zero unless the report is OK under Options.ServiceCert.
	Committed ledger.TxID

	// Platforms are those of the nodes that the audited entries trust, at any time. They are the
	// ledger's word: the audit does not verify evidence.
	Platforms []string

	SecretStarts   []ledger.Seqno // of every ledger secret the ledger speaks of
	SecretsKnown   []ledger.Seqno // of those at hand
	Opened         uint64         // entries whose tag was checked
	Evidence       uint64         // commit evidences checked
	PrivateEntries uint64         // entries with a private domain, among those opened

	// PostQuantumFrom is the first seqno from which this ledger has no secret under RSA or a curve
	// alone, by the rule set_post_quantum. It is 0 if there is none, or the rule's entry is
	// missing.
	PostQuantumFrom ledger.Seqno

	SignedBy Voucher // who vouches for LastSigned, and so for the ledger up to there
	Parts    []Part  // one for each service that wrote it, oldest first

	// EndsEarly is a file that was left out for its name, but seems to continue the ledger at its
	// end; nil if there is none.
	EndsEarly *Omitted

	Unsigned  *Span
	Torn      *Torn
	Uncovered []Uncovered
	Findings  []Finding
	Point     *Point // to go on from; nil unless the ledger is good and ends with a signature
	Dropped   int    // findings beyond the limit

	omitted                     []Omitted
	maxFindings                 int
	invalidCount, unprovenCount int

	// For Of.
	provenThrough  ledger.Seqno // nothing after it is proven
	unprovenRanges []unprovenRange
	treeBreaks     []treeBreak

	secrets *secretChain // for Open; nil without secrets
}

// OK reports whether the audit found nothing invalid and, if a service certificate was given, that
// this service signed the ledger. A torn or unsigned tail is not invalid, but then less is proven:
// see LastSigned.
func (r *Report) OK() bool { return r.invalidCount == 0 && r.unprovenCount == 0 }

// Altered reports whether the audit found anything invalid. A ledger that is neither OK nor altered
// may be genuine: it lacks proof.
func (r *Report) Altered() bool { return r.invalidCount > 0 }

func (r *Report) addFinding(f Finding) {
	switch f.Severity {
	case Invalid:
		r.invalidCount++
	case Unproven:
		r.unprovenCount++
	}
	if len(r.Findings) < r.maxFindings {
		r.Findings = append(r.Findings, f)
		return
	}
	r.Dropped++
	if f.canBeCause() {
		r.evictForCause(f)
	}
}

// Summary returns the report in a few lines for a person.
func (r *Report) Summary() string {
	var b strings.Builder
	fmt.Fprintf(&b, "entries %d, from %v to %v, in %s\n", r.Entries, r.First, r.Last,
		escape.Plural(len(r.Files), "file", "files"))
	fmt.Fprintf(&b, "signatures %d, of which with COSE %d; last signed %v, root %s\n", r.Signatures,
		r.COSESignatures, r.LastSigned, r.SignedRoot.Hex())
	fmt.Fprintf(&b, "service %s, status %s, recoveries %d\n", r.Service.KeyID, r.Service.Status,
		max(r.Services-1, 0))
	if r.Cosigned > 0 {
		fmt.Fprintf(&b, "co-signatures: %s of nodes about the roots before them\n",
			escape.Plural(r.Cosigned, "statement", "statements"))
	}
	if r.Opened > 0 {
		fmt.Fprintf(&b, "private part: %s opened with %s, %s\n",
			escape.Plural(r.Opened, "entry", "entries"),
			escape.Plural(len(r.SecretsKnown), "secret", "secrets"),
			escape.Plural(r.Evidence, "commit evidence matches", "commit evidences match"))
	}
	if r.PostQuantumFrom > 0 {
		fmt.Fprintf(&b, "post-quantum from seqno %d on\n", r.PostQuantumFrom)
	}
	if e := r.EndsEarly; e != nil {
		fmt.Fprintf(&b, "ENDS EARLY: %s was left out, and seems to go on from %d\n",
			escape.Line(e.File), e.First)
	}
	if r.Unsigned != nil {
		fmt.Fprintf(&b, "NOT SIGNED: %v to %v, from byte %d of %s\n", r.Unsigned.First,
			r.Unsigned.Last, r.Unsigned.Offset, r.Unsigned.File)
	}
	if r.Torn != nil {
		fmt.Fprintf(&b, "torn: %s of an unfinished entry at byte %d of %s\n",
			escape.Plural(r.Torn.Bytes, "byte", "bytes"), r.Torn.Offset, r.Torn.File)
	}
	for _, u := range r.Uncovered {
		fmt.Fprintf(&b, "not provable: %s, %s at byte %d of %s\n", u.What,
			escape.Plural(u.Length, "byte", "bytes"), u.Offset, u.File)
	}
	for _, f := range r.Findings {
		if f.Follows != nil {
			b.WriteString("  so ")
		}
		fmt.Fprintln(&b, f)
	}
	if r.Dropped > 0 {
		fmt.Fprintf(&b, "and %s\n", escape.Plural(r.Dropped, "more finding", "more findings"))
	}
	return b.String()
}
