package audit

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/padding"
	"concordat/ledger/secret"
	"concordat/ledger/share"
)

// verifyPrivateDomains checks what needs ledger secrets: the tag of every entry, its private
// domain, and its commit evidence. It reads the files a second time.
func (c *checker) verifyPrivateDomains(files []chunkFile, w *chunkWalker, o Options) error {
	chain := map[ledger.Seqno]*secret.Secret{}
	for start, s := range o.Secrets {
		chain[start] = s
	}
	if len(o.RecoveryKeys) > 0 {
		if err := c.recoverSecrets(chain, o.RecoveryKeys); err != nil {
			return err
		}
	}
	if len(chain) == 0 {
		return nil
	}
	v := &privateVisitor{checker: c, chain: &secretChain{byStart: chain, starts: c.secrets.starts}}
	c.report.SecretsKnown = slices.Sorted(maps.Keys(chain))
	v.chain.starts = append(v.chain.starts[:len(v.chain.starts):len(v.chain.starts)],
		c.report.SecretsKnown...)
	c.report.secrets = v.chain
	secondPass := &chunkWalker{
		report: c.report, secondPass: true, progress: w.progress, totalBytes: w.totalBytes,
	}
	if err := secondPass.walkFiles(files, v); err != nil {
		return err
	}
	v.pruneUncovered()
	return nil
}

// secretChain finds the secret for an entry.
type secretChain struct {
	starts  []ledger.Seqno // first seqnos of all secrets, also of unavailable ones
	byStart map[ledger.Seqno]*secret.Secret
}

// secretAt returns the secret that is valid at a seqno, nil if it is not available. That is the one
// with the highest start not above the seqno.
func (s *secretChain) secretAt(seqno ledger.Seqno) *secret.Secret {
	start := ledger.Seqno(0)
	for _, known := range s.starts {
		if known <= seqno && known > start {
			start = known
		}
	}
	return s.byStart[start]
}

// ErrNoSecret: the audit had no secret for an entry.
var ErrNoSecret = errors.New("the ledger secret of this entry is not at hand")

// Open returns what an entry wrote to private tables, with the secrets of the audit. Of tells
// whether the entry is the one that was signed.
func (r *Report) Open(e *ledger.Entry) (ledger.WriteSet, error) { return r.secrets.openEntry(e) }

// openEntry decrypts the private domain of an entry, without padding and the key of an authority.
// s may be nil.
func (s *secretChain) openEntry(e *ledger.Entry) (ledger.WriteSet, error) {
	if len(e.Sealed) == 0 {
		return nil, nil
	}
	if s == nil || s.secretAt(e.Seqno) == nil {
		return nil, ErrNoSecret
	}
	ws, err := s.secretAt(e.Seqno).Open(e)
	return padding.Strip(withoutServiceKeys(ws)), err
}

// Secrets are the ledger secrets that recovery keys restore at a Point. They do not change, and any
// goroutine may use them. The zero value has none.
type Secrets struct {
	chain   secretChain
	wrapped []byte // the newest secret as the ledger has it; differs for each set of shares
}

// Open returns what an entry up to the point wrote to private tables, or ErrNoSecret.
func (s *Secrets) Open(e *ledger.Entry) (ledger.WriteSet, error) { return s.chain.openEntry(e) }

// At returns the secrets at a later point: these, and those that the members' keys restore there.
// It returns s itself if the ledger has no new secret and no new shares.
func (s *Secrets) At(p *Point, members []*keys.EncryptionKey) *Secrets {
	saved := &p.state.Secrets
	if saved.Shares == nil || len(members) == 0 ||
		bytes.Equal(saved.Shares.Wrapped, s.wrapped) && slices.Equal(saved.Known, s.chain.starts) {
		return s
	}
	c := &checker{report: &Report{}, pos: entryPosition{
		file: &chunkFile{},
	}, secrets: saved.toState()}
	chain := map[ledger.Seqno]*secret.Secret{}
	maps.Copy(chain, s.chain.byStart)
	if newest, err := c.secrets.shares.recoverSecret(members); err == nil { // else they are too few
		chain[saved.Shares.Start] = newest
		c.recoverOlderSecrets(chain)
	}
	return &Secrets{secretChain{starts: saved.Known, byStart: chain}, saved.Shares.Wrapped}
}

// recoverSecrets does the same as a recovery: it combines shares, unwraps the newest secret, and
// walks back through the sealed older ones.
func (c *checker) recoverSecrets(chain map[ledger.Seqno]*secret.Secret, pems [][]byte) error {
	var members []*keys.EncryptionKey
	for _, text := range pems {
		key, err := keys.ParseEncryptionKeyPEM(text)
		if err != nil {
			return fmt.Errorf("a recovery key: %w", err)
		}
		members = append(members, key)
	}
	s := c.secrets.shares
	if s == nil {
		c.reportOdd(Private, "the ledger holds no recovery shares")
		return nil
	}
	newest, err := s.recoverSecret(members)
	if err != nil {
		c.reportOdd(Private, "the recovery keys do not restore the ledger secret: %v", err)
		return nil
	}
	if given, ok := chain[s.start]; ok && !given.Equal(newest) {
		c.reportInvalid(Private,
			"the recovery shares lead to another ledger secret from %d than the one given",
			s.start)
	}
	chain[s.start] = newest
	c.recoverOlderSecrets(chain)
	return nil
}

// recoverSecret decrypts the shares that the members' keys open, combines them, and unwraps the
// newest ledger secret.
func (s *recoveryShareSet) recoverSecret(members []*keys.EncryptionKey) (*secret.Secret, error) {
	var shares [][]byte
	for _, sealed := range s.shares {
		for _, key := range members {
			if plain, err := key.Decrypt(sealed); err == nil {
				shares = append(shares, plain)
				break
			}
		}
	}
	key, err := share.Combine(shares, s.threshold)
	if err != nil {
		return nil, err
	}
	return share.Unwrap(key, s.wrapped)
}

// recoverOlderSecrets opens the sealed older secrets, newest first. It skips rows about a secret
// already known, because a service may have sealed one twice, the second time under a secret that
// was then thrown away.
func (c *checker) recoverOlderSecrets(chain map[ledger.Seqno]*secret.Secret) {
	for i := len(c.secrets.rows) - 1; i >= 0; i-- {
		row := &c.secrets.rows[i]
		by, ok := chain[row.start]
		if !ok || row.sealed == nil || chain[row.Previous.Version] != nil {
			continue
		}
		plain, err := secret.OpenBlob(by.Bytes(), row.sealed)
		if err != nil {
			c.reportInvalid(Private,
				"the ledger secret from %d, stored at %d, does not open with the one from %d",
				row.Previous.Version, row.seqno, row.start)
			continue
		}
		if chain[row.Previous.Version], err = secret.FromBytes(plain); err != nil {
			c.reportInvalid(Private, "the ledger secret stored at %d: %v", row.seqno, err)
			delete(chain, row.Previous.Version)
		}
	}
}

// privateVisitor is the entryVisitor of the second pass. It opens every entry whose secret it has.
type privateVisitor struct {
	*checker
	chain               *secretChain
	openedLastSignature bool
}

func (o *privateVisitor) beginFile(f *chunkFile)   { o.nextSeqno = f.first }
func (o *privateVisitor) endFile(*chunkFile, bool) {}

// privateResult is the result of checking an entry with its ledger secret.
type privateResult struct {
	hasSecret        bool
	hasPrivateDomain bool
	evidenceValid    bool
	faults           []string
}

// prepareEntry implements entryVisitor.
func (o *privateVisitor) prepareEntry(p *preparedEntry) {
	if !p.parse() {
		return
	}
	key := o.chain.secretAt(p.e.Seqno)
	if key == nil {
		return
	}
	p.private.hasSecret = true
	plain, err := key.OpenBytes(&p.e)
	if err != nil {
		p.private.faults = append(p.private.faults, badTagText)
		return
	}
	p.private.checkPrivateDomain(plain)
	p.private.checkCommitEvidence(&p.e, key)
}

// badTagText is the finding for an entry that the secret does not open.
const badTagText = "its GCM tag does not verify with the ledger secret"

// visitEntry implements entryVisitor.
func (o *privateVisitor) visitEntry(p *preparedEntry, at entryPosition) bool {
	e := &p.e
	if p.err != nil || e.Seqno != o.nextSeqno {
		o.nextSeqno++
		return p.nextIsReadable // reported in the first pass
	}
	o.pos, o.id, o.nextSeqno = at, e.ID(), e.Seqno+1
	for _, text := range p.private.faults {
		o.reportInvalid(Private, "%s", text)
	}
	if !p.private.hasSecret || len(p.private.faults) > 0 && p.private.faults[0] == badTagText {
		return true
	}
	o.report.Opened++
	if p.private.hasPrivateDomain {
		o.report.PrivateEntries++
	}
	if p.private.evidenceValid {
		o.report.Evidence++
	}
	if o.lastSignature != nil && o.lastSignature.id == e.ID() {
		o.openedLastSignature = true
	}
	return true
}

func (o *privateResult) checkPrivateDomain(plain []byte) {
	if len(plain) == 0 {
		return
	}
	o.hasPrivateDomain = true
	if _, err := ledger.ParseMaps(plain); err != nil {
		o.faults = append(o.faults, fmt.Sprintf("its private part: %v", err))
	}
}

func (o *privateResult) checkCommitEvidence(e *ledger.Entry, key *secret.Secret) {
	if !e.Public.Type.HasEvidence() {
		return
	}
	evidence := ledger.CommitEvidence(e.ID(), key.CommitNonce(e.ID()))
	o.evidenceValid = ledger.CommitEvidenceDigest(evidence) == e.Public.CommitEvidenceDigest
	if !o.evidenceValid {
		o.faults = append(o.faults,
			"its commit evidence digest is not the one the ledger secret gives")
	}
}

// pruneUncovered removes from Uncovered the bytes that the opened last signature transaction
// proves.
func (o *privateVisitor) pruneUncovered() {
	if !o.openedLastSignature {
		return
	}
	remaining := o.report.Uncovered[:0]
	for _, u := range o.report.Uncovered {
		if u.What == uncoveredFlags {
			remaining = append(remaining, u)
		}
	}
	o.report.Uncovered = remaining
}

var _ entryVisitor = (*privateVisitor)(nil)
var _ entryVisitor = (*checker)(nil)
