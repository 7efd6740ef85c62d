package device

import (
	"testing"

	"concordat/tests/fixture"
)

// Holds for builds with and without EGo: a test never runs in one.
func TestOutsideAnEnclave(t *testing.T) {
	if e, err := OpenSGX(); err == nil {
		t.Errorf("opened %+v", e)
	}
	e := &Enclave{} // without Open there are no keys either: EGo's would be zeros
	if key, _, err := e.NewestKey(); err == nil {
		t.Errorf("a key outside an enclave: %x", key)
	}
	if key, err := e.RederiveKey(make([]byte, 2*keyRequestSize)); err == nil {
		t.Errorf("a key outside an enclave: %x", key)
	}
	if !e.Debug() {
		t.Error("what is no enclave says that it is a closed one")
	}
}

func TestOnlyRequestsOfOurKindAreRepeated(t *testing.T) {
	now := make([]byte, keyRequestSize)
	now[0], now[2], now[24], now[72] = 4, 1, 0xff, 0xff // seal key, by measurement, masks
	for i := range now {
		other := append([]byte(nil), now...)
		other[i] ^= 2
		version := i >= 4 && i < 6 || i >= 8 && i < 24
		random := i >= 40 && i < 72
		fixture.Equal(t, isSameKeyPolicy(other, now), version || random, "byte", i, "differs")
	}
	if isSameKeyPolicy(now[1:], now) || isSameKeyPolicy(nil, nil) {
		t.Error("a short request is one of ours")
	}
}
