package attest_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

// echoProvider is a platform whose quotes are their report data after Open Enclave's header.
type echoProvider attest.Format

func (f echoProvider) Attest(d attest.ReportData) (*attest.Evidence, error) {
	q := binary.LittleEndian.AppendUint64([]byte{1, 0, 0, 0, 2, 0, 0, 0}, uint64(len(d)))
	return &attest.Evidence{Format: attest.Format(f), Quote: append(q, d[:]...)}, nil
}

func TestRATLSExtensions(t *testing.T) {
	spki := []byte("key")
	digest := sha256.Sum256(spki)
	// {"pubkey-hash": h'[1, h'digest']'}
	claims := append([]byte("\xa1\x6bpubkey-hash\x58\x24\x82\x01\x58\x20"), digest[:]...)
	bound := sha256.Sum256(claims)
	for format, c := range map[attest.Format]struct {
		tag  string
		more int
	}{
		attest.FormatSGX: {"d9ea60", 1}, attest.FormatTDX: {"d9ea60", 0}, attest.FormatSNP: {"da001a7504", 0},
	} {
		own := fixture.Must(echoProvider(format).Attest(attest.BindKey(spki)))(t)
		list, err := attest.ClientExtensions(echoProvider(format), own, spki)
		if err != nil || len(list) != 1+c.more {
			t.Fatalf("%s: %d extensions, %v", format, len(list), err)
		}
		want := append([]byte("\x82\x58\x20"), bound[:]...) // the quote has lost its header
		want = append(append(want, 0x58, byte(len(claims))), claims...)
		if got := hex.EncodeToString(list[0].Value); got != c.tag+hex.EncodeToString(want) ||
			list[0].Id.String() != "2.23.133.5.4.9" || list[0].Critical {
			t.Errorf("%s: %s %s", format, list[0].Id, got)
		}
		// Open Enclave (tlsverifier.c) and EGo (HashPublicKeyOE) hash PEM and the zero after it.
		oe := sha256.Sum256([]byte("-----BEGIN PUBLIC KEY-----\na2V5\n-----END PUBLIC KEY-----\n\x00"))
		if c.more > 0 && (!bytes.HasSuffix(list[1].Value, oe[:]) || len(list[1].Value) != 16+32 ||
			list[1].Id.String() != "1.3.6.1.4.1.311.105.1") {
			t.Errorf("%s: %s %x", format, list[1].Id, list[1].Value)
		}
	}
	p := fixture.Must(virtual.New(bytes.NewReader(nil)))(t)
	if list, err := attest.ClientExtensions(p, virtualEvidence(t, spki), spki); err != nil ||
		list != nil {
		t.Errorf("virtual: %v, %v", list, err)
	}
}
