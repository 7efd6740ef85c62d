package founding

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/tests/fixture"
)

// A second question would come after the audit of the ledger, when the user may have left.
func TestBareKeysNeedTheOperatorsPassphraseOnce(t *testing.T) {
	dir, store := t.TempDir(), profile.Store(t.TempDir())
	fixture.Must(InitMember(t.Context(), dir, "bob", nil))(t)
	file := filepath.Join(dir, operatorKeyFile)
	plain := fixture.File(t, file)
	encrypted := fixture.Must(credential.EncryptKey(plain, []byte("a long sentence")))(t)
	fixture.Check(t, os.WriteFile(file, encrypted, 0o600))

	questions := 0
	files := credential.Reader{AskPassphrases: func(string) ([][]byte, error) {
		questions++
		return [][]byte{[]byte("a long sentence")}, nil
	}}
	bare := fixture.Must(ReadBareKeys(dir, store, files, nil))(t)
	forNode := fixture.Must(bare.Folder().operatorKeyForNode())(t)
	fixture.Equal(t, questions, 1)
	fixture.Equal(t, fixture.Must(keys.ParsePrivateKeyPEM(forNode))(t).ID(),
		fixture.Must(keys.ParsePrivateKeyPEM(plain))(t).ID())
}
