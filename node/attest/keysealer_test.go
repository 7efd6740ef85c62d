package attest_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	"concordat/node/attest"
	"concordat/tests/fixture"
)

// fakeSealingKeys derives a key from the info, as SNP does from a TCB version.
type fakeSealingKeys struct {
	machine byte
	info    []byte
}

func (k fakeSealingKeys) NewestKey() (key, info []byte, err error) {
	key, err = k.RederiveKey(k.info)
	return key, k.info, err
}

func (k fakeSealingKeys) RederiveKey(info []byte) ([]byte, error) {
	if bytes.Equal(info, []byte("zeros")) {
		return make([]byte, 32), nil
	}
	return bytes.Repeat(append([]byte{k.machine}, info...), 32)[:32], nil
}

func TestOnlyTheSameMachineAndLabelUnseal(t *testing.T) {
	s := attest.NewSealer(fakeSealingKeys{1, []byte("firmware 1")}, rand.Reader)
	box := fixture.Must(s.Seal([]byte("secret"), []byte("label")))(t)
	updated := attest.NewSealer(fakeSealingKeys{1, []byte("firmware 2")}, rand.Reader)
	if data, err := updated.Unseal(box, []byte("label")); err != nil || string(data) != "secret" {
		t.Errorf("after an update: %q, %v", data, err)
	}
	fixture.Fails(t,
		fixture.Err(attest.NewSealer(fakeSealingKeys{2, nil}, rand.Reader).Unseal(box,
			[]byte("label"))),
		attest.ErrUnseal, "another machine")
	fixture.Fails(t, fixture.Err(s.Unseal(box, []byte("labe"))), attest.ErrUnseal, "another label")
	again, err := s.Seal([]byte("secret"), []byte("label"))
	if err != nil || bytes.Equal(again, box) {
		t.Errorf("two boxes are the same: %v", err)
	}
}

func TestAlteredBoxIsRefused(t *testing.T) {
	s := attest.NewSealer(fakeSealingKeys{1, []byte("firmware")}, rand.Reader)
	box := fixture.Must(s.Seal([]byte("secret"), nil))(t)
	for i := range box {
		for bit := range 8 {
			box[i] ^= 1 << bit
			if _, err := s.Unseal(box, nil); !errors.Is(err, attest.ErrUnseal) {
				t.Fatalf("byte %d, bit %d: %v", i, bit, err)
			}
			box[i] ^= 1 << bit
		}
		if _, err := s.Unseal(box[:i], nil); !errors.Is(err, attest.ErrUnseal) {
			t.Fatalf("cut at %d: %v", i, err)
		}
	}
	fixture.Fails(t, fixture.Err(s.Unseal(append(box, 0), nil)), attest.ErrUnseal, "a byte more")
}

func TestUnusableKeySealsNothing(t *testing.T) {
	s := attest.NewSealer(fakeSealingKeys{1, []byte("zeros")}, rand.Reader)
	if box, err := s.Seal([]byte("secret"), nil); err == nil {
		t.Errorf("sealed under zeros: %x", box)
	}
	if _, err := s.Seal(make([]byte, attest.MaxData+1), nil); err == nil {
		t.Error("too much was sealed")
	}
}

// countingKeys counts the calls to a platform.
type countingKeys struct {
	fakeSealingKeys
	calls *int
}

func (k countingKeys) NewestKey() (key, info []byte, err error) {
	*k.calls++
	return k.fakeSealingKeys.NewestKey()
}

func (k countingKeys) RederiveKey(info []byte) ([]byte, error) {
	*k.calls++
	if string(info) == "too new" {
		return nil, errors.New("the firmware refuses")
	}
	return k.fakeSealingKeys.RederiveKey(info)
}

func TestDetachedSealerNeverCallsThePlatform(t *testing.T) {
	sealedUnder := func(info string) []byte {
		s := attest.NewSealer(fakeSealingKeys{1, []byte(info)}, rand.Reader)
		return fixture.Must(s.Seal([]byte(info), nil))(t)
	}
	calls := 0
	s := attest.NewSealer(countingKeys{fakeSealingKeys{1, []byte("now")}, &calls}, rand.Reader).
		Detach([][]byte{
			sealedUnder("old"), sealedUnder("old"), sealedUnder("too new"), []byte("no box"),
		})
	fixture.Equal(t, calls, 3, "keys derived")

	own := fixture.Must(s.Seal([]byte("now"), nil))(t)
	for want, box := range map[string][]byte{"now": own, "old": sealedUnder("old")} {
		fixture.Equal(t, string(fixture.Must(s.Unseal(box, nil))(t)), want)
	}
	fixture.Fails(t, fixture.Err(s.Unseal(sealedUnder("too new"), nil)), "the firmware refuses")
	fixture.Fails(t, fixture.Err(s.Unseal(sealedUnder("older"), nil)), "start the node again")
	fixture.Equal(t, calls, 3, "keys derived in the end")
}
