package attest_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"concordat/node/attest"
	"concordat/node/attest/virtual"
	"concordat/tests/fixture"
)

var registry = attest.Registry{attest.FormatVirtual: virtual.Verifier{}}

func virtualEvidence(t testing.TB, spki []byte) *attest.Evidence {
	t.Helper()
	p := fixture.Must(virtual.New(strings.NewReader("program")))(t)
	return fixture.Must(p.Attest(attest.BindKey(spki)))(t)
}

func TestEvidenceThroughACertificate(t *testing.T) {
	e := virtualEvidence(t, []byte("key"))
	ext := fixture.Must(attest.MarshalExtension(e))(t)
	c := fixture.Must(registry.VerifyExtension(ext))(t)
	if c.Format != e.Format || c.Measurement != virtual.Measurement || c.HostData != e.HostData {
		t.Errorf("claims %+v", c)
	}
	if !c.BoundTo([]byte("key")) || c.BoundTo([]byte("another key")) || c.BoundTo(nil) {
		t.Error("the claims are not bound to exactly the key")
	}
	if c.Binding() != c.ReportData {
		t.Error("the binding is not the report data")
	}
}

func TestTheExtensionIsAsDocumented(t *testing.T) {
	ext := fixture.Must(attest.MarshalExtension(&attest.Evidence{
		Format: "F", Quote: []byte{1}, Endorsements: []byte{2}, UVMEndorsements: []byte{3},
	}))(t)
	const want = "da434e4331" + "a3" + "01" + "82" + "6146" + "4101" + "02" + "4102" + "03" + "4103"
	fixture.Equal(t, hex.EncodeToString(ext), want)
}

func TestLimitsOfTheExtension(t *testing.T) {
	const overhead = 5 + 1 + 1 + 1 + 2 + 5 // tag, map, label, array, format "F", head of the quote
	for _, c := range []struct {
		name string
		e    attest.Evidence
		ok   bool
	}{
		{"as long as allowed", attest.Evidence{Format: "F", Quote: make([]byte, attest.MaxExtension-overhead)}, true},
		{"one byte more", attest.Evidence{Format: "F", Quote: make([]byte, attest.MaxExtension-overhead+1)}, false},
		{"longest format", attest.Evidence{Format: attest.Format(strings.Repeat("f", 64)), Quote: []byte{1}}, true},
		{"longer format", attest.Evidence{Format: attest.Format(strings.Repeat("f", 65)), Quote: []byte{1}}, false},
		{"no format", attest.Evidence{Quote: []byte{1}}, false},
		{"no quote", attest.Evidence{Format: "F"}, false},
	} {
		ext, err := attest.MarshalExtension(&c.e)
		fixture.Equal(t, c.ok, err == nil, c.name, err)
		if !c.ok {
			continue
		}
		if got, err := attest.ParseExtension(ext); err != nil || got.Format != c.e.Format ||
			!bytes.Equal(got.Quote, c.e.Quote) {
			t.Errorf("%s: does not come back: %v", c.name, err)
		}
	}
	fixture.Fails(t, fixture.Err(attest.ParseExtension(make([]byte, attest.MaxExtension+1))),
		attest.ErrExtension, "too long an extension")
}

func TestExtensionsThatAreRefused(t *testing.T) {
	for name, text := range map[string]string{
		"nothing":                     "",
		"another tag":                 "da434e4332a10182614641" + "01",
		"tag not in its shortest":     "db00000000434e4331a101826146" + "4101",
		"empty map":                   "da434e4331a0",
		"no evidence":                 "da434e4331a1024101",
		"more pairs than there are":   "da434e4331a2018261464101",
		"fewer pairs than there are":  "da434e4331a1018261464101024102",
		"a label twice":               "da434e4331a301826146410102410202" + "4102",
		"labels out of order":         "da434e4331a30182614641010341030241" + "02",
		"an unknown label":            "da434e4331a2018261464101044102",
		"an empty endorsement":        "da434e4331a20182614641010240",
		"a length beyond the end":     "da434e4331a10182614659ffff01",
		"a length of 64 bits":         "da434e4331a1018261465bffffffffffffffff01",
		"indefinite length":           "da434e4331bf018261464101ff",
		"length not in its shortest":  "da434e4331a101826146580101",
		"format that is not text":     "da434e4331a10182414641" + "01",
		"format that is not UTF-8":    "da434e4331a1018261ff4101",
		"an empty quote":              "da434e4331a10182614640",
		"an array of three":           "da434e4331a10183614641014101",
		"something behind the end":    "da434e4331a101826146410100",
		"an endless number of labels": "da434e4331ba" + "ffffffff018261464101",
	} {
		b := fixture.Must(hex.DecodeString(text))(t, name)
		fixture.Fails(t, fixture.Err(attest.ParseExtension(b)), attest.ErrExtension, name)
	}
}

type wrongFormatVerifier struct{}

func (wrongFormatVerifier) Verify(*attest.Evidence) (*attest.Claims, error) {
	return &attest.Claims{Format: attest.FormatSNP}, nil
}

func TestRegistryAcceptsOnlyItsFormats(t *testing.T) {
	e := virtualEvidence(t, []byte("key"))
	for _, r := range []attest.Registry{nil, {}, {attest.FormatSNP: virtual.Verifier{}}} {
		fixture.Fails(t, fixture.Err(r.Verify(e)), attest.ErrFormat,
			"virtual evidence without a verifier")
	}
	fixture.Fails(t,
		fixture.Err((attest.Registry{attest.FormatVirtual: wrongFormatVerifier{}}).Verify(e)),
		attest.ErrQuote, "claims of another format")
	e.Format = attest.FormatSNP
	fixture.Fails(t, fixture.Err((attest.Registry{attest.FormatSNP: virtual.Verifier{}}).Verify(e)),
		attest.ErrQuote, "a virtual quote as another format")
	e.Format = attest.Format(strings.Repeat("long", 1000))
	if _, err := registry.Verify(e); !errors.Is(err, attest.ErrFormat) || len(err.Error()) > 200 {
		t.Errorf("an endless format: %v", err)
	}
}

// Extensions that parse are encoded the same again.
func FuzzExtension(f *testing.F) {
	ext := fixture.Must(attest.MarshalExtension(virtualEvidence(f, []byte("key"))))(f)
	f.Add(ext)
	f.Add([]byte{0xda, 0x43, 0x4e, 0x43, 0x31, 0xa1})
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = registry.VerifyExtension(b)
		e, err := attest.ParseExtension(b)
		if err != nil {
			return
		}
		if again, err := attest.MarshalExtension(e); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("%x is read and written as %x, %v", b, again, err)
		}
	})
}
