package node

import (
	"slices"
	"sync"

	"concordat/ledger"
)

// certHistory has the certificates that one row of the ledger has held, oldest first, from the
// newest committed one on. So a rollback needs no read of the state. And a root is signed while
// later transactions are applied, so a signature may need a replaced certificate: auditors accept
// only those that the ledger has before the signature.
type certHistory struct {
	mu    sync.Mutex
	certs []writtenCert
}

type writtenCert struct {
	seqno ledger.Seqno // of the transaction that wrote it; 0 if it precedes all new signatures
	pem   string
}

// reset leaves one certificate, for all signatures to come.
func (h *certHistory) reset(pem []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.certs = []writtenCert{{0, string(pem)}}
}

// add records the certificate that a transaction wrote.
func (h *certHistory) add(seqno ledger.Seqno, pem []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.certs = append(h.certs, writtenCert{seqno, string(pem)})
}

// dropReplaced forgets the certificates that committed transactions have replaced.
func (h *certHistory) dropReplaced(committed ledger.Seqno) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.certs) > 1 && h.certs[1].seqno <= committed {
		h.certs = h.certs[1:]
	}
}

// rollBack forgets the certificates that transactions after a seqno wrote.
func (h *certHistory) rollBack(to ledger.Seqno) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.certs = slices.DeleteFunc(h.certs, func(c writtenCert) bool { return c.seqno > to })
}

// before returns the certificate for the signature at a seqno, "" if the node has none.
func (h *certHistory) before(seqno ledger.Seqno) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, c := range slices.Backward(h.certs) {
		if c.seqno < seqno || i == 0 {
			return c.pem
		}
	}
	return ""
}

// newest returns the certificate of the newest state, nil if there is none.
func (h *certHistory) newest() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.certs) == 0 {
		return nil
	}
	return []byte(h.certs[len(h.certs)-1].pem)
}
