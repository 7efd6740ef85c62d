package audit

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/merkle"
)

// Point is the state of an audit at the end of a ledger that ends with a signature: the tree, the
// service, its nodes and its members. A later audit continues from there without the files before
// it.
//
// It can be kept as JSON, in a safe place: a change there changes what the next audit believes.
type Point struct {
	// Last is the signature transaction at the end of the ledger.
	Last ledger.TxID
	// Root is over all entries up to Last, and Last itself.
	Root  ledger.Digest
	state pointState
}

// ErrPoint: a point makes no sense. ErrNotProven: a point is not shown to be of the service that
// the caller trusts.
var (
	ErrPoint     = errors.New("the point to go on from is damaged")
	ErrNotProven = errors.New("not proven to be of this service")
)

// pointState is a Point as JSON.
type pointState struct {
	Last    string                `json:"last"`
	Tree    []byte                `json:"tree"` // a table with the leaf of Last alone
	Signed  string                `json:"signed_root"`
	By      string                `json:"signed_by,omitempty"` // a Voucher
	Service *pointService         `json:"service"`
	Nodes   map[string]*pointNode `json:"nodes"`
	Members map[string][]byte     `json:"members"` // public keys
	Secrets pointSecrets          `json:"secrets"`
	Partial bool                  `json:"partial,omitempty"` // the beginning is missing
}

type pointService struct {
	Cert        string       `json:"cert"`
	Status      string       `json:"status"`
	Create      string       `json:"create_txid"`
	Count       uint64       `json:"recovery_count"`
	Started     ledger.Seqno `json:"started"`
	Identity    *identityRow `json:"identity,omitempty"`
	Written     ledger.Seqno `json:"identity_written"`
	LastRoot    string       `json:"last_root"`
	Endorsement string       `json:"ca_endorsement,omitempty"`
}

type pointNode struct {
	Status  string   `json:"status"`
	Removed bool     `json:"removed,omitempty"`
	Own     string   `json:"own,omitempty"`
	Certs   []string `json:"certs,omitempty"`
	Trusted bool     `json:"trusted,omitempty"`
}

type pointSecrets struct {
	Known      []ledger.Seqno   `json:"known"`
	Rows       []pointSecretRow `json:"rows"`
	Threshold  int              `json:"threshold"`
	Shares     *pointShares     `json:"shares,omitempty"` // not in points of the first release
	Protection protection       `json:"post_quantum,omitzero"`
}

type pointSecretRow struct {
	Seqno  ledger.Seqno `json:"seqno"`
	Start  ledger.Seqno `json:"start"`
	Older  ledger.Seqno `json:"older,omitempty"` // the start of the sealed secret
	Sealed []byte       `json:"sealed,omitempty"`
}

// pointShares has what the ledger says in public about the newest recovery shares.
type pointShares struct {
	Shares    map[string][]byte `json:"encrypted"`
	Wrapped   []byte            `json:"wrapped"`
	Threshold int               `json:"threshold"`
	Start     ledger.Seqno      `json:"start"`
}

func (s *secretState) toPoint() pointSecrets {
	p := pointSecrets{Known: s.cloneStarts(), Threshold: s.threshold, Protection: s.protection}
	for _, row := range s.rows {
		r := pointSecretRow{Seqno: row.seqno, Start: row.start, Sealed: row.sealed}
		if row.sealed != nil {
			r.Older = row.Previous.Version
		}
		p.Rows = append(p.Rows, r)
	}
	if at := s.shares; at != nil {
		p.Shares = &pointShares{at.shares, at.wrapped, at.threshold, at.start}
	}
	return p
}

func (p *pointSecrets) toState() secretState {
	s := secretState{
		starts: slices.Clone(p.Known), threshold: p.Threshold, protection: p.Protection,
	}
	for _, row := range p.Rows {
		at := historicalLink{seqno: row.Seqno, start: row.Start, sealed: row.Sealed}
		at.Previous = &olderSecret{Version: row.Older}
		s.rows = append(s.rows, at)
	}
	if at := p.Shares; at != nil {
		s.shares = &recoveryShareSet{at.Shares, at.Wrapped, at.Threshold, at.Start}
	}
	return s
}

// ServiceCert is the certificate of the service at the point.
func (p *Point) ServiceCert() []byte { return []byte(p.state.Service.Cert) }

// Began returns the first seqno of the service at the point.
func (p *Point) Began() ledger.Seqno { return p.state.Service.Started }

// Recovers reports whether the service at the point is in a recovery that has not opened it yet.
// Another recovery may still take its place.
func (p *Point) Recovers() bool {
	return p.state.Service.Status == statusRecovering ||
		p.state.Service.Status == statusWaitingForShares
}

// signedBy returns who vouches for the point. Points of the first release do not say: their audit
// took any signature for the service's. That holds until the next signature is read.
func (s *pointState) signedBy() (Voucher, error) {
	if s.By == "" {
		return ByService, nil
	}
	return parseVoucher(s.By)
}

// Belongs returns an error unless the ledger up to the point is proven to be that of the service
// with this certificate, or of one that this authority certified. nodesSuffice accepts signatures
// of nodes, as Options.NodeSignatures does. Of several certificates one must fit.
func (p *Point) Belongs(serviceCert []byte, nodesSuffice bool) error {
	trusted, err := keys.ParseCertsPEM(serviceCert)
	if err != nil {
		return fmt.Errorf("the service certificate: %w", err)
	}
	_, err = keys.TryEach(trusted, func(one *x509.Certificate) (*Point, error) {
		return p, p.belongsTo(one, nodesSuffice)
	})
	return err
}

func (p *Point) belongsTo(trusted *x509.Certificate, nodesSuffice bool) error {
	cert, err := keys.ParseCertPEM(p.ServiceCert())
	if err != nil {
		return fmt.Errorf("%w: its service: %w", ErrPoint, err)
	}
	if keys.IsAuthority(trusted) {
		trusted = keys.CertifiedService([]byte(p.state.Service.Endorsement), trusted)
		if text := explainUncertified(trusted, cert); text != "" {
			return fmt.Errorf("%w: %s", ErrNotProven, text)
		}
	}
	by, err := p.state.signedBy()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	if _, text := (ownershipClaim{by: by, signer: cert, lastNamed: cert}).checkAgainst(trusted,
		nodesSuffice); text != "" {
		return fmt.Errorf("%w: %s", ErrNotProven, text)
	}
	return nil
}

// MarshalJSON implements json.Marshaler.
func (p *Point) MarshalJSON() ([]byte, error) { return json.Marshal(&p.state) }

// UnmarshalJSON reads a point and checks that its parts fit each other.
func (p *Point) UnmarshalJSON(b []byte) error {
	var s pointState
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	last, err := ledger.ParseTxID(s.Last)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	t, err := merkle.ParseTable(s.Tree)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrPoint, err)
	case t.From != last.Seqno || t.To != last.Seqno:
		return fmt.Errorf("%w: its tree ends at %d, not at %s", ErrPoint, t.To, last)
	case s.Service == nil:
		return fmt.Errorf("%w: it names no service", ErrPoint)
	}
	*p = Point{Last: last, Root: t.Root(), state: s}
	return nil
}

// resumePoint returns the state of the audit as a Point. It is nil unless the ledger ends with a
// verified signature, the service is known, and no finding is invalid.
func (c *checker) resumePoint() *Point {
	s := &c.service
	if c.treeLost || c.lastSignature == nil || c.lastSignature.id != c.report.Last ||
		s.cert == nil ||
		c.report.invalidCount > 0 {
		return nil
	}
	p := pointState{
		Last: c.lastSignature.id.String(), Signed: c.lastSignature.root.Hex(),
		By: c.lastSignature.by.String(),
		Tree: merkle.MarshalTable(c.lastSignature.id.Seqno, c.lastSignature.treeBefore,
			[]ledger.Digest{c.lastSignature.leaf}),
		Nodes: map[string]*pointNode{}, Members: map[string][]byte{},
		Service: &pointService{
			Cert: s.certPEM, Status: s.status, Create: s.createTxID, Count: s.recoveryCount,
			Started:  s.startSeqno,
			Identity: s.identity, Written: s.identitySeqno, LastRoot: s.lastRoot.Hex(),
			Endorsement: s.endorsement,
		},
		Secrets: c.secrets.toPoint(),
		Partial: c.partial,
	}
	for id, n := range c.nodes {
		p.Nodes[id] = &pointNode{
			Status: n.status, Removed: n.removed, Own: n.legacyCert, Trusted: n.everTrusted,
			Certs: slices.Clone(n.certs), // later entries change them in place
		}
	}
	for id, key := range c.members {
		if der, err := x509.MarshalPKIXPublicKey(key); err == nil { // it was one
			p.Members[id] = der
		}
	}
	return &Point{Last: c.lastSignature.id, Root: c.tree.hashPending().Root(), state: p}
}

// resumeAfter starts the check after a point.
func (c *checker) resumeAfter(p *Point) error {
	s := &p.state
	t, err := merkle.ParseTable(s.Tree)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	c.nextSeqno, c.view, c.partial = p.Last.Seqno+1, p.Last.View, s.Partial
	c.tree.reset(t.Frontier())
	c.lastSignature = &verifiedSignature{id: p.Last, treeBefore: t.Peaks()}
	c.previous.verifySignatureTx = true
	c.signatureSeqnos.add(p.Last.Seqno)
	if c.lastSignature.root, err = parseDigest(s.Signed); err != nil {
		return err
	}
	if err := c.resumeService(s.Service); err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	if c.lastSignature.by, err = s.signedBy(); err != nil {
		return fmt.Errorf("%w: %w", ErrPoint, err)
	}
	c.lastSignature.service = c.service.cert
	for id, n := range s.Nodes {
		if n == nil {
			return fmt.Errorf("%w: node %.64q", ErrPoint, id)
		}
		c.nodes[id] = &nodeState{
			status: n.Status, removed: n.Removed, legacyCert: n.Own, everTrusted: n.Trusted,
			certs: slices.Clone(n.Certs),
		}
	}
	for id, der := range s.Members {
		pub, err := x509.ParsePKIXPublicKey(der)
		key, ok := pub.(*ecdsa.PublicKey)
		if err != nil || !ok {
			return fmt.Errorf("%w: the key of member %.64q", ErrPoint, id)
		}
		c.members[id] = key
	}
	c.secrets = s.Secrets.toState()
	return nil
}

func (c *checker) resumeService(p *pointService) error {
	cert, err := keys.ParseCertPEM([]byte(p.Cert))
	if err != nil {
		return err
	}
	if _, err := keys.CertKey(cert); err != nil {
		return err
	}
	root, err := parseDigest(p.LastRoot)
	if err != nil {
		return err
	}
	c.service = serviceState{
		cert: cert, certPEM: p.Cert, status: p.Status, createTxID: p.Create, recoveryCount: p.Count,
		startSeqno: p.Started,
		identity:   p.Identity, identitySeqno: p.Written, lastRoot: root,
		endorsement: p.Endorsement,
	}
	return nil
}

func parseDigest(text string) (d ledger.Digest, err error) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(d) {
		return d, fmt.Errorf("%w: %.70q is no digest", ErrPoint, text)
	}
	copy(d[:], b)
	return d, nil
}
