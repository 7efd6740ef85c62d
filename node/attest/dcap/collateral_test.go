package dcap

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

var sample = &Collateral{
	TCBInfo: []byte("{}"), TCBInfoChain: []byte("a"), QEIdentity: []byte("[]"),
	QEIdentityChain: []byte("b"),
	PCKCRL:          []byte("c"), PCKCRLChain: []byte("d"), RootCRL: []byte("e"),
}

func TestRecordedCollateral(t *testing.T) {
	for _, name := range []string{
		"sgx/endorsements0.bin", "tdx/quote_v5.collateral.bin",
		"tdx/quote_v4.wrong-fmspc-collateral.bin",
	} {
		b := fixture.Read(t, "attestation", name)
		s := fixture.Must(ParseCollateral(b))(t, name)
		for what, item := range map[string]struct {
			b     []byte
			start string
		}{
			"TCB info": {s.TCBInfo, `{"tcbInfo":`}, "identity": {s.QEIdentity, `{"enclaveIdentity":`},
			"chain of the TCB info": {s.TCBInfoChain, "-----BEGIN CERT"}, "chain of the identity": {s.QEIdentityChain, "-----BEGIN CERT"}, "chain of the list": {s.PCKCRLChain, "-----BEGIN CERT"},
		} {
			if !strings.HasPrefix(string(item.b), item.start) {
				t.Errorf("%s: the %s begins with %.20q", name, what, item.b)
			}
		}
		if len(s.PCKCRL) <= len(s.RootCRL) {
			t.Errorf("%s: Intel has revoked more authorities than processors", name)
		}
	}
}

func TestMalformedCollateral(t *testing.T) {
	change := func(tee TEE, at int, v uint32) []byte {
		b := sample.Marshal(tee)
		binary.LittleEndian.PutUint32(b[at:], v)
		return b
	}
	for name, b := range map[string][]byte{
		"nothing":                  nil,
		"a number":                 {1, 0, 0, 0},
		"a bundle for TrustZone":   change(SGX, 4, 3),
		"a bundle of another size": change(SGX, 8, 4),
		"a bundle of ten items":    change(SGX, 12, 10),
		"items out of order":       change(SGX, 24, 1<<31),
		"an item within another":   change(SGX, 24, 2),
		"a first item later":       change(SGX, 16, 1),
		"an unknown version":       change(SGX, 52, 2),
		"a dump of version 5":      change(TDX, 0, 5),
		"a dump about TrustZone":   change(TDX, 4, 1),
		"an item beyond the end":   change(TDX, 16, 1000),
		"an endless item":          change(TDX, 20, 1<<31),
		"a shorter item":           change(TDX, 16+6*16, 1),
	} {
		if s, err := ParseCollateral(b); err == nil {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

// A set that parses is encoded, and then parses to the same set.
func FuzzCollateral(f *testing.F) {
	f.Add(sample.Marshal(SGX))
	f.Add(sample.Marshal(TDX))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseCollateral(b)
		if err != nil {
			return
		}
		for _, tee := range []TEE{SGX, TDX} {
			again := fixture.Must(ParseCollateral(s.Marshal(tee)))(t)
			for i, item := range again.dumpItems() {
				if !bytes.Equal(*item, *s.dumpItems()[i]) {
					t.Fatalf("item %d: %q is read again as %q", i, *s.dumpItems()[i], *item)
				}
			}
		}
	})
}

func TestMarshalKeepsTheSet(t *testing.T) {
	binary := *sample
	binary.PCKCRL = []byte{0x30, 0x82, 0, 1, 0} // DER whose last byte is a zero
	for _, set := range []*Collateral{sample, &binary} {
		for _, tee := range []TEE{SGX, TDX} {
			if again, err := ParseCollateral(set.Marshal(tee)); err != nil ||
				!reflect.DeepEqual(again, set) {
				t.Errorf("%s: %+v, %v", tee, again, err)
			}
		}
	}
}
