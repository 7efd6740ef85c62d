package receipt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"unicode/utf16"

	"concordat/tests/fixture"
)

// azureSpelling returns a receipt with the spelling of Azure confidential ledger.
func azureSpelling(text string) string {
	for name, other := range azureNames {
		text = strings.ReplaceAll(text, `"`+name+`"`, `"`+other+`"`)
	}
	return text
}

// encodeUTF16 returns a text as PowerShell saves it.
func encodeUTF16(text string) string {
	b := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		b = binary.LittleEndian.AppendUint16(b, unit)
	}
	return string(b)
}

// Reads one receipt in all envelopes that services and applications put around it.
func TestReceiptsInEnvelopes(t *testing.T) {
	s := newService(t)
	text := string(s.json.Marshal())
	banking := `{"transaction_id":"2.7","claim":"{\"id\":1}","claims_digest":"00","receipt":` +
		text + `}`
	for what, tt := range map[string]struct {
		text    string
		wrapped bool
	}{
		"as it is":               {text, false},
		"with a byte-order mark": {"\xef\xbb\xbf" + text + "\r\n", false},
		"in UTF-16":              {encodeUTF16(text), false},
		"of Azure's spelling":    {azureSpelling(text), false},
		"of Azure":               {`{"applicationClaims":[],"receipt":` + azureSpelling(text) + `,"state":"Ready","transactionId":"2.7"}`, true},
		"of the banking app":     {banking, true},
		"of it, in UTF-16":       {encodeUTF16(banking), true},
	} {
		verify := verifyForeign
		if strings.Trim(tt.text, "\ufeff\r\n") == text {
			verify = verifyVector
		}
		v, err := verify(t, what, []byte(tt.text), s.cert, Options{Claims: s.claims})
		if err != nil || v.TxID.String() != "2.7" || v.Wrapped != tt.wrapped {
			t.Errorf("%s: %+v, %v", what, v, err)
		}
	}
	_, err := verifyForeign(t, "in UTF-16, without mark", []byte(encodeUTF16(text)[2:]), s.cert,
		Options{Claims: s.claims})
	fixture.Fails(t, err, "without a byte-order mark")
}

// Text around a receipt, or names that occur twice in it, must not make people read another one.
func TestEnvelopesDoNotMislead(t *testing.T) {
	s := newService(t)
	text := string(s.json.Marshal())
	expectVector(t, "genuine, bare", []byte(text), s.cert, true)
	for what, tt := range map[string]struct {
		text, want string
		kind       error
	}{
		"of another transaction": {`{"transactionId":"2.8","receipt":` + text + `}`, `about transaction 2.7, but the JSON around it names "2.8"`, ErrInvalid},
		"of two transactions":    {`{"transactionId":"2.8","transaction_id":"2.7","receipt":` + text + `}`, `the JSON around it names "2.8"`, ErrInvalid},
		"of two, in order": {
			`{"transactionId":"2.7","transaction_id":"2.8","receipt":` + text + `}`,
			`the JSON around it names "2.8"`, ErrInvalid,
		},
		"not ready":              {`{"state":"Loading","transactionId":"2.7"}`, "no receipt yet", ErrMalformed},
		"two spellings":          {strings.Replace(text, `"node_id"`, `"nodeId":"x","node_id"`, 1), "not the JSON of a receipt", ErrMalformed},
		"two digests":            {strings.Replace(text, `"claims_digest"`, fmt.Sprintf(`"claimsDigest":"%064d","claims_digest"`, 0), 1), "not the JSON of a receipt", ErrMalformed},
		"a trailing comma":       {strings.Replace(text, "}]", "},]", 1), "the comma before the closing bracket", ErrMalformed},
		"a comment":              {"// mine\n" + text, "as JSON it fails at line 1, column 1: a comment", ErrMalformed},
		"a COSE receipt of text": {"Transaction 2.7 is not committed", "ask it again", ErrMalformed},
		"no PEM":                 {strings.Replace(text, "BEGIN", "x", 1), "cert: not the expected PEM block", ErrMalformed},
		"nothing in it":          {`{"receipt":{}}`, "are all needed", ErrMalformed},
		"a text in it":           {`{"receipt":"2.7"}`, "are all needed", ErrMalformed},
	} {
		v, err := verifyVector(t, what, []byte(tt.text), s.cert, Options{})
		if !errors.Is(err, tt.kind) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %+v, %v, want %q", what, v, err, tt.want)
		}
	}
}

func BenchmarkVerifyJSON(b *testing.B) {
	s := newService(b)
	text := s.json.Marshal()
	benchVerify(b, text, s.cert, Options{Claims: s.claims})
}

func BenchmarkVerifyCOSE(b *testing.B) {
	s := newService(b)
	benchVerify(b, s.cose, s.cert, Options{Claims: s.claims})
}

func benchVerify(b *testing.B, receipt, cert []byte, o Options) {
	for name, remember := range map[string]*Memory{"one": nil, "many": new(Memory)} {
		o.Memory = remember
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := Verify(receipt, cert, o); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestASignatureAsScriptsSeeIt(t *testing.T) {
	s := newService(t)
	whole, root := s.json.Marshal(), s.json.Root()
	s.json.Components, s.json.Proof = nil, nil
	bare := strings.Replace(string(s.json.Marshal()), `"proof":[],`, "", 1)
	verify := func(name, root, rest string) (*Verdict, error) {
		return verifyForeign(t, name, []byte(`{"root_hex":"`+root+`",`+rest[1:]), s.cert, Options{})
	}
	// For verifiers that do not know root_hex, scripts add the members that they need.
	withLeaf := `{"leaf":"` + root.Hex() + `","proof":[],` + bare[1:]
	for name, rest := range map[string]string{"genuine": bare, "genuine, with a leaf": withLeaf} {
		fixture.Equal(t, fixture.Must(verify(name, root.Hex(), rest))(t).Proves, ProvesSignature)
	}
	other := strings.Repeat("0", 64)
	fixture.Fails(t, fixture.Err(verify("another root", other, bare)), ErrInvalid)
	fixture.Fails(t, fixture.Err(verify("another root than the leaf", other, withLeaf)), ErrMalformed)
	fixture.Fails(t, fixture.Err(verify("a root and a path", other, string(whole))), ErrMalformed)
}
