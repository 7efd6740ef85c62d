package vectors

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cloudflare/circl/hpke"

	"concordat/ledger/keys"
	"concordat/ledger/share"
	"concordat/tests/fixture"
)

const hybridFile = "testdata/hybrid.json"

type hybridVectors struct {
	PrivateKey string       `json:"private_key"`
	PublicKey  string       `json:"public_key"`
	Cases      []hybridCase `json:"cases"`
}

type hybridCase struct {
	Name       string `json:"name"`
	Purpose    string `json:"purpose"`
	Ciphertext string `json:"ciphertext"`
	Plaintext  string `json:"plaintext,omitempty"`
	Valid      bool   `json:"valid"`
}

func makeHybridVectors(t *testing.T) hybridVectors {
	key := fixture.Must(keys.GenerateHybridKey())(t)
	public := fixture.Must(key.PublicPEM())(t)
	v := hybridVectors{PrivateKey: string(fixture.Must(key.PEM())(t)), PublicKey: string(public)}
	shares, _, _, err := share.Split(2, 3, rand.Reader)
	fixture.Check(t, err)
	member, other, node := strings.Repeat("a", 64), strings.Repeat("b", 64), strings.Repeat("c", 64)
	add := func(name string, p keys.Purpose, sealed, plain []byte) {
		v.Cases = append(v.Cases, hybridCase{
			name, string(p), hex.EncodeToString(sealed), hex.EncodeToString(plain), plain != nil,
		})
	}
	seal := func(name string, p keys.Purpose, plain []byte) []byte {
		recipient := fixture.Must(keys.ParseRecipientPEM(public))(t)
		sealed := fixture.Must(recipient.Seal(rand.Reader, p, plain))(t)
		add(name, p, sealed, plain)
		return sealed
	}
	own := keys.ShareFor(member)
	dealt := seal("a share", own, shares[0])
	seal("a ledger secret", keys.SecretFor(node), bytes.Repeat([]byte{7}, 32))
	seal("a submitted share", keys.SubmissionFor(member, node), shares[0])
	add("of another member", keys.ShareFor(other), dealt, nil)
	add("of another purpose", keys.SecretFor(member), dealt, nil)
	add("with another first line", keys.ShareFor(other),
		bytes.Replace(dealt, []byte(member), []byte(other), 1), nil)
	add("truncated", own, dealt[:len(dealt)-1], nil)
	damaged := slices.Clone(dealt)
	damaged[200] ^= 1
	add("damaged", own, damaged, nil)
	return v
}

// keyBySpecification returns the bytes of a key that follow the DER that the page has for a label.
func keyBySpecification(t *testing.T, label, text string) []byte {
	page := string(fixture.File(t, fixture.Root(t), "docs/spec/post-quantum.md"))
	_, row, _ := strings.Cut(page, "| `"+label+"` | `")
	prefix, _, _ := strings.Cut(row, "`")
	block, _ := pem.Decode([]byte(text))
	key, ok := bytes.CutPrefix(block.Bytes, fixture.Must(hex.DecodeString(prefix))(t))
	fixture.Equal(t, ok && block.Type == label, true, label)
	return key
}

// openBySpecification has only circl and the numbers of docs/spec/post-quantum.md.
func openBySpecification(t *testing.T, v hybridVectors, purpose string,
	sealed []byte) ([]byte, error) {
	const kem, kdf, aead, encapsulatedSize = hpke.KEM(0x647a), 0x0001, 0x0002, 1120
	key := fixture.Must(kem.Scheme().UnmarshalBinaryPrivateKey(
		keyBySpecification(t, "PRIVATE KEY", v.PrivateKey)))(t)
	fixture.SlicesEqual(t, fixture.Must(key.Public().MarshalBinary())(t),
		keyBySpecification(t, "PUBLIC KEY", v.PublicKey))
	line := []byte("concordat-hpke/1 " + purpose + "\n")
	message, ok := bytes.CutPrefix(sealed, line)
	if !ok || len(message) < encapsulatedSize {
		return nil, errors.New("another first line, or too few bytes")
	}
	receiver := fixture.Must(hpke.NewSuite(kem, kdf, aead).NewReceiver(key, line))(t)
	opener, err := receiver.Setup(message[:encapsulatedSize])
	if err != nil {
		return nil, err
	}
	return opener.Open(message[encapsulatedSize:], nil)
}

// Both implementations judge the stored vectors, and new ones of today's code.
func TestHybridCiphertexts(t *testing.T) {
	fresh := makeHybridVectors(t)
	if *update {
		text := fixture.Must(json.MarshalIndent(fresh, "", " "))(t)
		fixture.Write(t, hybridFile, append(text, '\n'))
	}
	var stored hybridVectors
	fixture.Decode(t, fixture.File(t, hybridFile), &stored)
	fixture.Equal(t, len(stored.Cases), len(fresh.Cases))
	for _, v := range []hybridVectors{stored, fresh} {
		key := fixture.Must(keys.ParseEncryptionKeyPEM([]byte(v.PrivateKey)))(t)
		for _, c := range v.Cases {
			sealed := fixture.Must(hex.DecodeString(c.Ciphertext))(t)
			own, ownErr := key.Open(keys.Purpose(c.Purpose), sealed)
			theirs, theirErr := openBySpecification(t, v, c.Purpose, sealed)
			fixture.Equal(t, ownErr == nil, c.Valid, c.Name, ownErr)
			fixture.Equal(t, theirErr == nil, c.Valid, c.Name, theirErr)
			fixture.Equal(t, hex.EncodeToString(own), c.Plaintext, c.Name)
			fixture.Equal(t, hex.EncodeToString(theirs), c.Plaintext, c.Name)
		}
	}
}
