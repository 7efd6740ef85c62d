// identities.go leads from the present service to the services before it, which ended in
// recoveries.
//
// A receipt is signed by a node, or by the service, of its time. A client that trusts the present
// service needs proof that this signature counts. For JSON receipts it is a certificate that the
// present service makes for the key that signed. For COSE receipts it is the endorsements on the
// ledger, one for each recovery since, newest first (docs/spec/receipts.md).
//
// Old rows on the ledger are authentic when their entries open. The chain of endorsements is also
// verified, signature by signature, before any of it is returned. Each result is found once in the
// life of a process.

package historical

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// maxServices bounds the services of one ledger.
const maxServices = 4096

// ErrUnendorsed means that no endorsement leads from the present service to the one that signed:
// the release that wrote the ledger did not write any.
var ErrUnendorsed = errors.New("no endorsement leads to the service that signed")

// IdentitiesConfig has what a Resolver needs.
type IdentitiesConfig struct {
	// State opens a transaction on the present state, which the Resolver releases; nil while there
	// is none.
	State func() *kv.Tx
	// Service returns the present service. It is only called when there is a state.
	Service func() (keys.Issuer, error)
	// Read returns the public part of a committed entry, authenticated.
	Read func(ledger.Seqno) (ledger.WriteSet, error)
	Rand io.Reader
	// Certified, if set, returns the authority's certificate for the present service, or nil.
	Certified func() *x509.Certificate
}

// Resolver finds proofs for earlier services, and caches them. It is safe for concurrent use. It
// never reads entries while it holds its lock.
type Resolver struct {
	cfg IdentitiesConfig
	// firstSeqno is the first seqno of the present service, once it is open.
	firstSeqno atomic.Uint64
	// certified has the last result of CertifiedPEM, which each JSON receipt needs.
	certified atomic.Pointer[encodedCert]

	mu sync.Mutex
	// services are the earlier ones, newest first, as far as they were needed.
	services []earlierService
	// issued has the certificates made for them, by the id of their key. All receipts share them.
	issued map[string]string
	// signers has the service that endorsed a node, by the node's certificate.
	signers map[string]*x509.Certificate
	// chain has the verified endorsements, newest first, from one row on.
	chain        []chainLink
	chainHeadRow []byte
}

// earlierService is one service before the present one.
type earlierService struct {
	cert *x509.Certificate
	// previousSeqno is the seqno of the entry that has the service before it, 0 for none.
	previousSeqno ledger.Seqno
	// previousCert is the certificate of that service, if this one's own entry has it. The entry at
	// previousSeqno may be older than all ledger files here.
	previousCert string
}

// NewIdentities returns a Resolver.
func NewIdentities(cfg IdentitiesConfig) *Resolver {
	return &Resolver{cfg: cfg, issued: map[string]string{}, signers: map[string]*x509.Certificate{}}
}

// currentService is the present service, as in the state.
type currentService struct {
	info tables.ServiceInfo
	// previousCert is the certificate of the service before it, if the state has it.
	previousCert string
	// endorsementRow is the newest endorsement as stored, and its seqno.
	endorsementRow   []byte
	endorsementSeqno ledger.Seqno
}

// readCurrentService reads the present state. older is false when the present service signed the
// transaction, or when no service is known.
func (r *Resolver) readCurrentService(id ledger.TxID) (p currentService, older bool, err error) {
	if first := r.firstSeqno.Load(); first != 0 && id.Seqno >= first {
		return p, false, nil
	}
	tx := r.cfg.State()
	if tx == nil {
		return p, false, nil
	}
	defer tx.Release()
	var known bool
	if p.info, known, err = tables.Service.Get(tx); err != nil || !known {
		return p, false, err
	}
	created, err := ledger.ParseTxID(p.info.CurrentServiceCreateTxID)
	if err != nil {
		return p, false, nil // without a beginning the service was never recovered
	}
	if id.Seqno >= created.Seqno {
		return p, false, r.recordFirstSeqno(p.info, created.Seqno)
	}
	if p.previousCert, _, err = tables.PreviousIdentity.Get(tx); err != nil {
		return p, false, err
	}
	m := tx.Map(tables.IdentityEndorsementTable)
	p.endorsementRow, _ = m.Get(tables.Z8)
	p.endorsementSeqno, _ = m.Version(tables.Z8)
	return p, true, nil
}

// recordFirstSeqno records where the present service began, once it is open and that cannot change
// any more. While a ledger is being read, the state has an earlier service.
func (r *Resolver) recordFirstSeqno(info tables.ServiceInfo, created ledger.Seqno) error {
	if info.Status != tables.ServiceOpen {
		return nil
	}
	service, err := r.cfg.Service()
	if err != nil {
		return err
	}
	if cert, err := keys.ParseCertPEM([]byte(info.Cert)); err == nil &&
		keys.CertKeyID(cert) == service.Key.ID() {
		r.firstSeqno.Store(created)
	}
	return nil
}

// Recovering reports whether a transaction is of an earlier service while the present one is not
// open yet. Its private part and its proofs are not available then.
func (r *Resolver) Recovering(id ledger.TxID) bool {
	p, older, err := r.readCurrentService(id)
	return err == nil && older && p.info.Status != tables.ServiceOpen
}

// Certificates returns those that a JSON receipt has beside the certificate of the node that
// signed: none if the present service endorsed the node, otherwise one for the service that did.
func (r *Resolver) Certificates(id ledger.TxID, node string) ([]string, error) {
	p, older, err := r.readCurrentService(id)
	if err != nil || !older {
		return nil, err
	}
	service, err := r.findEndorser(&p, node)
	if err != nil {
		return nil, fmt.Errorf("transaction %s: %w", id, err)
	}
	pem, err := r.issueServiceCert(service)
	if err != nil {
		return nil, err
	}
	return []string{pem}, nil
}

// Certified implements Identities.
func (r *Resolver) Certified() *x509.Certificate {
	if r == nil || r.cfg.Certified == nil {
		return nil
	}
	return r.cfg.Certified()
}

// encodedCert is a certificate with its PEM.
type encodedCert struct {
	cert *x509.Certificate
	pem  string
}

// CertifiedPEM implements Identities.
func (r *Resolver) CertifiedPEM() string {
	cert := r.Certified()
	if cert == nil {
		return ""
	}
	last := r.certified.Load()
	if last == nil || last.cert != cert {
		last = &encodedCert{cert, string(keys.CertPEM(cert.Raw))}
		r.certified.Store(last)
	}
	return last.pem
}

// findEndorser returns the service that endorsed a node.
func (r *Resolver) findEndorser(p *currentService, node string) (*x509.Certificate, error) {
	r.mu.Lock()
	known := r.signers[node]
	r.mu.Unlock()
	if known != nil {
		return known, nil
	}
	cert, err := keys.ParseCertPEM([]byte(node))
	if err != nil {
		return nil, fmt.Errorf("the certificate of the node that signed: %w", err)
	}
	for i := range maxServices {
		s, err := r.earlierServiceCert(p, i)
		if err != nil {
			return nil, err
		}
		if bytes.Equal(cert.RawIssuer, s.RawSubject) && cert.CheckSignatureFrom(s) == nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.signers[node] = s
			return s, nil
		}
	}
	return nil, fmt.Errorf("%w: the ledger has more than %d services", ErrUnendorsed, maxServices)
}

// earlierServiceCert returns the certificate of the i-th service before the present one. The newest
// is in the state, which saves a read. It is repeated later, from its own entry.
func (r *Resolver) earlierServiceCert(p *currentService, i int) (*x509.Certificate, error) {
	r.mu.Lock()
	known := r.services
	r.mu.Unlock()
	if i < len(known) {
		return known[i].cert, nil
	}
	s, err := r.readEarlierService(p, known)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.services) == i {
		r.services = append(known[:i:i], *s)
	}
	return s.cert, nil
}

// readEarlierService finds the service before the known ones.
func (r *Resolver) readEarlierService(p *currentService,
	known []earlierService) (*earlierService, error) {
	var at ledger.Seqno
	if v := p.info.PreviousServiceIdentityVersion; v != nil {
		at = *v
	}
	previousCert := p.previousCert
	if len(known) > 0 {
		newest := known[len(known)-1]
		at, previousCert = newest.previousSeqno, newest.previousCert
	}
	if previousCert != "" {
		cert, err := keys.ParseCertPEM([]byte(previousCert))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", tables.PreviousServiceIdentityTable, err)
		}
		return &earlierService{cert: cert, previousSeqno: at}, nil
	}
	if at == 0 {
		return nil, fmt.Errorf("%w: none of the services on the ledger endorsed the node",
			ErrUnendorsed)
	}
	row, previousCert, err := r.readServiceRow(at)
	if err != nil {
		return nil, err
	}
	var info tables.ServiceInfo
	if err := jsondoc.Unmarshal(row, &info); err != nil {
		return nil, fmt.Errorf("the service in entry %d: %w", at, err)
	}
	cert, err := keys.ParseCertPEM([]byte(info.Cert))
	if err != nil {
		return nil, fmt.Errorf("the service in entry %d: %w", at, err)
	}
	s := &earlierService{cert: cert}
	// Releases of CCF before 7 named the previous write of the row; each step goes back.
	if v := info.PreviousServiceIdentityVersion; v != nil && *v < at {
		s.previousSeqno, s.previousCert = *v, previousCert
	}
	return s, nil
}

// readServiceRow returns the service in an old entry, and the certificate of the one before it, if
// the entry has that.
func (r *Resolver) readServiceRow(at ledger.Seqno) (row []byte, previousCert string, err error) {
	ws, err := r.cfg.Read(at)
	if err != nil {
		return nil, "", err
	}
	if row, err = requireSingleton(ws, at, tables.ServiceInfoTable); err != nil {
		return nil, "", err
	}
	if b, ok := ws.Single(tables.PreviousServiceIdentityTable); ok {
		err = jsondoc.Unmarshal(b, &previousCert)
	}
	return row, previousCert, err
}

// readSingleton returns what an old entry wrote to a table with one row.
func (r *Resolver) readSingleton(at ledger.Seqno, table string) ([]byte, error) {
	ws, err := r.cfg.Read(at)
	if err != nil {
		return nil, err
	}
	return requireSingleton(ws, at, table)
}

func requireSingleton(ws ledger.WriteSet, at ledger.Seqno, table string) ([]byte, error) {
	row, ok := ws.Single(table)
	if !ok {
		return nil, fmt.Errorf("entry %d does not write %s, although a later one says so: verify the ledger (`concordat ledger verify`)", at, table)
	}
	return row, nil
}

// issueServiceCert makes the certificate for a service, once.
func (r *Resolver) issueServiceCert(old *x509.Certificate) (string, error) {
	id := keys.CertKeyID(old)
	r.mu.Lock()
	pem := r.issued[id]
	r.mu.Unlock()
	if pem != "" {
		return pem, nil
	}
	service, err := r.cfg.Service()
	if err != nil {
		return "", err
	}
	issued, err := keys.EndorseIdentity(r.cfg.Rand, old, service)
	if err != nil {
		return "", fmt.Errorf("endorsing the service %s: %w", id, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if first := r.issued[id]; first != "" {
		return first, nil // another caller was faster, and all receipts must be the same
	}
	r.issued[id] = string(issued)
	return string(issued), nil
}
