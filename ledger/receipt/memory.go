package receipt

import (
	"crypto/ecdsa"
	"sync"

	"concordat/ledger"
	"concordat/ledger/keys"
)

// maxCachedNodes bounds the certificates that a Memory caches. When there are more it starts again
// empty.
const maxCachedNodes = 1024

// Memory caches verified facts that other receipts repeat: the certificates of a node, and a
// signed root, which covers all transactions since the one before it. The other parts of a receipt
// are always checked. The zero value is ready. It is safe for concurrent use, and so is a nil one,
// which caches nothing.
type Memory struct {
	keys  keys.Verifiers
	roots keys.SignatureCache

	mu    sync.Mutex
	nodes map[ledger.Digest]*ecdsa.PublicKey // by certificates
}

// verifierFor returns the Verifier of a key, which must not change afterwards.
func (m *Memory) verifierFor(pub *ecdsa.PublicKey) *keys.Verifier {
	if m == nil {
		return keys.NewVerifier(pub)
	}
	return m.keys.Of(pub)
}

// verifyOnce verifies a signed root, unless it is known.
func (m *Memory) verifyOnce(root ledger.Digest, verify func() error) error {
	if m == nil {
		return verify()
	}
	return m.roots.VerifyOnce(root, verify)
}

// cachedNodeKey returns the key of a node whose certificates were verified, or nil.
func (m *Memory) cachedNodeKey(certificates ledger.Digest) *ecdsa.PublicKey {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nodes[certificates]
}

func (m *Memory) cacheNodeKey(certificates ledger.Digest, key *ecdsa.PublicKey) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nodes == nil || len(m.nodes) >= maxCachedNodes {
		m.nodes = map[ledger.Digest]*ecdsa.PublicKey{}
	}
	m.nodes[certificates] = key
}
