package dcap

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"testing"

	"concordat/tests/fixture"
)

// minimalQuote returns an SGX quote of the least length, with signatures of zeros.
func minimalQuote() []byte {
	b := append([]byte{3, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0}, intelVendorID...)
	b = append(b, make([]byte, headerSize-len(b)+enclaveSize)...)
	section := make([]byte, 2*p256PairSize+enclaveSize+p256PairSize+2)
	section = append(section, certChain, 0, 0, 0, 0, 0)
	return append(binary.LittleEndian.AppendUint32(b, uint32(len(section))), section...)
}

func TestQuoteHeadersAndTrailers(t *testing.T) {
	plain := minimalQuote()
	wrap := func(n int, b []byte) []byte {
		return append(binary.LittleEndian.AppendUint64(bytes.Clone(oeHeaderPrefix), uint64(n)),
			b...)
	}
	value := bytes.Repeat([]byte{7}, sha256.Size)
	behind := append(bytes.Clone(oeClaimsPrefix), value...)
	digest := sha256.Sum256(behind)
	claimed := append(bytes.Clone(plain), behind...)
	copy(claimed[headerSize+320:], digest[:])
	other := append(bytes.Clone(plain), behind...)
	long := bytes.Clone(claimed)
	long[headerSize+320+sha256.Size] = 1 // report data that is not the digest alone
	for name, c := range map[string]struct {
		b    []byte
		data []byte
	}{
		"plain":                       {plain, make([]byte, 32)},
		"wrapped":                     {wrap(len(plain), plain), make([]byte, 32)},
		"with claims":                 {claimed, value},
		"wrapped with claims":         {wrap(len(claimed), claimed), value},
		"wrapped twice":               {wrap(len(plain)+16, wrap(len(plain), plain)), nil},
		"wrapped, too short":          {wrap(len(plain)-1, plain), nil},
		"wrapped, too long":           {wrap(len(plain)+1, plain), nil},
		"a wrapping of nothing":       {oeHeaderPrefix, nil},
		"claims that were not quoted": {other, nil},
		"claims and more":             {long, nil},
		"zeros behind":                {append(bytes.Clone(plain), 0, 0), nil},
	} {
		q, err := ParseQuote(c.b)
		if (c.data == nil) != (err != nil) ||
			err == nil && !bytes.HasPrefix(q.ReportData[:], c.data) {
			t.Errorf("%s: %+v, %v", name, q, err)
		}
	}
}

// A quote that parses says what it is about, and refers only to its input.
func FuzzQuote(f *testing.F) {
	f.Add(minimalQuote())
	f.Add(append(append(bytes.Clone(oeHeaderPrefix), 1, 0, 0, 0, 0, 0, 0, 0), 3))
	for _, name := range []string{
		"sgx/quote0.bin", "sgx/untrusted-root-report.bin", "tdx/quote_v4.bin", "tdx/quote_v5.bin",
	} {
		for _, path := range fixture.Optional(f, "attestation/"+name) {
			f.Add(fixture.File(f, path))
		}
	}
	for _, tee := range []TEE{SGX, TDX} {
		quote, _ := Mint(f, tee)
		f.Add(quote)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := ParseQuote(b)
		if err != nil {
			return
		}
		if (q.Enclave == nil) == (q.TD == nil) || (q.TD != nil) != (q.TEE == TDX) {
			t.Errorf("about both or neither: %+v", q)
		}
		if len(q.signed)+len(q.Chain)+len(q.qeAuthData) > len(b) {
			t.Errorf("%d bytes hold parts of %d, %d and %d", len(b), len(q.signed),
				len(q.Chain), len(q.qeAuthData))
		}
	})
}
