//go:build ego && cgo

package device

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/edgelesssys/ego/enclave"
)

// Enclave is the enclave that the process runs in. Only Open returns a usable one.
type Enclave struct{ attested, debug bool }

// UnderEGo reports whether EGo's runtime stands in for the kernel, on hardware or in simulation. It
// proves nothing, and only tells what the process cannot count on: signals, faults, /proc.
func UnderEGo() bool {
	_, set := os.LookupEnv("OE_IS_ENCLAVE") // EGo's runtime sets it, whatever the host says
	return set
}

// OpenSGX checks that this is an enclave on real hardware: only there it can get a report about
// itself. EGo's simulation cannot.
func OpenSGX() (*Enclave, error) {
	if err := CheckPremain(); err != nil {
		return nil, err
	}
	r, err := enclave.GetSelfReport()
	if err != nil {
		return nil, fmt.Errorf("this process does not run in an SGX enclave: %w", err)
	}
	return &Enclave{attested: true, debug: r.Debug}, nil
}

// Debug reports whether the operator can read the enclave's memory.
func (e *Enclave) Debug() bool { return !e.attested || e.debug }

// Quote returns a quote with this report data, after Open Enclave's header.
func (*Enclave) Quote(data [64]byte) ([]byte, error) {
	q, err := enclave.GetRemoteReport(data[:])
	if err != nil {
		return nil, fmt.Errorf("a quote of this enclave: %w: check that this machine has a provisioning service (DCAP)", err)
	}
	return q, nil
}

// keyParts is the number of SGX keys in one sealing key: an SGX key has only 128 bits.
const keyParts = 2

var errNoKeys = errors.New("a debug enclave cannot keep secrets from its operator: sign it without debug")

// NewestKey implements attest.SealingKeys. The keys depend on the enclave's measurement, so an
// update of the code cannot open what the older code sealed.
func (e *Enclave) NewestKey() (key, info []byte, err error) {
	if e.Debug() {
		return nil, nil, errNoKeys
	}
	for range keyParts {
		k, i, err := enclave.GetRandomUniqueSealKey()
		if err != nil {
			return nil, nil, fmt.Errorf("a sealing key of this enclave: %w", err)
		}
		key, info = append(key, k...), append(info, i...)
	}
	return key, info, nil
}

// RederiveKey implements attest.SealingKeys.
func (e *Enclave) RederiveKey(info []byte) (key []byte, err error) {
	if e.Debug() {
		return nil, errNoKeys
	}
	if len(info) != keyParts*keyRequestSize {
		return nil, errors.New("it was sealed on another platform")
	}
	_, current, err := enclave.GetRandomUniqueSealKey()
	if err != nil {
		return nil, fmt.Errorf("a sealing key of this enclave: %w", err)
	}
	for i := range slices.Chunk(info, keyRequestSize) {
		if !isSameKeyPolicy(i, current) {
			return nil, errors.New("it names a key that other enclaves can get too")
		}
		k, err := enclave.GetSealKey(i)
		if err != nil {
			return nil, fmt.Errorf("a sealing key of this enclave: %w", err)
		}
		key = append(key, k...)
	}
	return key, nil
}
