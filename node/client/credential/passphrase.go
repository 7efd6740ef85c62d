package credential

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// errWrongPassphrase: a passphrase does not decrypt the block.
var errWrongPassphrase = errors.New("the passphrase does not open it")

// needsPassphrase reports whether a block needs a passphrase, in the form of PKCS#8 or the older
// one of OpenSSL.
func needsPassphrase(block *pem.Block) bool {
	return block.Type == labelEncryptedKey || block.Headers["DEK-Info"] != ""
}

// decryptBlock decrypts a block with the first passphrase that works. For PKCS#12 it first tries an
// empty one, which is common.
func (r Reader) decryptBlock(name string, block *pem.Block) ([]*pem.Block, error) {
	if block.Type == labelPKCS12 {
		if blocks, err := decryptPKCS12(block.Bytes, nil); !errors.Is(err, errWrongPassphrase) {
			return blocks, err
		}
	}
	if r.AskPassphrases == nil {
		return nil, errNeedsPassphrase
	}
	phrases, err := r.AskPassphrases(name)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNeedsPassphrase, err)
	}
	defer func() {
		for _, phrase := range phrases {
			clear(phrase)
		}
	}()
	for _, phrase := range phrases {
		blocks, err := decryptWithPassphrase(block, phrase)
		if !errors.Is(err, errWrongPassphrase) {
			return blocks, err
		}
	}
	return nil, errWrongPassphrase
}

func decryptWithPassphrase(block *pem.Block, phrase []byte) ([]*pem.Block, error) {
	switch block.Type {
	case labelPKCS12:
		return decryptPKCS12(block.Bytes, phrase)
	case labelEncryptedKey:
		if err := checkKDFCost(block.Bytes); err != nil {
			return nil, err
		}
		key, _, err := pkcs8.ParsePrivateKey(block.Bytes, phrase)
		if err != nil && err.Error() != "pkcs8: incorrect password" {
			return nil, errors.New("it is encrypted in a way that is not known here: convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc -in FILE -out key.pem`")
		}
		if err == nil {
			return marshalKeyBlock(key)
		}
		if hybrid := decryptHybridKey(block.Bytes, phrase); hybrid != nil {
			return []*pem.Block{hybrid}, nil
		}
		return nil, errWrongPassphrase
	}
	//lint:ignore SA1019 people have such keys, which are read here and never written
	der, err := x509.DecryptPEMBlock(block, phrase)
	opened := &pem.Block{Type: block.Type, Bytes: der}
	if err == nil {
		_, err = parseKey(opened) // one wrong passphrase in 256 seems to work
	}
	if err != nil {
		return nil, errWrongPassphrase
	}
	return []*pem.Block{opened}, nil
}

// Limits for the work of opening an encrypted key: 1 GiB, and about half a minute.
const (
	maxPBKDF2Iterations = 1 << 26       // repetitions of PBKDF2
	maxScryptBlocks     = 1 << 30 / 128 // of scrypt, in its blocks
)

var oidScrypt = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 11591, 4, 11}

// checkKDFCost refuses a file that demands too much work for a passphrase. It ignores algorithms
// that it does not know, which the parser refuses.
func checkKDFCost(der []byte) error {
	var key struct {
		How struct {
			Scheme asn1.ObjectIdentifier
			Params struct {
				Derive struct {
					ID     asn1.ObjectIdentifier
					Params struct {
						Salt       []byte
						Cost       int64
						Size, Ways int64 `asn1:"optional,default:1"` // of scrypt
					}
				}
			}
		}
	}
	if _, err := asn1.Unmarshal(der, &key); err != nil {
		return nil
	}
	switch d := key.How.Params.Derive; {
	case !d.ID.Equal(oidScrypt) && d.Params.Cost > maxPBKDF2Iterations:
		return errors.New("its passphrase takes too much time: the file is damaged, or not meant to be opened")
	case d.ID.Equal(oidScrypt) && min(d.Params.Cost, d.Params.Size, d.Params.Ways) < 1:
		return errors.New("its passphrase is used in a way that does not exist: the file is damaged")
	case d.ID.Equal(oidScrypt) && (d.Params.Cost > maxScryptBlocks ||
		d.Params.Size > maxScryptBlocks ||
		d.Params.Ways > maxScryptBlocks/max(1, d.Params.Cost*d.Params.Size)):
		return errors.New("its passphrase takes too much memory: the file is damaged, or not meant to be opened")
	}
	return nil
}

// decryptPKCS12 returns the key and the certificates of a file. The certificate of the key comes
// first.
func decryptPKCS12(der, phrase []byte) ([]*pem.Block, error) {
	key, cert, issuers, err := pkcs12.DecodeChain(der, string(phrase))
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword), errors.Is(err, pkcs12.ErrDecryption):
		return nil, errWrongPassphrase
	case err != nil:
		return nil, fmt.Errorf("it is PKCS#12 and cannot be read (%w): convert it with `openssl pkcs12 -in FILE -out all.pem`", err)
	}
	blocks, err := marshalKeyBlock(key)
	for _, c := range append([]*x509.Certificate{cert}, issuers...) {
		blocks = append(blocks, &pem.Block{Type: labelCertificate, Bytes: c.Raw})
	}
	return blocks, err
}

func marshalKeyBlock(key any) ([]*pem.Block, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, errors.New("its private key is of a kind that is not known here")
	}
	return []*pem.Block{{Type: labelPrivateKey, Bytes: der}}, nil
}
