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
)

// maxFile bounds a file with certificates and keys, in bytes.
const maxFile = 1 << 20

// Reader reads files. Its zero value reads those without a passphrase.
type Reader struct {
	// Ask returns the passphrases that may open a file. Each is tried and then wiped.
	Ask func(file string) ([][]byte, error)
}

// errSecret: a passphrase is needed, and there is no way to ask for it.
var errSecret = errors.New("it is encrypted with a passphrase")

// Labels of PEM blocks.
const (
	certificate  = "CERTIFICATE"
	trusted      = "TRUSTED CERTIFICATE"
	request      = "CERTIFICATE REQUEST"
	privateKey   = "PRIVATE KEY"
	sec1Key      = "EC PRIVATE KEY"
	pkcs1Key     = "RSA PRIVATE KEY"
	encryptedKey = "ENCRYPTED PRIVATE KEY"
	openSSHKey   = "OPENSSH PRIVATE KEY"
	publicKey    = "PUBLIC KEY"
	pkcs7Certs   = "PKCS7"
	pkcs12File   = "PKCS12" // our own label: such files are never PEM
)

// Cert returns all certificates of a file, and nothing else in it, as PEM. If the file also has a
// private key, the certificate of that key comes first.
func (r Reader) Cert(name string) ([]byte, error) {
	b, err := textfile.File(name, maxFile)
	if err != nil {
		return nil, err
	}
	return r.CertIn(name, b)
}

// CertIn does the same as Cert, for a file that was read already.
func (r Reader) CertIn(name string, content []byte) ([]byte, error) {
	blocks, err := r.blocks(name, content, false)
	if err != nil {
		return nil, err
	}
	if key, err := keyOf(name, blocks); err == nil {
		blocks = ownFirst(blocks, key)
	}
	return certsOf(name, blocks)
}

// Authorities does the same as Cert, for authorities of TLS. It leaves out certificates that cannot
// be read, as TLS does, because old lists have some.
func (r Reader) Authorities(name string) ([]byte, error) {
	blocks, err := r.open(name, false)
	if err != nil {
		return nil, err
	}
	good := slices.DeleteFunc(slices.Clone(blocks), func(b *pem.Block) bool {
		_, err := x509.ParseCertificate(b.Bytes)
		return b.Type == certificate && err != nil
	})
	if certs, err := certsOf(name, good); err == nil {
		return certs, nil
	}
	return certsOf(name, blocks)
}

// PublicKeyIn returns the public key in a file that was read already, as PEM.
func (r Reader) PublicKeyIn(name string, content []byte) ([]byte, error) {
	blocks, err := r.blocks(name, content, false)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return kinds[b.Type] == kinds[publicKey]
	})
	if i < 0 {
		return nil, fmt.Errorf("%s: %s", name, instead("a public key", blocks))
	}
	return pem.EncodeToMemory(&pem.Block{Type: blocks[i].Type, Bytes: blocks[i].Bytes}), nil
}

// Key returns the private key of a file, as PEM that is not encrypted.
func (r Reader) Key(name string) ([]byte, error) {
	blocks, err := r.open(name, true)
	if err != nil {
		return nil, err
	}
	return keyOf(name, blocks)
}

// Pair returns a certificate and its private key, which may be in one file. Of several
// certificates, the one of the key comes first. Errors begin with whose.
func (r Reader) Pair(whose, certFile, keyFile string) (cert, key []byte, err error) {
	certs, err := r.open(certFile, certFile == keyFile)
	if err == nil {
		cert, err = certsOf(certFile, certs)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s certificate: %w", whose, err)
	}
	secrets := certs
	if certFile != keyFile {
		secrets, err = r.open(keyFile, true)
	}
	if err == nil {
		key, err = keyOf(keyFile, secrets)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s key: %w", whose, err)
	}
	if len(certs) > 1 {
		cert, err = certsOf(certFile, ownFirst(certs, key))
	}
	return cert, key, err
}

func (r Reader) open(name string, secrets bool) ([]*pem.Block, error) {
	b, err := textfile.File(name, maxFile)
	if err != nil {
		return nil, err
	}
	return r.blocks(name, b, secrets)
}

// blocks returns the blocks of a file. It opens encrypted keys only if secrets is set. It always
// opens PKCS#12, because that encrypts certificates too.
func (r Reader) blocks(name string, content []byte, secrets bool) ([]*pem.Block, error) {
	blocks, err := blocksOf(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var out []*pem.Block
	for _, block := range blocks {
		list := []*pem.Block{block}
		switch {
		case block.Type == pkcs12File, secrets && locked(block):
			list, err = r.unlock(name, block)
		case block.Type == pkcs7Certs:
			list, err = signedCerts(block.Bytes)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		out = append(out, list...)
	}
	return out, nil
}

func certsOf(name string, blocks []*pem.Block) ([]byte, error) {
	var out []byte
	for _, block := range blocks {
		if block.Type != certificate {
			continue
		}
		if len(block.Bytes) == 0 {
			return nil, fmt.Errorf("%s: the first certificate in it is damaged: copy the file again", name)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fmt.Errorf("%s: a certificate in it cannot be read: %w", name, err)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: certificate, Bytes: block.Bytes})...)
	}
	if out == nil {
		return nil, fmt.Errorf("%s: %s", name, instead("a certificate", blocks))
	}
	return out, nil
}

func keyOf(name string, blocks []*pem.Block) ([]byte, error) {
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return b.Type == privateKey || b.Type == sec1Key || b.Type == pkcs1Key
	})
	if i < 0 {
		return nil, fmt.Errorf("%s: %s", name, instead("a private key", blocks))
	}
	if _, err := parseKey(blocks[i]); err != nil {
		return nil, fmt.Errorf("%s: its private key cannot be read: the file is damaged, or the key is of a kind that is not known here", name)
	}
	return pem.EncodeToMemory(&pem.Block{Type: blocks[i].Type, Bytes: blocks[i].Bytes}), nil
}

// parseKey reads a private key in any form that has its own label.
func parseKey(block *pem.Block) (any, error) {
	switch block.Type {
	case sec1Key:
		return x509.ParseECPrivateKey(block.Bytes)
	case pkcs1Key:
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}

// ownFirst puts the certificate of the key before those of its issuers.
func ownFirst(blocks []*pem.Block, key []byte) []*pem.Block {
	block, _ := pem.Decode(key)
	private, err := parseKey(block)
	own, ok := private.(crypto.Signer)
	if err != nil || !ok {
		return blocks
	}
	fits := func(b *pem.Block) bool {
		cert, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return false
		}
		public, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(own.Public())
	}
	i := slices.IndexFunc(blocks, func(b *pem.Block) bool {
		return b.Type == certificate && fits(b)
	})
	if i <= 0 {
		return blocks
	}
	return slices.Concat(blocks[i:i+1], blocks[:i], blocks[i+1:])
}

// instead returns what a file has in place of what was wanted.
func instead(want string, blocks []*pem.Block) string {
	var found []string
	for _, block := range blocks {
		if what := kinds[block.Type]; what != "" && !slices.Contains(found, what) {
			found = append(found, what)
		}
	}
	if len(found) == 0 {
		return "it holds no " + strings.TrimPrefix(want, "a ")
	}
	return "it holds " + strings.Join(found, " and ") + ", not " + want
}

// kinds are the words for blocks that people confuse.
var kinds = map[string]string{
	certificate: "a certificate", request: "a request for a certificate", publicKey: "a public key",
	"RSA PUBLIC KEY": "a public key",
	privateKey:       "a private key", sec1Key: "a private key", pkcs1Key: "a private key",
	encryptedKey: "a private key",
}
