package audit

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/share"
)

// private checks what needs ledger secrets: the tag of every entry, its private domain, and its
// commit evidence. It reads the files a second time.
func (c *checker) private(files []file, w *walker, o Options) error {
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
	v := &opener{checker: c, chain: &secretChain{bytes: chain, known: c.secrets.known}}
	c.report.SecretsKnown = slices.Sorted(maps.Keys(chain))
	v.chain.known = append(v.chain.known[:len(v.chain.known):len(v.chain.known)],
		c.report.SecretsKnown...)
	c.report.opens = v.chain
	again := &walker{report: c.report, silent: true, progress: w.progress, total: w.total}
	if err := again.walk(files, v); err != nil {
		return err
	}
	v.coverLast()
	return nil
}

// secretChain finds the secret for an entry.
type secretChain struct {
	known []ledger.Seqno // starts of all secrets, also of those that are not at hand
	bytes map[ledger.Seqno]*secret.Secret
}

// at returns the secret that is valid at a seqno, nil if it is not at hand. That is the one with
// the highest start not above the seqno.
func (s *secretChain) at(seqno ledger.Seqno) *secret.Secret {
	start := ledger.Seqno(0)
	for _, known := range s.known {
		if known <= seqno && known > start {
			start = known
		}
	}
	return s.bytes[start]
}

// ErrNoSecret: the audit had no secret for an entry.
var ErrNoSecret = errors.New("the ledger secret of this entry is not at hand")

// Open returns what an entry wrote to private tables, with the secrets of the audit. Of tells
// whether the entry is the one that was signed.
func (r *Report) Open(e *ledger.Entry) (ledger.WriteSet, error) { return r.opens.open(e) }

// open works without a chain too.
func (s *secretChain) open(e *ledger.Entry) (ledger.WriteSet, error) {
	if len(e.Sealed) == 0 {
		return nil, nil
	}
	if s == nil || s.at(e.Seqno) == nil {
		return nil, ErrNoSecret
	}
	return s.at(e.Seqno).Open(e)
}

// Secrets are the ledger secrets that recovery keys restore at a Point. They do not change, and any
// goroutine may use them. The zero value has none.
type Secrets struct {
	chain   secretChain
	wrapped []byte // the newest secret as the ledger has it; differs for each set of shares
}

// Open returns what an entry up to the point wrote to private tables, or ErrNoSecret.
func (s *Secrets) Open(e *ledger.Entry) (ledger.WriteSet, error) { return s.chain.open(e) }

// At returns the secrets at a later point: these, and those that the members' keys restore there.
// It returns s itself if the ledger has no new secret and no new shares.
func (s *Secrets) At(p *Point, members []*keys.EncryptionKey) *Secrets {
	saved := &p.state.Secrets
	if saved.Shares == nil || len(members) == 0 ||
		bytes.Equal(saved.Shares.Wrapped, s.wrapped) && slices.Equal(saved.Known, s.chain.known) {
		return s
	}
	c := &checker{report: &Report{}, at: place{file: &file{}}, secrets: saved.restored()}
	chain := map[ledger.Seqno]*secret.Secret{}
	maps.Copy(chain, s.chain.bytes)
	if newest, err := c.secrets.shares.unwrap(members); err == nil { // else they are too few
		chain[saved.Shares.Start] = newest
		c.walkBack(chain)
	}
	return &Secrets{secretChain{known: saved.Known, bytes: chain}, saved.Shares.Wrapped}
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
		c.odd(Private, "the ledger holds no recovery shares")
		return nil
	}
	newest, err := s.unwrap(members)
	if err != nil {
		c.odd(Private, "the recovery keys do not restore the ledger secret: %v", err)
		return nil
	}
	if given, ok := chain[s.start]; ok && !given.Equal(newest) {
		c.invalid(Private,
			"the recovery shares lead to another ledger secret from %d than the one given",
			s.start)
	}
	chain[s.start] = newest
	c.walkBack(chain)
	return nil
}

// unwrap opens as many shares as it needs and combines them.
func (s *sharesAt) unwrap(members []*keys.EncryptionKey) (*secret.Secret, error) {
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

// walkBack opens the sealed older secrets, newest first. It skips rows about a secret already
// known, because a service may have sealed one twice, the second time under a secret that was then
// thrown away.
func (c *checker) walkBack(chain map[ledger.Seqno]*secret.Secret) {
	for i := len(c.secrets.rows) - 1; i >= 0; i-- {
		row := &c.secrets.rows[i]
		by, ok := chain[row.start]
		if !ok || row.sealed == nil || chain[row.Previous.Version] != nil {
			continue
		}
		plain, err := secret.OpenBlob(by.Bytes(), row.sealed)
		if err != nil {
			c.invalid(Private,
				"the ledger secret from %d, stored at %d, does not open with the one from %d",
				row.Previous.Version, row.seqno, row.start)
			continue
		}
		if chain[row.Previous.Version], err = secret.FromBytes(plain); err != nil {
			c.invalid(Private, "the ledger secret stored at %d: %v", row.seqno, err)
			delete(chain, row.Previous.Version)
		}
	}
}

// opener is the second visitor. It opens every entry whose secret it has.
type opener struct {
	*checker
	chain *secretChain
	last  bool // the last signature entry was opened
}

func (o *opener) begin(f *file)   { o.next = f.first }
func (o *opener) end(*file, bool) {}

// opened tells what the ledger secret showed about an entry.
type opened struct {
	known    bool // the secret is at hand
	private  bool // there is a private part
	evidence bool // the commit evidence is right
	wrong    []string
}

// prepare implements visitor.
func (o *opener) prepare(p *prepared) {
	if !p.parse() {
		return
	}
	key := o.chain.at(p.e.Seqno)
	if key == nil {
		return
	}
	p.open.known = true
	plain, err := key.OpenBytes(&p.e)
	if err != nil {
		p.open.wrong = append(p.open.wrong, noTag)
		return
	}
	p.open.privatePart(plain)
	p.open.commitEvidence(&p.e, key)
}

// noTag is the finding for an entry that the secret does not open.
const noTag = "its GCM tag does not verify with the ledger secret"

// entry implements visitor.
func (o *opener) entry(p *prepared, at place) bool {
	e := &p.e
	if p.err != nil || e.Seqno != o.next {
		o.next++
		return p.framed // reported the first time
	}
	o.at, o.id, o.next = at, e.ID(), e.Seqno+1
	for _, text := range p.open.wrong {
		o.invalid(Private, "%s", text)
	}
	if !p.open.known || len(p.open.wrong) > 0 && p.open.wrong[0] == noTag {
		return true
	}
	o.report.Opened++
	if p.open.private {
		o.report.PrivateEntries++
	}
	if p.open.evidence {
		o.report.Evidence++
	}
	if o.signed != nil && o.signed.id == e.ID() {
		o.last = true
	}
	return true
}

func (o *opened) privatePart(plain []byte) {
	if len(plain) == 0 {
		return
	}
	o.private = true
	if _, err := ledger.ParseMaps(plain); err != nil {
		o.wrong = append(o.wrong, fmt.Sprintf("its private part: %v", err))
	}
}

func (o *opened) commitEvidence(e *ledger.Entry, key *secret.Secret) {
	if !e.Public.Type.HasEvidence() {
		return
	}
	evidence := ledger.CommitEvidence(e.ID(), key.CommitNonce(e.ID()))
	if o.evidence =
		ledger.CommitEvidenceDigest(evidence) == e.Public.CommitEvidenceDigest; !o.evidence {
		o.wrong = append(o.wrong,
			"its commit evidence digest is not the one the ledger secret gives")
	}
}

// coverLast removes from Uncovered the bytes that the opened last signature transaction proves.
func (o *opener) coverLast() {
	if !o.last {
		return
	}
	kept := o.report.Uncovered[:0]
	for _, u := range o.report.Uncovered {
		if u.What == uncoveredFlags {
			kept = append(kept, u)
		}
	}
	o.report.Uncovered = kept
}

var _ visitor = (*opener)(nil)
var _ visitor = (*checker)(nil)
