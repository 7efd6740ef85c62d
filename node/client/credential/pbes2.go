// pbes2.go puts a passphrase on a private key of any algorithm, and takes it off. OpenSSL and the
// library for PKCS#8 do that only for algorithms that they know, and hybrid keys are none of those.
// The format is OpenSSL's default: PBES2 (RFC 8018) with PBKDF2, HMAC-SHA-256 and AES-256-CBC.

package credential

import (
	"crypto/aes"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"

	"github.com/youmark/pkcs8"

	"concordat/ledger/keys"
)

// pbkdf2Iterations is what OWASP recommends for HMAC-SHA-256.
const pbkdf2Iterations = 600_000

var (
	oidPBES2      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidHMACSHA256 = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// encryptedKey is an EncryptedPrivateKeyInfo with those algorithms.
type encryptedKey struct {
	How struct {
		Scheme asn1.ObjectIdentifier
		Params struct {
			Derive struct {
				ID     asn1.ObjectIdentifier
				Params struct {
					Salt       []byte
					Iterations int
					KeySize    int `asn1:"optional"`
					PRF        pkix.AlgorithmIdentifier
				}
			}
			Cipher struct {
				ID asn1.ObjectIdentifier
				IV []byte
			}
		}
	}
	Data []byte
}

func (k *encryptedKey) deriveKey(phrase []byte) ([]byte, error) {
	p := &k.How.Params.Derive.Params
	return pbkdf2.Key(sha256.New, string(phrase), p.Salt, p.Iterations, pkcs8.AES256CBC.KeySize())
}

// EncryptKey returns a private key, as ReadKey returns it, under a passphrase.
func EncryptKey(text, phrase []byte) ([]byte, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != labelPrivateKey {
		return nil, errors.New("it is no key in the form of PKCS#8: use `openssl pkcs8 -topk8`")
	}
	var k encryptedKey
	derive, cipher := &k.How.Params.Derive, &k.How.Params.Cipher
	k.How.Scheme, derive.ID, cipher.ID = oidPBES2, oidPBKDF2, pkcs8.AES256CBC.OID()
	derive.Params.PRF.Algorithm, derive.Params.PRF.Parameters = oidHMACSHA256, asn1.NullRawValue
	derive.Params.Iterations = pbkdf2Iterations
	derive.Params.Salt, cipher.IV = make([]byte, aes.BlockSize), make([]byte, aes.BlockSize)
	rand.Read(derive.Params.Salt)
	rand.Read(cipher.IV)
	key, err := k.deriveKey(phrase)
	if err != nil {
		return nil, err
	}
	if k.Data, err = pkcs8.AES256CBC.Encrypt(key, cipher.IV, block.Bytes); err != nil {
		return nil, err
	}
	der, err := asn1.Marshal(k)
	return pem.EncodeToMemory(&pem.Block{Type: labelEncryptedKey, Bytes: der}), err
}

// decryptHybridKey returns nil unless the passphrase opens a hybrid key. Other algorithms than
// those above give bytes that are none.
func decryptHybridKey(der, phrase []byte) *pem.Block {
	var k encryptedKey
	_, err := asn1.Unmarshal(der, &k)
	iv := k.How.Params.Cipher.IV
	if err != nil || len(iv) != aes.BlockSize || len(k.Data) == 0 ||
		len(k.Data)%aes.BlockSize != 0 {
		return nil
	}
	key, err := k.deriveKey(phrase)
	if err != nil {
		return nil
	}
	padded, err := pkcs8.AES256CBC.Decrypt(key, iv, k.Data)
	if err != nil || !keys.NamesHybridKey(padded) {
		return nil
	}
	var plain asn1.RawValue
	if _, err := asn1.Unmarshal(padded, &plain); err != nil {
		return nil
	}
	return &pem.Block{Type: labelPrivateKey, Bytes: plain.FullBytes}
}
