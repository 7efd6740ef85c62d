// Package credential reads certificates and private keys in all common forms: PEM with text around
// it, DER, PKCS#7, PKCS#12, and keys with a passphrase. It returns them as plain PEM, so that the
// parsers of the nodes need to know no other form.
package credential

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
)

// maxFileBytes bounds a file with certificates and keys, in bytes.
const maxFileBytes = 1 << 20

// Reader reads files. Its zero value reads those without a passphrase.
type Reader struct {
	// AskPassphrases returns the passphrases that may open a file. Each is tried and then wiped.
	AskPassphrases func(file string) ([][]byte, error)
}

// errNeedsPassphrase: a passphrase is needed, and Reader.AskPassphrases is nil or failed.
var errNeedsPassphrase = errors.New("it is encrypted with a passphrase")

// Labels of PEM blocks.
const (
	labelCertificate  = "CERTIFICATE"
	labelTrustedCert  = "TRUSTED CERTIFICATE"
	labelCertRequest  = "CERTIFICATE REQUEST"
	labelPrivateKey   = "PRIVATE KEY"
	labelSEC1Key      = "EC PRIVATE KEY"
	labelPKCS1Key     = "RSA PRIVATE KEY"
	labelEncryptedKey = "ENCRYPTED PRIVATE KEY"
	labelOpenSSHKey   = "OPENSSH PRIVATE KEY"
	labelPublicKey    = "PUBLIC KEY"
	labelPKCS7        = "PKCS7"
	labelPKCS12       = "PKCS12" // our own label: such files are never PEM
)

// ReadCert returns all certificates of a file, and nothing else in it, as PEM. If the file also has
// a private key, the certificate of that key comes first.
func (r Reader) ReadCert(name string) ([]byte, error) {
	b, err := textfile.ReadBounded(name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	return r.ParseCert(name, b)
}

// ParseCert is like ReadCert, for a file that was read already.
func (r Reader) ParseCert(name string, content []byte) ([]byte, error) {
	blocks, err := r.parseBlocks(name, content, false)
	if err != nil {
		return nil, err
	}
	if key, err := encodePrivateKey(name, blocks); err == nil {
		blocks = moveKeyCertFirst(blocks, key)
	}
	return encodeCerts(name, blocks)
}

// ReadAuthorities is like ReadCert, for TLS certificate authorities. Old lists have certificates
// that cannot be read. It leaves those out, as TLS does, and returns how many they were.
func (r Reader) ReadAuthorities(name string) (certs []byte, leftOut int, err error) {
	blocks, err := r.readBlocks(name, false)
	if err != nil {
		return nil, 0, err
	}
	parsable := slices.DeleteFunc(slices.Clone(blocks), func(b *pem.Block) bool {
		_, err := x509.ParseCertificate(b.Bytes)
		return b.Type == labelCertificate && err != nil
	})
	if certs, err := encodeCerts(name, parsable); err == nil {
		return certs, len(blocks) - len(parsable), nil
	}
	certs, err = encodeCerts(name, blocks)
	return certs, 0, err
}

// ParsePublicKey returns the public key in a file that was read already, as PEM.
func (r Reader) ParsePublicKey(name string, content []byte) ([]byte, error) {
	blocks, err := r.parseBlocks(name, content, false)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return labelDescriptions[b.Type] == labelDescriptions[labelPublicKey]
	})
	if i < 0 {
		return nil, fmt.Errorf("%s: %s", name, describeMismatch("a public key", blocks))
	}
	return pem.EncodeToMemory(&pem.Block{Type: blocks[i].Type, Bytes: blocks[i].Bytes}), nil
}

// ReadKey returns the private key of a file, as PEM that is not encrypted.
func (r Reader) ReadKey(name string) ([]byte, error) {
	blocks, err := r.readBlocks(name, true)
	if err != nil {
		return nil, err
	}
	return encodePrivateKey(name, blocks)
}

// ReadPair returns a certificate and its private key, which may be in one file. Of several
// certificates, the one of the key comes first. Errors begin with role.
func (r Reader) ReadPair(role, certFile, keyFile string) (cert, key []byte, err error) {
	certs, err := r.readBlocks(certFile, certFile == keyFile)
	if err == nil {
		cert, err = encodeCerts(certFile, certs)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s certificate: %w", role, err)
	}
	keyBlocks := certs
	if certFile != keyFile {
		keyBlocks, err = r.readBlocks(keyFile, true)
	}
	if err == nil {
		key, err = encodePrivateKey(keyFile, keyBlocks)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s key: %w", role, err)
	}
	if len(certs) > 1 {
		cert, err = encodeCerts(certFile, moveKeyCertFirst(certs, key))
	}
	return cert, key, err
}

func (r Reader) readBlocks(name string, decryptKeys bool) ([]*pem.Block, error) {
	b, err := textfile.ReadBounded(name, maxFileBytes)
	if err != nil {
		return nil, err
	}
	return r.parseBlocks(name, b, decryptKeys)
}

// parseBlocks returns the blocks of a file. It decrypts encrypted keys only if decryptKeys is set.
// It always decrypts PKCS#12, because that encrypts certificates too.
func (r Reader) parseBlocks(name string, content []byte, decryptKeys bool) ([]*pem.Block, error) {
	blocks, err := decodeAnyFormat(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var out []*pem.Block
	for _, block := range blocks {
		list := []*pem.Block{block}
		switch {
		case block.Type == labelPKCS12, decryptKeys && needsPassphrase(block):
			list, err = r.decryptBlock(name, block)
		case block.Type == labelPKCS7:
			list, err = parsePKCS7Certs(block.Bytes)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		out = append(out, list...)
	}
	return out, nil
}

func encodeCerts(name string, blocks []*pem.Block) ([]byte, error) {
	var out []byte
	for _, block := range blocks {
		if block.Type != labelCertificate {
			continue
		}
		if len(block.Bytes) == 0 {
			which := "the first"
			if out != nil {
				which = "a further"
			}
			return nil, fmt.Errorf("%s: %s certificate in it is damaged: copy the file again", name,
				which)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fmt.Errorf("%s: a certificate in it cannot be read: %w", name, err)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{
			Type: labelCertificate, Bytes: block.Bytes,
		})...)
	}
	if out == nil {
		return nil, fmt.Errorf("%s: %s", name, describeMismatch("a certificate", blocks))
	}
	return out, nil
}

func encodePrivateKey(name string, blocks []*pem.Block) ([]byte, error) {
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return b.Type == labelPrivateKey || b.Type == labelSEC1Key || b.Type == labelPKCS1Key
	})
	if i < 0 {
		return nil, fmt.Errorf("%s: %s", name, describeMismatch("a private key", blocks))
	}
	text := pem.EncodeToMemory(&pem.Block{Type: blocks[i].Type, Bytes: blocks[i].Bytes})
	if keys.NamesHybridKey(blocks[i].Bytes) {
		if _, err := keys.ParseEncryptionKeyPEM(text); err != nil {
			return nil, fmt.Errorf("%s: %w: take another copy of it", name, err)
		}
	} else if _, err := parseKey(blocks[i]); err != nil {
		return nil, fmt.Errorf("%s: its private key cannot be read: the file is damaged, or the key is of a kind that is not known here", name)
	}
	return text, nil
}

// parseKey reads a private key in any form that has its own label.
func parseKey(block *pem.Block) (any, error) {
	switch block.Type {
	case labelSEC1Key:
		return x509.ParseECPrivateKey(block.Bytes)
	case labelPKCS1Key:
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}

// moveKeyCertFirst puts the certificate of the key before those of its issuers.
func moveKeyCertFirst(blocks []*pem.Block, key []byte) []*pem.Block {
	block, _ := pem.Decode(key)
	private, err := parseKey(block)
	own, ok := private.(crypto.Signer)
	if err != nil || !ok {
		return blocks
	}
	matchesKey := func(b *pem.Block) bool {
		cert, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return false
		}
		public, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(own.Public())
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return b.Type == labelCertificate && matchesKey(b)
	})
	if i <= 0 {
		return blocks
	}
	return slices.Concat(blocks[i:i+1], blocks[:i], blocks[i+1:])
}

// describeMismatch returns what a file has in place of what was wanted.
func describeMismatch(want string, blocks []*pem.Block) string {
	var found []string
	for _, block := range blocks {
		if what := labelDescriptions[block.Type]; what != "" && !slices.Contains(found, what) {
			found = append(found, what)
		}
	}
	if len(found) == 0 {
		return "it holds no " + strings.TrimPrefix(want, "a ")
	}
	return "it holds " + strings.Join(found, " and ") + ", not " + want
}

// labelDescriptions name, for error messages, the PEM blocks that users confuse.
var labelDescriptions = map[string]string{
	labelCertificate:  "a certificate",
	labelCertRequest:  "a request for a certificate",
	labelPublicKey:    "a public key",
	"RSA PUBLIC KEY":  "a public key",
	labelPrivateKey:   "a private key",
	labelSEC1Key:      "a private key",
	labelPKCS1Key:     "a private key",
	labelEncryptedKey: "a private key",
}
