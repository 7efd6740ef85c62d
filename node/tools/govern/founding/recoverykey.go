// recoverykey.go replaces the file of a member's RSA recovery key by a hybrid one. The new key is
// on disk before the service learns of it, and the old one stays for earlier backups.

package founding

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"concordat/js-apps/jscrypto"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// RecoveryKeyFile is the name of the file with a member's private recovery key.
type RecoveryKeyFile string

func (f RecoveryKeyFile) pending() string { return string(f) + ".new" }

// Former returns the name that the RSA key has after Settle.
func (f RecoveryKeyFile) Former() string { return string(f) + ".rsa" }

// Prepare makes a hybrid key beside the file, unless an earlier run has, and returns its public
// key.
func (f RecoveryKeyFile) Prepare() (string, error) {
	key, err := keys.GenerateHybridKey()
	if err != nil {
		return "", err
	}
	private, err := key.PEM()
	if err != nil {
		return "", err
	}
	if err := writeOnce(f.pending(), private); err != nil {
		return "", err
	}
	return f.readPending()
}

// writeOnce leaves a private file as it is if there is one.
func writeOnce(name string, content []byte) error {
	return atomicfile.Write(name, bytes.NewReader(content),
		atomicfile.Options{KeepExisting: true, DirSyncOptional: true})
}

func (f RecoveryKeyFile) readPending() (string, error) {
	text, err := readFile(f.pending())
	if err != nil {
		return "", err
	}
	key, err := keys.ParseEncryptionKeyPEM(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", f.pending(), err)
	}
	public, err := key.PublicPEM()
	return string(public), err
}

// Settle puts the prepared key into the file if it is the one in force. It does nothing if no key
// is prepared, so it may be repeated.
func (f RecoveryKeyFile) Settle(inForce string) error {
	old, errOld := readFile(string(f)) // first, since another run may be about to replace it
	prepared, err := f.readPending()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil || errOld != nil:
		return errors.Join(err, errOld)
	case prepared != inForce:
		return fmt.Errorf("the service has another hybrid key for you than %s: find that one", f.pending())
	}
	if err := writeOnce(f.Former(), old); err != nil {
		return err
	}
	if kept, err := readFile(f.Former()); err != nil || !bytes.Equal(kept, old) {
		return fmt.Errorf("%s has another key than %s: move it away, and repeat this command", f.Former(), f)
	}
	if err := os.Rename(f.pending(), string(f)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SignRecoveryKey returns the signature, in hex, by which a member's RSA key vouches for its
// successor. The constitution verifies it.
func SignRecoveryKey(oldPrivate []byte, memberID, public string) (string, error) {
	algorithm := jscrypto.SignAlgorithm{Name: "RSA-PSS", Hash: "SHA-256", SaltLength: 32}
	signature, err := jscrypto.Sign(rand.Reader, algorithm, string(oldPrivate),
		[]byte("concordat-recovery-key/1 "+memberID+"\n"+public))
	return hex.EncodeToString(signature), err
}

// NameRecoveryKey signs the folder's card anew, with another recovery key.
func (f *Folder) NameRecoveryKey(ctx context.Context, public string, by *client.Member) error {
	if f.Card.MemberID() != by.ID || f.Card.RecoveryKey == public {
		return nil
	}
	id := f.Card.Identity
	id.RecoveryKey = public
	card, err := signCard(ctx, id, by)
	if err != nil {
		return err
	}
	f.Card = card
	return f.replaceFile(CardFile(id.Name), card.Marshal())
}
