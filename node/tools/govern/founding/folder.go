package founding

import (
	"bytes"
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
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
	"concordat/node/client/profile"
	"concordat/node/tools/operate/ownnode"
)

// Names in an organisation's folder.
const (
	InvitationFile = "service.invitation" // the one that the founder sends
	AuthorityFile  = "ca_cert.pem"
	NodeTrustFile  = NodeDir + "/" + serviceCertFile
	NodeDir        = "node"
	NodeConfigFile = ownnode.ConfigFile

	// acceptedFile is a copy of the invitation that no file from others takes the place of.
	acceptedFile     = "accepted.json"
	serviceCertFile  = "service_cert.pem" // of the service as it was founded
	memberCertFile   = "member_cert.pem"
	memberKeyFile    = "member_privk.pem"
	recoveryKeyFile  = "member_enc_privk.pem"
	operatorCertFile = "operator_cert.pem"
	operatorKeyFile  = "operator_privk.pem"
	followerDir      = "follower"
)

// identityDays is the validity of a member's and an operator's certificate, as for keygen.
const identityDays = 365

// CardFile returns the name of a member's card.
func CardFile(name string) string { return name + ".card" }

// Folder is where an organisation keeps its keys, its card and its profile.
type Folder struct {
	dir     string // absolute
	Profile *profile.Profile
	Card    *Card
	// KeyReader decrypts the operator's key for the node, if that key has a passphrase.
	KeyReader credential.Reader

	store profile.Store   // may have copies of the profile
	saved profile.Profile // as its file has it

	unlockedOperatorKey []byte // so that a command asks for its passphrase once
}

// file has its name below a folder.
type file struct {
	name    string
	content []byte
	private bool
}

// ExistingKey is a member's key that was made elsewhere. File or Signer names it for the profile.
type ExistingKey struct {
	Member       *client.Member
	File, Signer string
}

// InitMember makes the keys, the card and the profile of an organisation. It makes no member's key
// if there is an existing one. It overwrites nothing.
func InitMember(ctx context.Context, dir, name string, existing *ExistingKey) (*Folder, error) {
	return initMember(ctx, dir, name, existing, generateRSAKey)
}

func generateRSAKey() (*keys.EncryptionKey, error) {
	return keys.GenerateEncryptionKey(rand.Reader)
}

// InitHybridMember is InitMember with a hybrid recovery key in place of an RSA key.
func InitHybridMember(ctx context.Context, dir, name string,
	existing *ExistingKey) (*Folder, error) {
	return initMember(ctx, dir, name, existing, keys.GenerateHybridKey)
}

// recoveryKeyMaker makes a recovery key of one kind.
type recoveryKeyMaker func() (*keys.EncryptionKey, error)

func initMember(ctx context.Context, dir, name string, existing *ExistingKey,
	makeRecoveryKey recoveryKeyMaker) (*Folder, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	f := &Folder{dir: dir}
	if f.exists(profile.FolderFile) {
		return nil, fmt.Errorf("this folder has a member already, in %s: go on with `concordat init service` or `concordat join`, or use a new folder", profile.FolderFile)
	}
	id, files, err := generateKeys(name, makeRecoveryKey)
	if err != nil {
		return nil, err
	}
	if existing == nil {
		key, cert, err := generateIdentity(name)
		if err != nil {
			return nil, err
		}
		existing = &ExistingKey{File: f.path(memberKeyFile)}
		if existing.Member, err = client.NewMember(cert, key); err != nil {
			return nil, err
		}
		files = append(files, file{memberKeyFile, key, true})
	}
	cert, err := keys.ParseCertPEM(existing.Member.Cert)
	if err != nil {
		return nil, err
	}
	id.MemberCert = string(keys.CertPEM(cert.Raw))
	if f.Card, err = signCard(ctx, id, existing.Member); err != nil {
		return nil, err
	}
	if err := f.createFiles(append(files, file{memberCertFile, []byte(id.MemberCert), false},
		file{CardFile(name), f.Card.Marshal(), false})); err != nil {
		return nil, fmt.Errorf("%w, and keys are never overwritten: use a new folder", err)
	}
	f.Profile = &profile.Profile{
		Name: name, MemberCert: memberCertFile, MemberKey: existing.File, Signer: existing.Signer,
		RecoveryKey: recoveryKeyFile, Memory: followerDir,
	}
	if err := f.Profile.Resolve(dir); err != nil {
		return nil, err
	}
	return f, f.saveProfile()
}

// generateKeys makes the recovery key and the operator's key.
func generateKeys(name string,
	makeRecoveryKey recoveryKeyMaker) (id Identity, files []file, err error) {
	if err := ValidateName(name); err != nil {
		return id, nil, err
	}
	operatorKey, operatorCert, err := generateIdentity(name + "-operator")
	if err != nil {
		return id, nil, err
	}
	recovery, err := makeRecoveryKey()
	if err != nil {
		return id, nil, err
	}
	private, errPrivate := recovery.PEM()
	public, errPublic := recovery.PublicPEM()
	return Identity{Name: name, RecoveryKey: string(public), OperatorCert: string(operatorCert)},
		[]file{
			{recoveryKeyFile, private, true}, {operatorKeyFile, operatorKey, true},
			{operatorCertFile, operatorCert, false},
		}, errors.Join(errPrivate, errPublic)
}

func generateIdentity(name string) (keyPEM, certPEM []byte, err error) {
	key, certPEM, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name,
		keys.ValidForDays(time.Now(), identityDays))
	if err != nil {
		return nil, nil, err
	}
	keyPEM, err = key.PEM()
	return keyPEM, certPEM, err
}

// OpenFolder reads what InitMember wrote. A profile with a signer, or with keys elsewhere, must be
// adopted in the store.
func OpenFolder(dir string, store profile.Store) (*Folder, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	f := &Folder{dir: dir, store: store}
	if f.Profile, err = profile.ReadFolder(dir); err != nil {
		return nil, err
	}
	if f.Profile == nil {
		return nil, errors.New("this folder has no member: run `concordat init member NAME` first, or change to the folder in which you did")
	}
	if err := store.CheckFolder(dir, f.Profile); err != nil {
		return nil, err
	}
	f.saved = *f.Profile
	text, err := textfile.ReadJSON(f.path(CardFile(f.Profile.Name)), MaxCardBytes)
	if err == nil {
		f.Card, err = ParseCard(text)
	}
	if err != nil {
		return nil, fmt.Errorf("your own card, which stays in this folder: %w", err)
	}
	return f, nil
}

// IsComplete reports whether the organisation has seen its service open.
func (f *Folder) IsComplete() bool { return f.Profile.Invitation == "" && len(f.Profile.URLs) > 0 }

// HasNode reports whether the node's configuration is in the folder.
func (f *Folder) HasNode() bool { return f.exists(NodeConfigFile) }

// ReadInvitation returns the invitation that the organisation made or accepted.
func (f *Folder) ReadInvitation() (*Invitation, error) {
	text, err := textfile.ReadJSON(f.path(acceptedFile), MaxInvitationBytes)
	if err != nil {
		return nil, err
	}
	return ParseInvitation(text)
}

// saveInvitation makes the profile ready for Complete.
func (f *Folder) saveInvitation(inv *Invitation) error {
	if err := f.replaceFile(acceptedFile, inv.Marshal()); err != nil {
		return err
	}
	f.addURL("https://" + inv.Address)
	f.Profile.ServiceCert, f.Profile.Invitation = f.path(serviceCertFile), f.path(acceptedFile)
	f.Profile.Allow = inv.Code.Allowed()
	return f.saveProfile()
}

func (f *Folder) addURL(url string) {
	if !slices.Contains(f.Profile.URLs, url) {
		f.Profile.URLs = append(f.Profile.URLs, url)
	}
}

// saveProfile writes paths below the folder as relative ones, so that the folder can be moved.
func (f *Folder) saveProfile() error {
	p := *f.Profile
	for _, path := range []*string{
		&p.ServiceCert, &p.MemberCert, &p.MemberKey, &p.RecoveryKey, &p.Memory, &p.Invitation,
	} {
		if relative, err := filepath.Rel(f.dir, *path); err == nil && filepath.IsLocal(relative) {
			*path = relative
		}
	}
	if relative, err := filepath.Rel(f.dir, p.Signer); err == nil && filepath.IsLocal(relative) {
		p.Signer = "./" + relative // a bare name would be looked up in PATH
	}
	if err := p.Write(f.path(profile.FolderFile)); err != nil {
		return err
	}
	before := f.saved
	f.saved = *f.Profile
	return f.store.UpdateAdopted(&before, f.Profile)
}

// pin keeps the certificate of the verified service.
func (f *Folder) pin(ctx context.Context, s *session) error {
	if err := f.endFounding(); err != nil || s.isPinStored {
		return err
	}
	if err := s.recordAttempt(ctx); err != nil {
		return err
	}
	s.isPinStored = true
	return f.replaceFile(serviceCertFile, []byte(s.serviceCert))
}

// readPin returns the id of the pinned service's key, "" if there is none.
func (f *Folder) readPin() (string, error) {
	if f.Profile.Invitation == "" || !f.exists(serviceCertFile) {
		return "", nil // only a file that was verified by this invitation is a pin
	}
	text, err := readFile(f.path(serviceCertFile))
	if err == nil && keyID(text) == "" {
		err = fmt.Errorf("%s has no certificate: remove it", serviceCertFile)
	}
	return keyID(text), err
}

// ServiceFingerprint returns that of the service which the folder has verified, or "".
func (f *Folder) ServiceFingerprint() string {
	id, _ := f.readPin() // joining reports a pin that cannot be read
	return id
}

// path finds the files of the node also after an export has moved them.
func (f *Folder) path(name string) string {
	if strings.HasPrefix(name+"/", NodeDir+"/") && IsExported(f.dir) {
		return filepath.Join(f.dir, ExportDir, name)
	}
	return filepath.Join(f.dir, name)
}

func (f *Folder) exists(name string) bool {
	_, err := os.Lstat(f.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

func readFile(path string) ([]byte, error) {
	return textfile.ReadBounded(path, textfile.MaxTextSize)
}

// replaceFile writes a public file.
func (f *Folder) replaceFile(name string, content []byte) error {
	return f.writeFile(file{name: name, content: content})
}

func (f *Folder) writeFile(w file) error {
	o := atomicfile.Options{Mode: 0o644, DirSyncOptional: true}
	if w.private {
		o.Mode = 0o600
	}
	if err := os.MkdirAll(filepath.Dir(f.path(w.name)), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(f.path(w.name), bytes.NewReader(w.content), o)
}

// createFiles writes the files that are missing, in order. It writes none if one exists with other
// content.
func (f *Folder) createFiles(files []file) error {
	var missing []file
	for _, w := range files {
		if !f.exists(w.name) {
			missing = append(missing, w)
		} else if have, err := readFile(f.path(w.name)); err != nil ||
			!bytes.Equal(have, w.content) {
			return fmt.Errorf("%s exists with other content", w.name)
		}
	}
	for _, w := range missing {
		if err := f.writeFile(w); err != nil {
			return err
		}
	}
	return nil
}
