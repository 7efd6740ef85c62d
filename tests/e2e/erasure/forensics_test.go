//go:build integration

package erasure

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// seizure is all files of a consortium, and what its members' keys decrypt of them. It reads
// keyrings and sealed values by docs/spec/erasure.md, without the product's code, and heeds no row
// that says that a subject is erased.
type seizure struct {
	*testing.T
	// contents has each file, and each private row that was ever written.
	contents [][]byte
	fileKey  []byte
	// salts has the salt for each pair of subject's id and leaf.
	salts map[string][]byte
}

func seize(t *testing.T, list []*orgs.Org) *seizure {
	s := &seizure{T: t, salts: map[string][]byte{}}
	// All temporary folders of a test are side by side, also the members' homes.
	fixture.Check(t, filepath.WalkDir(filepath.Dir(t.TempDir()),
		func(path string, e fs.DirEntry, err error) error {
			if err == nil && e.Type().IsRegular() {
				s.contents = append(s.contents, fixture.File(t, path))
			}
			return err
		}))
	members := map[string]*keys.EncryptionKey{}
	for _, o := range list {
		id := service.CertID(t, fixture.File(t, o.Path("member_cert.pem")))
		members[id] = fixture.Must(keys.ParseEncryptionKeyPEM(fixture.File(t, o.Path("member_enc_privk.pem"))))(t)
	}
	s.decryptLedger(list[0].Path("node/ledger"), members)
	return s
}

func (s *seizure) decryptLedger(dir string, members map[string]*keys.EncryptionKey) {
	entries := service.Ledger(s, dir)
	var secrets []*secret.Secret
	for i, e := range entries {
		var shares tables.RecoveryShares
		if row, ok := e.Public.Writes.Single(tables.RecoverySharesTable); ok {
			if fixture.Decode(s, row, &shares); len(shares.EncryptedShares) == len(members) {
				secrets = append(secrets, service.RecoverSecret(s, entries[:i+1], members, 2))
			}
		}
	}
	for _, e := range entries {
		i := slices.IndexFunc(secrets,
			func(key *secret.Secret) bool { return fixture.Err(key.Open(e)) == nil })
		if i < 0 {
			s.Fatalf("the members' keys do not open entry %d", e.Seqno)
		}
		for _, table := range fixture.Must(secrets[i].Open(e))(s) {
			for _, row := range table.Writes {
				s.contents = append(s.contents, row.Key, row.Value)
				switch {
				case table.Name == "ccf.internal.concordat.keyring_secrets" && string(row.Key) == "file":
					s.fileKey = row.Value
				case table.Name == "ccf.internal.concordat.subjects":
					s.salts[string(row.Key)+string(row.Value[8:16])] = row.Value[16:32]
				}
			}
		}
	}
}

func hash(parts ...[]byte) []byte {
	digest := sha256.Sum256(slices.Concat(parts...))
	return digest[:]
}

// subtreesOf returns the rows of a keyring, and none for any other content.
func (s *seizure) subtreesOf(content []byte) [][]byte {
	_, file, isKeyring := bytes.Cut(content, []byte("concordat-keyring/1\nkeyring_"))
	if !isKeyring {
		return nil
	}
	_, file, _ = bytes.Cut(file, []byte("\n"))
	iv, body := file[32:48], bytes.Clone(file[48:len(file)-64])
	cipher.NewCTR(fixture.Must(aes.NewCipher(hash(s.fileKey, []byte("e"))))(s), iv).XORKeyStream(body, body)
	return slices.Collect(slices.Chunk(body[32:], 41))
}

// findSeeds returns the seeds from the top of a subtree down to a leaf, if a keyring has them.
func (s *seizure) findSeeds(leaf uint64) (path [][]byte) {
	for _, content := range s.contents {
		for _, subtree := range s.subtreesOf(content) {
			if height := int(subtree[8]); binary.BigEndian.Uint64(subtree)>>height == leaf>>height {
				for path = [][]byte{subtree[9:]}; height > 0; height-- {
					path = append(path, hash(path[len(path)-1],
						[]byte{byte(leaf >> (height - 1) & 1)}))
				}
				return path
			}
		}
	}
	return nil
}

func (s *seizure) countCopies(text []byte) (n int) {
	for _, content := range s.contents {
		n += bytes.Count(content, text)
	}
	return n
}

// recoverCopies returns how often a text can be read, in the clear or from a sealed value anywhere.
func (s *seizure) recoverCopies(text string) int {
	copies := s.countCopies([]byte(text))
	for ref, salt := range s.salts {
		seeds := s.findSeeds(binary.BigEndian.Uint64([]byte(ref[16:])))
		for _, seed := range seeds {
			fixture.Equal(s, s.countCopies(seed), 0, "copies of a seed outside the keyring")
		}
		for _, content := range s.contents {
			at := bytes.Index(content, []byte("\x01\x01"+ref))
			if at < 0 || seeds == nil {
				continue
			}
			// GCM encrypts with a counter from 2 on, so the value's end need not be known.
			header, value := content[at:at+42], bytes.Clone(content[at+42:])
			block := fixture.Must(aes.NewCipher(hash(header, seeds[len(seeds)-1], salt)))(s)
			cipher.NewCTR(block, []byte{15: 2}).XORKeyStream(value, value)
			copies += bytes.Count(value, []byte(text))
		}
	}
	return copies
}
