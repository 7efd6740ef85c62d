package node

import (
	"slices"
	"sync"

	"concordat/ledger"
)

// endorsedCerts has the certificates that the service gave this node, oldest first. A root is
// signed while later transactions are applied, so a signature may need a replaced one: auditors
// accept only certificates that the ledger has before the signature.
type endorsedCerts struct {
	mu    sync.Mutex
	certs []endorsedCert
}

type endorsedCert struct {
	seqno ledger.Seqno // of the transaction that wrote it; 0 if it precedes all new signatures
	pem   string
}

// reset leaves one certificate, for all signatures to come.
func (e *endorsedCerts) reset(pem []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.certs = []endorsedCert{{0, string(pem)}}
}

// add records the certificate that a transaction wrote.
func (e *endorsedCerts) add(seqno ledger.Seqno, pem []byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.certs = append(e.certs, endorsedCert{seqno, string(pem)})
}

// dropReplaced forgets the certificates that committed transactions have replaced.
func (e *endorsedCerts) dropReplaced(committed ledger.Seqno) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for len(e.certs) > 1 && e.certs[1].seqno <= committed {
		e.certs = e.certs[1:]
	}
}

// before returns the certificate for the signature at a seqno, "" if the node has none.
func (e *endorsedCerts) before(seqno ledger.Seqno) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i, c := range slices.Backward(e.certs) {
		if c.seqno < seqno || i == 0 {
			return c.pem
		}
	}
	return ""
}

// newest returns the certificate that channels present, nil if the node has none.
func (e *endorsedCerts) newest() []byte {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.certs) == 0 {
		return nil
	}
	return []byte(e.certs[len(e.certs)-1].pem)
}
