package keys

import (
	"crypto/sha256"
	"encoding/binary"
	"sync"
)

// MaxCachedSignatures bounds the signatures in a SignatureCache. When it is full, it is emptied.
const MaxCachedSignatures = 4096

// SignatureCache caches valid signatures that are verified repeatedly, by the digest of all inputs
// of the verification. Invalid ones are verified each time. The zero value is ready. It is safe for
// concurrent use, and so is a nil one, which caches nothing.
type SignatureCache struct {
	mu    sync.Mutex
	valid map[[sha256.Size]byte]struct{}
}

// CacheKey returns the digest of the inputs of a check: key, message and signature.
func CacheKey(parts ...[]byte) (name [sha256.Size]byte) {
	h := sha256.New()
	for _, b := range parts {
		_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(b))))
		_, _ = h.Write(b)
	}
	h.Sum(name[:0])
	return name
}

// VerifyOnce runs a check, unless the one with this CacheKey has succeeded before.
func (c *SignatureCache) VerifyOnce(name [sha256.Size]byte, check func() error) error {
	if c == nil {
		return check()
	}
	c.mu.Lock()
	_, known := c.valid[name]
	c.mu.Unlock()
	if known {
		return nil
	}
	err := check()
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.valid == nil || len(c.valid) >= MaxCachedSignatures {
			c.valid = make(map[[sha256.Size]byte]struct{})
		}
		c.valid[name] = struct{}{}
	}
	return err
}
