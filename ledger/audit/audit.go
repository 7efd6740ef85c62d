// Package audit checks ledger directories offline. It reads the files that a service wrote and
// derives everything again, and shares only the codecs with the code that writes. An auditor needs
// the files and the service certificate. With a ledger secret, or the recovery keys of enough
// members, it checks the private part too.
//
// What it proves: the root in the last signature transaction covers every entry before it. A
// changed byte there is found, and the report names its entry. The table of positions and the
// header of a chunk are compared with the entries.
//
// No root covers the last signature transaction itself yet. Its tables are covered by their
// signatures, and by the rules of their format. Three things in it are not: its two flag bits, its
// GCM tag and the digest of its commit evidence. The last two are checked when the ledger secret is
// known. The report lists these bytes as Uncovered, and entries after the last signature as
// Unsigned.
//
// It refuses only what a signature or a rule of the format contradicts. Bytes that merely differ
// from those of known releases get a finding that is Odd.
package audit

import (
	"cmp"
	"errors"
	"fmt"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
)

// Limits of what is kept and reported.
const (
	// DefaultMaxFindings bounds the findings in a report. Further ones are only counted.
	DefaultMaxFindings = 100
	// maxWindow bounds the entries between two signatures that can be told apart when their root
	// does not match.
	maxWindow = 1 << 20
	// maxCertsPerNode bounds the retained certificates of one node.
	maxCertsPerNode = 1 << 10
	// progressIntervalBytes is the distance between two calls of Progress, in bytes.
	progressIntervalBytes = 16 << 20
)

// maxAttempts bounds how often an audit starts again because a running node removed a file, or
// renamed one during the listing.
const maxAttempts = 3

// errFileVanished: a file was there when the directory was listed, and is gone now.
var errFileVanished = errors.New("the file was renamed or removed")

// ErrNoLedger: the directories hold no chunk file. ErrEmpty: the chunk files hold no whole entry.
// In both cases nothing would be verified.
var (
	ErrNoLedger = errors.New("no ledger files found")
	ErrEmpty    = errors.New("the ledger files hold no whole entry: there is nothing to verify")
)

// Options are the auditor's settings, and everything that the auditor knows besides the files.
type Options struct {
	// ServiceCert is the PEM certificate of the service as it is now, or of its authority. Without
	// it the audit only shows that the ledger agrees with itself.
	ServiceCert []byte
	// NodeSignatures accepts a ledger whose last signature is only by a node that the service
	// endorsed, as CCF before 6 wrote it. See ByNode.
	NodeSignatures bool
	// Secrets are ledger secrets by the first seqno that each is valid for.
	Secrets map[ledger.Seqno]*secret.Secret
	// RecoveryKeys are PEM private keys of members. If they meet the threshold, the audit recovers
	// the ledger secrets from the ledger.
	RecoveryKeys [][]byte
	// Snapshots are paths of snapshot files to check against the ledger.
	Snapshots []string
	// AtLeast, unless zero, is a transaction known to be committed. The ledger must hold it, under
	// a signature.
	AtLeast ledger.TxID
	// Floor, unless nil, is where an earlier audit ended. The ledger must continue that history.
	Floor *Floor
	// Receipts are paths of receipts that clients hold. They must be of this ledger.
	Receipts []string
	// UnpackReceipt, unless nil, takes the receipt out of the content of such a file. An error ends
	// the audit.
	UnpackReceipt func(content []byte) ([]byte, error)
	// Partial accepts a ledger whose beginning is missing, for example because older files are
	// archived elsewhere. It is checked from its first file on. The tree in the first signature
	// transaction stands for the entries before it, and nodes are known by certificates that the
	// given service signed.
	Partial bool
	// Resume, if given, is where an earlier audit ended. The files after it are checked as if those
	// before it had been read again.
	Resume *Point
	// CommittedOnly leaves out files that are not marked as committed.
	CommittedOnly bool
	// MaxFindings bounds the findings of the report, 0 for the default.
	MaxFindings int
	// Progress, if given, is called now and then.
	Progress func(Progress)
	// Seen, if given, gets each entry, in the order of the files. It begins again if the audit
	// does. A reader can find the entries with it, and tell whether they are still the same.
	Seen func(Seen)
}

// Floor has the LastSigned and SignedRoot of an earlier Report.
type Floor struct {
	LastSigned ledger.TxID
	Root       ledger.Digest
}

// Seen is an entry as the audit found it.
type Seen struct {
	Seqno        ledger.Seqno
	Leaf         ledger.Digest // zero if it cannot be read, or names another seqno
	Path         string
	Offset, Size int64
	Entry        *ledger.Entry // nil if Leaf is zero; valid only during the call
	Tree         *merkle.Table // as a signature transaction stores it, signed or not; else nil
}

// Progress tells how far the audit is.
type Progress struct {
	Read, Total int64 // bytes
	Seqno       ledger.Seqno
}

// Verify audits the ledger in the directories. The error is about the environment, for example an
// unreadable file; what is wrong with the ledger is in the report. If a node writes meanwhile, the
// last file can seem torn: CommittedOnly avoids that.
func Verify(dirs []string, o Options) (*Report, error) {
	if o.MaxFindings <= 0 {
		o.MaxFindings = DefaultMaxFindings
	}
	if len(keys.SplitCertsPEM(o.ServiceCert)) > 1 {
		return verifyUnderEach(dirs, o)
	}
	for attempt := 1; ; attempt++ {
		r, err := verifyOnce(dirs, o)
		if err == nil || attempt == maxAttempts || !errors.Is(err, errFileVanished) {
			return r, err
		}
	}
}

// verifyUnderEach audits under each of several certificates, until one proves the ledger. If none
// does, the report is the one that proves most, or else has the fewest faults.
func verifyUnderEach(dirs []string, o Options) (*Report, error) {
	if _, err := keys.ParseCertsPEM(o.ServiceCert); err != nil {
		return nil, fmt.Errorf("the service certificate: %w", err)
	}
	faults := func(r *Report) int { return r.invalidCount + r.unprovenCount }
	var best *Report
	trial := o
	trial.Seen = nil // the caller sees each entry once
	for _, trial.ServiceCert = range keys.SplitCertsPEM(o.ServiceCert) {
		r, err := Verify(dirs, trial)
		if err != nil {
			return nil, err
		}
		if best == nil || r.OK() ||
			cmp.Or(cmp.Compare(r.provenThrough, best.provenThrough), faults(best)-faults(r)) > 0 {
			best, o.ServiceCert = r, trial.ServiceCert
		}
		if r.OK() {
			break
		}
	}
	if o.Seen == nil {
		return best, nil
	}
	return Verify(dirs, o)
}

// verifyOnce is one attempt of Verify, on one listing of the directories.
func verifyOnce(dirs []string, o Options) (*Report, error) {
	r := &Report{Types: map[ledger.EntryType]int{}, maxFindings: o.MaxFindings}
	files, err := listChunkFiles(dirs, o.CommittedOnly, r)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, ErrNoLedger
	}
	w := &chunkWalker{report: r, progress: o.Progress}
	for _, f := range files {
		w.totalBytes += f.size
	}
	external, err := loadExternalEvidence(o)
	if err != nil {
		return nil, err
	}
	c := newChecker(r, external)
	c.onEntry = o.Seen
	c.pos = entryPosition{file: &files[0]}
	c.partial = o.Partial && o.Resume == nil && files[0].first > 1
	if o.Resume != nil {
		if err := c.resumeAfter(o.Resume); err != nil {
			return nil, err
		}
	}
	if err := c.setTrustedCert(o.ServiceCert); err != nil {
		return nil, err
	}
	if err := w.walkFiles(files, c); err != nil {
		return nil, err
	}
	if r.Entries == 0 && len(r.Findings) == 0 {
		return nil, fmt.Errorf("%s: %w", files[0].name, ErrEmpty)
	}
	c.finishReport()
	r.findEarlyEnd()
	c.checkOwnership(o.NodeSignatures)
	if err := c.verifyPrivateDomains(files, w, o); err != nil {
		return nil, err
	}
	c.checkSnapshots()
	c.checkExternalEvidence(o)
	r.orderFindings()
	return r, nil
}

// setTrustedCert parses the certificate that the auditor trusts, if one was given.
func (c *checker) setTrustedCert(pem []byte) error {
	if len(pem) == 0 {
		return nil
	}
	cert, err := keys.ParseCertPEM(pem)
	if err != nil {
		return fmt.Errorf("the service certificate: %w", err)
	}
	if keys.IsAuthority(cert) {
		c.authority = cert
		c.trustCertifiedService()
		return nil
	}
	c.trusted = cert
	return nil
}
