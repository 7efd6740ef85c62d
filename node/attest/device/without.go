//go:build !(ego && cgo)

package device

// Enclave has no content in this build.
type Enclave struct{}

// UnderEGo is false: EGo is not compiled in.
func UnderEGo() bool { return false }

// OpenSGX fails: EGo is not compiled in.
func OpenSGX() (*Enclave, error) { return nil, ErrNotBuilt }

// Debug reports whether the operator can read the enclave's memory.
func (*Enclave) Debug() bool { return true }

// Quote fails in this build.
func (*Enclave) Quote([64]byte) ([]byte, error) { return nil, ErrNotBuilt }

// NewestKey implements attest.SealingKeys. It fails in this build.
func (*Enclave) NewestKey() (key, info []byte, err error) { return nil, nil, ErrNotBuilt }

// RederiveKey implements attest.SealingKeys. It fails in this build.
func (*Enclave) RederiveKey([]byte) ([]byte, error) { return nil, ErrNotBuilt }
