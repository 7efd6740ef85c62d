//go:build integration

package recovery

import (
	"bytes"
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/mlkem"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/quickkeys"
)

// thief has every file of a service, and breaks RSA and curves. He knows no table: he tries each
// key on each text in base64, so that he also finds a path that the specification lacks.
type thief struct {
	t       *testing.T
	blobs   map[string]bool
	rsaKeys map[string]*rsa.PrivateKey // by their moduli
	// halves are members' hybrid keys with the right X25519 key, and a guess for ML-KEM.
	halves  []hpke.PrivateKey
	entries []*ledger.Entry
	// known has all that he has decrypted or combined.
	known map[string]bool
}

var base64Text = regexp.MustCompile(`[A-Za-z0-9+/]{40,}={0,2}`)

func newThief(t *testing.T, s *drill.Service) *thief {
	th := &thief{
		t: t, blobs: map[string]bool{}, rsaKeys: map[string]*rsa.PrivateKey{},
		known: map[string]bool{},
	}
	fixture.Check(t, filepath.WalkDir(s.Dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			th.readFile(fixture.File(t, path))
		}
		return err
	}))
	for _, n := range s.Nodes {
		if files, _ := os.ReadDir(n.Files().Ledger); len(files) > 0 {
			th.readEntries(n.Files().Ledger)
		}
	}
	for _, m := range s.Members {
		if block, _ := pem.Decode(m.EncryptionPEM); keys.NamesHybridKey(block.Bytes) {
			expanded := sha3.SumSHAKE256(block.Bytes[len(block.Bytes)-32:], 96)
			th.halves = append(th.halves, fixture.Must(hpke.NewHybridPrivateKey(
				fixture.Must(mlkem.GenerateKey768())(t),
				fixture.Must(ecdh.X25519().NewPrivateKey(expanded[64:]))(t)))(t))
		}
	}
	return th
}

// readFile factors each RSA key that it finds, also those that were only in a node's memory.
func (th *thief) readFile(content []byte) {
	for _, lineEnd := range []string{`\n`, "\n"} { // in PEM, within JSON or not
		content = bytes.ReplaceAll(content, []byte(lineEnd), nil)
	}
	for _, text := range base64Text.FindAll(content, -1) {
		blob, err := base64.StdEncoding.DecodeString(string(text))
		if err != nil || th.blobs[string(blob)] {
			continue
		}
		th.blobs[string(blob)] = true
		parsed, _ := x509.ParsePKIXPublicKey(blob)
		if public, ok := parsed.(*rsa.PublicKey); ok {
			th.rsaKeys[public.N.String()] = fixture.Must(quickkeys.Factor(public))(th.t)
		}
	}
}

func (th *thief) readEntries(dir string) {
	fixture.Check(th.t, fixture.Must(chunk.OpenDir(dir))(th.t).Entries(
		func(_ ledger.Seqno, raw []byte) error {
			e, err := ledger.ParseEntry(bytes.Clone(raw))
			th.entries = append(th.entries, e)
			return err
		}))
}

func (th *thief) learn(plain []byte, err error) {
	if err == nil {
		th.known[string(plain)] = true
	}
}

func (th *thief) usePrivateKeys() {
	for text := range th.blobs {
		blob := []byte(text)
		for _, key := range th.rsaKeys {
			if len(blob) == key.Size() {
				th.learn(rsa.DecryptOAEP(sha256.New(), nil, key, blob, nil))
			}
		}
		if keys.IsHybridCiphertext(blob) {
			end := bytes.IndexByte(blob, '\n') + 1
			for _, key := range th.halves {
				th.learn(hpke.Open(key, hpke.HKDFSHA256(), hpke.AES256GCM(), blob[:end],
					blob[end:]))
			}
		}
	}
}

// useKnown combines any two shares, and opens any box with any key, for a threshold of two.
func (th *thief) useKnown() {
	for first := range th.known {
		for second := range th.known {
			if len(first) == share.Size && len(second) == share.Size {
				key, err := share.Combine([][]byte{[]byte(first), []byte(second)}, 2)
				th.learn(key[:], err)
			}
		}
		for blob := range th.blobs {
			if len(first) == secret.Size && len(blob) < 100 {
				th.learn(secret.OpenBlob([]byte(first), []byte(blob)))
			}
		}
	}
}

// attack returns the seqnos of the entries with a private part that he opens, and of the others.
func (th *thief) attack() (opened, closed []ledger.Seqno) {
	th.usePrivateKeys()
	for before := 0; before < len(th.known); {
		before = len(th.known)
		th.useKnown()
	}
	var secrets []*secret.Secret
	for text := range th.known {
		if s, err := secret.FromBytes([]byte(text)); err == nil {
			secrets = append(secrets, s)
		}
	}
	for _, e := range th.entries {
		list := &closed
		for _, s := range secrets {
			if _, err := s.OpenBytes(e); err == nil {
				list = &opened
			}
		}
		if len(e.Sealed) > 0 {
			*list = append(*list, e.Seqno)
		}
	}
	th.t.Logf("with %d RSA keys the thief opens %d copies of private entries, and fails at %d",
		len(th.rsaKeys), len(opened), len(closed))
	return opened, closed
}
