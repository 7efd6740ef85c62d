// proof.go proves single entries by an audit of their ledger, and snapshots by a single entry.

package cli

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/receipt"
	"concordat/ledger/snapshot"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/node/tools/cli/cmdutil"
)

// entryAudit is an audit of the ledger whose entries are printed.
type entryAudit struct {
	report     *audit.Report
	trusted    bool // the service's certificate was given
	worst      audit.Verdict
	hasVerdict bool
	times      []signatureTime
	// audited and printed are digests over the leaves of the entries, as they were read for each.
	audited, printed ledger.Digest
}

var (
	errNotProven = errors.New("not every entry of the range is proven, so the list may be wrong or incomplete: `concordat ledger verify` says why")
	errNotSigned = errors.New("is not signed yet, so nothing proves that it will stay: ask again with a newer copy of the ledger")
)

// auditOptions returns the audit of all modes. Only a list of entries can do without older files.
func (f *showFlags) auditOptions(keys credential.Reader) (audit.Options, error) {
	v := verifyFlags{
		serviceCert: f.serviceCert, recoveryKeys: f.recoveryKeys, receipts: f.receipts,
		nodeSignatures: f.nodeSignatures, partial: !f.governance && !f.nodes,
	}
	return v.auditOptions(keys)
}

// auditEntries audits a ledger. The caller then reads the entries of the range again.
func (a *app) auditEntries(f *showFlags, keys credential.Reader, dirs []string, from,
	to ledger.Seqno) (*entryAudit, error) {
	o, err := f.auditOptions(keys)
	if err != nil {
		return nil, err
	}
	p := &entryAudit{trusted: f.serviceCert != "", worst: audit.Proven}
	first := maxSeqno
	o.Seen = func(s audit.Seen) {
		if s.Seqno <= first { // the audit begins, or begins again
			first, p.audited, p.times = s.Seqno, ledger.Digest{}, nil
		}
		if s.Seqno >= from && s.Seqno <= to {
			p.audited = chainDigest(p.audited, s.Leaf)
		}
		covered := len(p.times) > 0 && p.times[len(p.times)-1].seqno >= to
		if s.Seqno >= from && !covered && s.Entry != nil &&
			receipt.IsSignature(s.Entry.Public.Writes) {
			p.times = append(p.times, newSignatureTime(s.Entry))
		}
	}
	o.Progress = a.auditProgress()
	r, err := ledgercheck.Audit(dirs, o)
	if err != nil {
		return nil, err
	}
	if len(f.recoveryKeys) > 0 && len(r.SecretsKnown) == 0 {
		return nil, explainUnusableKeys(r)
	}
	p.report = r
	return p, nil
}

// chainDigest adds a leaf to a digest over leaves.
func chainDigest(all, leaf ledger.Digest) ledger.Digest {
	return sha256.Sum256(append(all[:], leaf[:]...))
}

// observePrinted notes that an entry is read again, to be printed.
func (p *entryAudit) observePrinted(e *ledger.Entry) {
	if p != nil {
		p.printed = chainDigest(p.printed, e.Leaf())
	}
}

// explainUnusableKeys returns why the recovery keys open nothing.
func explainUnusableKeys(r *audit.Report) error {
	why := "the ledger holds no recovery shares"
	if i := slices.IndexFunc(r.Findings, func(f audit.Finding) bool {
		return f.Kind == audit.Private
	}); i >= 0 {
		why = r.Findings[i].Text
	}
	return fmt.Errorf("%s: name the keys of as many members as the threshold says, each with --recovery-key", why)
}

// decryptWrites returns what an entry wrote. whole is false if a private part stays encrypted.
func (p *entryAudit) decryptWrites(e *ledger.Entry) (ws ledger.WriteSet, whole bool, err error) {
	public := e.Public.Writes
	if p == nil {
		return public, len(e.Sealed) == 0, nil
	}
	private, err := p.report.Open(e)
	if errors.Is(err, audit.ErrNoSecret) {
		return public, false, nil
	}
	return slices.Concat(public, private), true, err
}

// entryVerdict is what the audit shows about an entry. It is zero if there was no audit.
type entryVerdict struct {
	Verdict      string `json:"verdict,omitempty"` // about the signature
	CommitProven *bool  `json:"commit_proven,omitempty"`
	sentence     string
}

// consistent takes the place of audit.Proven if the service's certificate was not given.
const consistent = "consistent"

// recordVerdict returns the verdict on an entry, and records the worst one for exitError.
func (p *entryAudit) recordVerdict(seqno ledger.Seqno) entryVerdict {
	if p == nil {
		return entryVerdict{}
	}
	v := p.report.Of(seqno)
	if !p.hasVerdict || verdictSeverity[v] > verdictSeverity[p.worst] {
		p.worst, p.hasVerdict = v, true
	}
	committed := v == audit.Proven && seqno <= p.report.Committed.Seqno
	out := entryVerdict{v.String(), &committed, verdictTexts[v]}
	switch {
	case committed:
		out.sentence = "signed and committed: proven by the receipt of " +
			p.report.Committed.String()
	case v == audit.Proven && !p.trusted:
		out.Verdict, out.sentence = consistent,
			"as it was signed, but by whom is not checked: name the service's certificate with --service-cert"
	}
	return out
}

// isUnsoundBefore reports whether an entry before this one may say something else than was signed.
func (p *entryAudit) isUnsoundBefore(before ledger.Seqno) bool {
	return p != nil && p.report.SoundFrom(before) > p.report.First.Seqno
}

var verdictSeverity = map[audit.Verdict]int{
	audit.Proven: 0, audit.Unsigned: 1, audit.Unknown: 2, audit.Altered: 3,
}

var verdictTexts = map[audit.Verdict]string{
	audit.Proven:   "signed, commit not proven: this is what the service signed",
	audit.Unsigned: "not signed yet",
	audit.Unknown:  "NOT proven",
	audit.Altered:  "ALTERED: this is not what was signed",
}

// exitError returns the error for the entries of the range.
func (p *entryAudit) exitError(transaction string) error {
	switch {
	case p.printed != p.audited:
		return ledgercheck.ErrChanged
	case verdictSeverity[p.worst] >= verdictSeverity[audit.Unknown]:
		return refused(errNotProven)
	case p.worst == audit.Unsigned && transaction != "":
		return cmdutil.NotReady(fmt.Errorf("%s %w", transaction, errNotSigned))
	}
	return nil
}

// evidenceLedgers are folders that may have the transaction that proves a snapshot. Any copy of the
// transaction will do, because the receipt fixes each of its bytes.
type evidenceLedgers struct {
	named []string
	cache map[string]*chunk.Dir // nil for a folder without a ledger
}

// candidateDirs returns the named folders, and those where nodes usually have their ledger.
func (l *evidenceLedgers) candidateDirs(file string) []string {
	dir := filepath.Dir(file)
	return append(l.named[:len(l.named):len(l.named)], filepath.Join(dir, "..", "ledger"), dir)
}

// verifyEvidence looks for the transaction that proves a snapshot.
func (l *evidenceLedgers) verifyEvidence(file string, n snapshot.Name, s *snapshot.Snapshot) error {
	err := fmt.Errorf("%w: its receipt alone is not enough, since clients of an application can get such receipts too: name the folder with ledger entry %d with --ledger, or the ledger secret with --ledger-secret",
		snapshot.ErrInvalid, n.Evidence)
	for _, dir := range l.candidateDirs(file) {
		raw := l.readEntry(dir, n.Evidence)
		if raw == nil {
			continue
		}
		if err = s.VerifyEvidenceEntry(n, raw); err == nil {
			return nil
		}
	}
	return err
}

// readEntry returns an entry, nil if the folder does not have it.
func (l *evidenceLedgers) readEntry(dir string, at ledger.Seqno) []byte {
	d, known := l.cache[dir]
	if !known {
		d, _ = chunk.OpenDir(dir)
		l.cache[dir] = d
	}
	if d == nil {
		return nil
	}
	raw, err := d.ReadEntry(at)
	if err != nil {
		return nil
	}
	return raw
}
