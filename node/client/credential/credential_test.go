package credential_test

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/tests/fixture"
)

// readTestdata returns a file that openssl wrote: one key and its certificate, in many forms.
// phrase is the passphrase of those that have one.
func readTestdata(t *testing.T, name string) []byte {
	t.Helper()
	return fixture.File(t, filepath.Join("testdata", name))
}

const phrase = "correct horse"

// twoPassphrases answers with two passphrases. The second one is right.
func twoPassphrases(string) ([][]byte, error) {
	return [][]byte{[]byte("wrong"), []byte(phrase)}, nil
}

func write(t *testing.T, b []byte) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	fixture.Write(t, name, b)
	return name
}

// encodeUTF16 returns plain English in UTF-16, as PowerShell writes it.
func encodeUTF16(b []byte) []byte {
	out := []byte("\xff\xfe")
	for _, c := range b {
		out = append(out, c, 0)
	}
	return out
}

func der(b []byte) []byte {
	block, _ := pem.Decode(b)
	return block.Bytes
}

func crlf(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n")) }

func TestCertificatesInEveryForm(t *testing.T) {
	cert := readTestdata(t, "cert.pem")
	escaped := bytes.ReplaceAll(cert, []byte("\n"), []byte(`\n`))
	for what, b := range map[string][]byte{
		"PEM":                     cert,
		"with CRLF":               crlf(cert),
		"with a byte-order mark":  append([]byte("\xef\xbb\xbf"), cert...),
		"in UTF-16":               encodeUTF16(cert),
		"without a last line end": bytes.TrimSpace(cert),
		"after text":              append([]byte("Certificate:\n    Data: …\n"), cert...),
		"after bag attributes":    append([]byte("Bag Attributes\n    friendlyName: alice\nsubject=CN = alice\n"), cert...),
		"after its key":           append(readTestdata(t, "key.pem"), cert...),
		"as DER":                  der(cert),
		"as PKCS#7":               readTestdata(t, "cert.p7b"),
		"as PKCS#7 in PEM": pem.EncodeToMemory(&pem.Block{
			Type: "PKCS7", Bytes: readTestdata(t, "cert.p7b"),
		}),
		"as PKCS#12":          readTestdata(t, "passphrase.p12"),
		"as PKCS#12 of old":   readTestdata(t, "empty.pfx"),
		"in one line of JSON": append(append([]byte(`"`), escaped...), '"'),
		"indented":            bytes.ReplaceAll(cert, []byte("\n"), []byte("\n    ")),
		"in one line":         bytes.ReplaceAll(cert, []byte("\n"), []byte(" ")),
		"as base64 alone":     []byte(base64.StdEncoding.EncodeToString(der(cert))),
	} {
		if got, err := (credential.Reader{AskPassphrases: twoPassphrases}).ReadCert(write(t,
			b)); err != nil ||
			!bytes.Equal(got, cert) {
			t.Errorf("%s: %s, %v", what, got, err)
		}
	}
	chain := append(bytes.Clone(cert), cert...)
	if got, err := (credential.Reader{}).ReadCert(write(t, chain)); err != nil ||
		!bytes.Equal(got, chain) {
		t.Errorf("several: %s, %v", got, err)
	}
}

func TestKeysInEveryForm(t *testing.T) {
	key := readTestdata(t, "key.pem")
	want := fixture.Must(keys.ParsePrivateKeyPEM(key))(t)
	for what, b := range map[string][]byte{
		"PKCS#8":                        key,
		"with CRLF":                     crlf(key),
		"in UTF-16":                     encodeUTF16(key),
		"SEC 1 after EC PARAMETERS":     readTestdata(t, "sec1.pem"),
		"as DER":                        der(key),
		"with a passphrase":             readTestdata(t, "key_passphrase.pem"),
		"with a passphrase, as DER":     der(readTestdata(t, "key_passphrase.pem")),
		"with a passphrase, as of old":  readTestdata(t, "sec1_passphrase.pem"),
		"with a passphrase and CRLF":    crlf(readTestdata(t, "sec1_passphrase.pem")),
		"as PKCS#12":                    readTestdata(t, "passphrase.p12"),
		"as PKCS#12 without passphrase": readTestdata(t, "empty.pfx"),
		"after its certificate":         append(readTestdata(t, "cert.pem"), key...),
	} {
		got, err := (credential.Reader{AskPassphrases: twoPassphrases}).ReadKey(write(t, b))
		if err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		if parsed, err := keys.ParsePrivateKeyPEM(got); err != nil ||
			!parsed.ECDSA().Equal(want.ECDSA()) {
			t.Errorf("%s is another key, or none: %v", what, err)
		}
	}
}

func TestPairPicksTheCertificateOfTheKey(t *testing.T) {
	cert := readTestdata(t, "cert.pem")
	other := readTestdata(t, "other.pem")
	all := write(t, bytes.Join([][]byte{other, cert, readTestdata(t, "key.pem")}, nil))
	got, key, err := (credential.Reader{}).ReadPair("member", all, all)
	if err != nil || !bytes.Equal(got, append(bytes.Clone(cert), other...)) ||
		!bytes.Equal(key, readTestdata(t, "key.pem")) {
		t.Errorf("%s %v", got, err)
	}
	calls := 0
	r := credential.Reader{AskPassphrases: func(file string) ([][]byte, error) {
		calls++
		return twoPassphrases(file)
	}}
	box := filepath.Join("testdata", "passphrase.p12")
	if got, _, err = r.ReadPair("member", box, box); err != nil ||
		!bytes.Equal(got, cert) || calls != 1 {
		t.Errorf("%s, asked %d times, %v", got, calls, err)
	}
}

// The signer is the first certificate of a file, so none before it may be skipped.
func TestNoOtherCertificateIsTaken(t *testing.T) {
	cert, other := readTestdata(t, "cert.pem"), readTestdata(t, "other.pem")
	for what, first := range map[string][]byte{
		"damaged": bytes.Replace(cert, []byte("M"), []byte("*"), 1), "cut short": cert[:200],
		"without its first line":  cert[5:],
		"cut short after its key": append(readTestdata(t, "key.pem"), cert[:200]...),
	} {
		got, err := (credential.Reader{}).ReadCert(write(t,
			append(bytes.Clone(first), "\n"+string(other)...)))
		if !fixture.ErrorContains(err, "certificate in it is damaged") {
			t.Errorf("%s: %s, %v", what, got, err)
		}
	}
}

func TestNoCertificateOfAJoinedFileIsDropped(t *testing.T) {
	cert, other := string(readTestdata(t, "cert.pem")), string(readTestdata(t, "other.pem"))
	read := func(text string) ([]byte, error) {
		return credential.Reader{}.ReadCert(write(t, []byte(text)))
	}
	indent := func(text string) string { return "  " + strings.ReplaceAll(text, "\n", "\n  ") }
	for what, text := range map[string]string{
		"byte order marks":  "\uFEFF" + cert + "\uFEFF" + other,
		"the last indented": cert + indent(other), "the first indented": indent(cert) + other,
		"no line between": strings.TrimSpace(cert) + other,
		"in one line":     cert + strings.ReplaceAll(other, "\n", " "),
	} {
		fixture.Equal(t, string(fixture.Must(read(text))(t, what)), cert+other, what)
	}
	block, _ := pem.Decode([]byte(other))
	for what, text := range map[string]string{
		"cut short": cert + other[:200], "no first line": cert + other[28:],
		"a lost dash": cert + other[1:], "damaged": cert + strings.Replace(other, "M", "*", 1),
		"UTF-16":    cert + strings.Join(strings.Split(other, ""), "\x00"),
		"after DER": string(block.Bytes) + "\n" + cert, "before DER": cert + string(block.Bytes),
	} {
		fixture.Fails(t, fixture.Err(read(text)), "certificate in", what)
	}
}

// The certificate of the key comes first, in whatever order another program wrote them.
func TestPKCS12BeginsWithTheCertificateOfTheKey(t *testing.T) {
	cert, other := readTestdata(t, "cert.pem"), readTestdata(t, "other.pem")
	key := fixture.Must(x509.ParsePKCS8PrivateKey(der(readTestdata(t, "key.pem"))))(t)
	parse := func(b []byte) *x509.Certificate {
		return fixture.Must(x509.ParseCertificate(der(b)))(t)
	}
	b := fixture.Must(pkcs12.Modern.Encode(key, parse(other),
		[]*x509.Certificate{parse(cert)}, ""))(t)
	if got, err := (credential.Reader{}).ReadCert(write(t, b)); err != nil ||
		!bytes.Equal(got, append(cert, other...)) {
		t.Errorf("%s, %v", got, err)
	}
}

// TestErrorsNameFileAndContent: an error names the file, its content, and what to do.
func TestErrorsNameFileAndContent(t *testing.T) {
	cert, key := credential.Reader.ReadCert, credential.Reader.ReadKey
	public := []byte("-----BEGIN PUBLIC KEY-----\n" +
		base64.StdEncoding.EncodeToString([]byte("x")) + "\n-----END PUBLIC KEY-----\n")
	for what, tt := range map[string]struct {
		read func(credential.Reader, string) ([]byte, error)
		file []byte
		want string
	}{
		"nothing":          {cert, nil, "it is empty"},
		"blanks":           {cert, []byte(" \n"), "it is empty"},
		"a key for a cert": {cert, readTestdata(t, "key.pem"), "it holds a private key, not a certificate"},
		"a cert for a key": {key, readTestdata(t, "cert.pem"), "it holds a certificate, not a private key"},
		"a public key":     {key, public, "it holds a public key, not a private key"},
		"half a file": {
			cert, readTestdata(t, "cert.pem")[:200], "the rest is damaged or missing",
		},
		"a web page":        {cert, []byte("<html>"), "a web page"},
		"another text":      {cert, []byte("hello"), "has no PEM in it"},
		"a secret as bytes": {key, []byte("\xfa\x01\x02"), "it is not DER, PKCS#7 or PKCS#12"},
		"bytes":             {cert, []byte("\x89PNG\x00\xff"), "as PEM: it is no text"},
		"Latin-1 around PEM": {
			cert, append([]byte("subject=CN = J\xfcrgen\n"), readTestdata(t, "cert.pem")...),
			"as PEM: line 1 has a byte that is not UTF-8",
		},
		"UTF-16 without a mark": {
			cert, encodeUTF16(readTestdata(t, "cert.pem"))[2:], "without a byte-order mark",
		},
		"an OpenSSH key":   {key, []byte("-----BEGIN OPENSSH PRIVATE KEY-----\nAAAA\n-----END OPENSSH PRIVATE KEY-----\n"), "ssh-keygen -p -m PKCS8"},
		"a public SSH key": {key, []byte("ssh-ed25519 AAAA"), "public key of OpenSSH"},
		"a damaged key":    {key, []byte("-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"), "cannot be read"},
		"PKCS#12, no key":  {key, readTestdata(t, "no_key.p12"), "openssl pkcs12"},
		"a passphrase": {
			key, readTestdata(t, "key_passphrase.pem"), "encrypted with a passphrase",
		},
		"an old passphrase": {
			key, readTestdata(t, "sec1_passphrase.pem"), "encrypted with a passphrase",
		},
	} {
		name := write(t, tt.file)
		if got, err := tt.read(credential.Reader{}, name); !fixture.ErrorContains(err, tt.want) ||
			strings.Contains(err.Error(), "0xfa") ||
			!strings.HasPrefix(err.Error(), name+": ") {
			t.Errorf("%s: %s, %v, want %q", what, got, err, tt.want)
		}
	}
}

// TestPassphrases: they are wiped, and never part of an error.
func TestPassphrases(t *testing.T) {
	for _, file := range []string{"key_passphrase.pem", "sec1_passphrase.pem", "passphrase.p12"} {
		given := [][]byte{[]byte("hunter2"), []byte("hunter3")}
		_, err := (credential.Reader{AskPassphrases: func(string) ([][]byte, error) {
			return given, nil
		}}).ReadKey(filepath.Join("testdata", file))
		if !fixture.ErrorContains(err, "the passphrase does not open it") ||
			strings.Contains(err.Error(), "hunter") {
			t.Errorf("%s: %v", file, err)
		}
		if !bytes.Equal(bytes.Join(given, nil), make([]byte, 14)) {
			t.Errorf("%s: the passphrases are still there", file)
		}
	}
	none := errors.New("nobody is there")
	_, err := (credential.Reader{AskPassphrases: func(string) ([][]byte, error) {
		return nil, none
	}}).ReadKey(filepath.Join("testdata", "key_passphrase.pem"))
	if !errors.Is(err, none) {
		t.Error(err)
	}
}

// The file sets how much work a passphrase takes, and the file may come from anybody.
func TestKeysThatCostTooMuch(t *testing.T) {
	type function struct {
		ID     asn1.ObjectIdentifier
		Params any
	}
	type scrypt struct {
		Salt       []byte
		Cost, R, P int
	}
	type pbkdf2 struct {
		Salt []byte
		Cost int
	}
	aes := function{asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 42}, make([]byte, 16)}
	for want, derive := range map[string]function{
		"in a way that does not exist": {asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11591, 4, 11}, scrypt{[]byte("salt"), 1 << 10, 0, 1}},
		"too much memory":              {asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11591, 4, 11}, scrypt{[]byte("salt"), 1 << 45, 8, 1}},
		"too much time":                {asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}, pbkdf2{[]byte("salt"), 1 << 40}},
	} {
		der := fixture.Must(asn1.Marshal(struct {
			How    any
			Sealed []byte
		}{function{
			asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13},
			struct{ Derive, Seal any }{derive, aes},
		}, make([]byte, 32)}))(t)
		name := write(t, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: der}))
		if _, err := (credential.Reader{
			AskPassphrases: twoPassphrases,
		}).ReadKey(name); !fixture.ErrorContains(err, want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func FuzzFiles(f *testing.F) {
	files, err := filepath.Glob("testdata/*.p*")
	if err != nil || len(files) == 0 {
		f.Fatal(err)
	}
	for _, name := range files {
		b := fixture.File(f, name)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		name := write(t, b)
		if cert, err := (credential.Reader{}).ReadCert(name); err == nil {
			if _, err := keys.ParseCertPEM(cert); err != nil && len(cert) < keys.MaxPEM {
				t.Errorf("%q gave a certificate that is none: %v", b, err)
			}
		}
		_, _ = (credential.Reader{}).ReadKey(name)
	})
}
