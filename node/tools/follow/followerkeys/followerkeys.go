// Package followerkeys keeps the file of a follower's own key, and has the member name that key.
// Package governance/followerkey has the rules.
//
// The file has only the private key: the ledger has its certificate. A new key waits in a second
// file until the service has committed it, so an interruption never loses the key in force.
package followerkeys

import (
	"bytes"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/shared/folderlock"
)

// File is the name of a follower's private key.
type File string

const fileSuffix = "_privk.pem"

// FileOf returns the file beside a follower's folder. It is not inside, because that folder is a
// copy of the ledger which people pass on.
func FileOf(followerDir string) File {
	if dir, err := filepath.Abs(followerDir); err == nil {
		followerDir = dir
	}
	return File(followerDir + fileSuffix)
}

func (f File) pending() string { return string(f) + ".new" }

// Names has the pending file first, so that a reader does not miss a key while it is renamed.
func (f File) Names() []string { return []string{f.pending(), string(f)} }

// Exists reports whether there is a key, in force or not.
func (f File) Exists() bool {
	return f != "" && slices.ContainsFunc(f.Names(), func(name string) bool {
		_, err := os.Stat(name)
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// Load returns the signer for a certificate that the member has named.
func (f File) Load(cert string) (signer *client.Member, err error) {
	for _, name := range f.Names() {
		if signer, err = loadSigner(name, cert); err == nil {
			break
		}
	}
	return signer, err
}

func loadSigner(name, cert string) (*client.Member, error) {
	key, err := credential.Reader{}.ReadKey(name)
	if err != nil {
		return nil, err
	}
	signer, err := client.NewMember([]byte(cert), key)
	if err != nil {
		return nil, fmt.Errorf("%s is not the key that the member has named", name)
	}
	return signer, nil
}

// Settle makes the pending key the one in the file, if it is that of a committed certificate.
func (f File) Settle(cert string) error {
	if _, err := loadSigner(f.pending(), cert); err != nil {
		return nil
	}
	if err := os.Rename(f.pending(), string(f)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(string(f)))
}

// mark follows the PEM of each key that Generate writes. Nothing else tells it from other keys once
// the ledger no longer names it.
const mark = "This is the key of a Concordat follower.\n"

// FindForeign returns the name of a file that Generate and Settle would replace although it may
// have no follower's key, or "". inForce is the certificate that the member has named now, or "".
// isFollowerDir recognises the folder of a follower.
func (f File) FindForeign(inForce string, isFollowerDir func(string) bool) string {
	// Stored data: the key files of releases up to 0.6.0 have no mark. Unlike those of keygen, they
	// have no certificate beside them.
	if dir, ok := strings.CutSuffix(string(f), fileSuffix); ok && isFollowerDir(dir) {
		if _, err := os.Stat(dir + "_cert.pem"); errors.Is(err, fs.ErrNotExist) {
			return ""
		}
	}
	for _, name := range f.Names() {
		text, err := textfile.ReadBounded(name, textfile.MaxTextSize)
		if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 ||
			bytes.HasSuffix(text, []byte(mark)) {
			continue
		}
		if _, err := loadSigner(name, inForce); err != nil {
			return name
		}
	}
	return ""
}

// certificateDays is nominal: a follower's key ends by governance, as a member's does.
const certificateDays = 3650

// Generate writes a new pending key, and returns a certificate for it. inForce is the certificate
// that the member has named now, or "".
func (f File) Generate(inForce string) (cert string, err error) {
	if err := f.Settle(inForce); err != nil {
		return "", err
	}
	key, text, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "follower",
		keys.ValidForDays(time.Now(), certificateDays))
	if err != nil {
		return "", err
	}
	private, err := key.PEM()
	if err != nil {
		return "", err
	}
	return string(text), atomicfile.Write(f.pending(), strings.NewReader(string(private)+mark),
		atomicfile.Options{Mode: 0o600, DirSyncOptional: true})
}

// certifyFirst returns a certificate for a member's first key. That is the pending one if there is
// one, since a pod may have it already.
func (f File) certifyFirst() (cert string, err error) {
	text, err := credential.Reader{}.ReadKey(f.pending())
	if err != nil {
		return f.Generate("")
	}
	key, err := keys.ParsePrivateKeyPEM(text)
	if err != nil {
		return f.Generate("")
	}
	made, err := keys.IdentityCert(rand.Reader, key, "follower",
		keys.ValidForDays(time.Now(), certificateDays))
	return string(made), err
}

// commitTimeout bounds the wait of Ensure for a majority of the nodes.
const commitTimeout = 30 * time.Second

// Ensure gives a member's follower a key, if the service allows that and the member has named none.
// It replaces no key, since the follower may run on another machine. say gets what it did.
func Ensure(ctx context.Context, c *client.Client, m *client.Member, f File,
	say func(string)) error {
	unlock, err := folderlock.Await(ctx, filepath.Dir(string(f)))
	if err != nil {
		return err
	}
	defer unlock()
	status, err := c.FollowerKey(ctx, m.ID)
	refusal, answered := errors.AsType[*client.ServiceError](err)
	switch {
	case answered && refusal.Status == http.StatusNotFound: // a node of CCF
		return nil
	case err != nil, !status.Allowed, status.Named && status.Cert == "":
		return err
	case status.Named:
		if _, err := f.Load(status.Cert); err != nil {
			say("your follower's key is not in this folder: if the follower is to run here, `concordat gov follower-key` names a new one")
		}
		return f.Settle(status.Cert)
	}
	if name := f.FindForeign("", func(string) bool { return true }); name != "" {
		say(fmt.Sprintf("your follower gets no key of its own yet, because %s has another key: `concordat gov follower-key --follower-key FILE` makes one elsewhere", filepath.Base(name)))
		return nil
	}
	cert, err := f.certifyFirst()
	if err != nil {
		return err
	}
	id, err := c.SetFollowerKey(ctx, m, status.Next(cert))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := c.WaitCommitted(ctx, id); err != nil {
		return err
	}
	say(fmt.Sprintf("your follower has a key of its own, %s: once the service is open, your voting key can leave this machine", filepath.Base(string(f))))
	return f.Settle(cert)
}

// lockInterval is the time between two attempts to lock the file's folder.
