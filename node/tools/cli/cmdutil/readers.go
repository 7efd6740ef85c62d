package cmdutil

// readers.go finds the keys that a command presents to a service that is closed to strangers.

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/govern/founding"
)

const readerFlag = "reader-key"

// AddReaderFlag declares --reader-key, unless the command has it.
func AddReaderFlag(c *cobra.Command) {
	if c.Flags().Lookup(readerFlag) != nil {
		return
	}
	c.Flags().String(readerFlag, "",
		"private key to present to a closed service, or with a backup's report; the default is CONCORDAT_READER_KEY, or the key of your follower, operator or member")
}

// readerKeys reads no file until a service asks for a key.
type readerKeys struct {
	commandLine
	profile func() *profile.Profile
	// These two may ask a person, so each is read once.
	named, member func() *tls.Certificate

	mu    sync.Mutex
	byKey map[string]*tls.Certificate // by the content of the key's file
}

// WithReaderKeys returns the context of a command that presents its keys. findProfile
// may return nil.
func (a *App) WithReaderKeys(c *cobra.Command,
	findProfile func() *profile.Profile) context.Context {
	ctx, r := c.Context(), a.newReaderKeys(c, findProfile)
	r.named = sync.OnceValue(r.loadNamed)
	r.member = sync.OnceValue(func() *tls.Certificate { return r.loadMember(ctx) })
	return client.WithReaders(ctx, r.each)
}

// WithUnlockedKeys is WithReaderKeys for requests that are not worth a question to a person.
func (a *App) WithUnlockedKeys(ctx context.Context, c *cobra.Command) context.Context {
	r := a.newReaderKeys(c, func() *profile.Profile { return ActiveProfile(c) })
	r.member = func() *tls.Certificate { return nil }
	r.named = func() *tls.Certificate {
		identity, _ := r.load(credential.Reader{}, r.namedFile()) // nil if it is locked
		return identity
	}
	return client.WithReaders(ctx, r.each)
}

// WithoutVotingKey is WithReaderKeys for a process that a node must not be able to make read the
// voting key, by refusing all others.
func (a *App) WithoutVotingKey(c *cobra.Command) context.Context {
	r := a.newReaderKeys(c, func() *profile.Profile { return ActiveProfile(c) })
	r.named, r.member = sync.OnceValue(r.loadNamed), func() *tls.Certificate { return nil }
	return client.WithReaders(c.Context(), r.each)
}

func (a *App) newReaderKeys(c *cobra.Command, findProfile func() *profile.Profile) *readerKeys {
	r := &readerKeys{commandLine: commandLine{a, c}, byKey: map[string]*tls.Certificate{}}
	r.profile = func() *profile.Profile { return cmp.Or(findProfile(), &profile.Profile{}) }
	return r
}

func (r *readerKeys) namedFile() string {
	return cmp.Or(r.value(readerFlag), r.app.Env("CONCORDAT_READER_KEY"))
}

// each yields the key that the user names, or else the organisation's: the voting key last.
func (r *readerKeys) each(yield func(*tls.Certificate) bool) {
	last := r.named
	if r.namedFile() == "" {
		last = r.member
		for _, name := range r.listUnlockedFiles() {
			if identity, err := r.load(credential.Reader{}, name); err == nil && !yield(identity) {
				return
			}
		}
	}
	if identity := last(); identity != nil {
		yield(identity)
	}
}

// listUnlockedFiles returns where the keys of the follower, the operator and a sandbox may be.
func (r *readerKeys) listUnlockedFiles() (names []string) {
	p := r.profile()
	if name := r.value("follower-key"); name != "" {
		names = followerkeys.File(name).Names()
	}
	for _, dir := range []string{r.app.Env("CONCORDAT_MEMORY"), p.Memory} {
		if dir != "" {
			names = append(names, followerkeys.FileOf(dir).Names()...)
		}
	}
	if sandbox := r.findSandbox(); sandbox != "" {
		names = append(names, filepath.Join(sandbox, "member0_privk.pem"))
	}
	if p.MemberCert == "" {
		return names
	}
	// The first file may have a passphrase, which a node's copy never has.
	exportedNode := filepath.Join(founding.ExportDir, founding.NodeDir)
	for _, dir := range []string{".", founding.NodeDir, exportedNode} {
		names = append(names, filepath.Join(filepath.Dir(p.MemberCert), dir, "operator_privk.pem"))
	}
	return names
}

// findSandbox returns the folder with the keys of the sandbox that the command is about, or "".
func (r *readerKeys) findSandbox() string {
	const common = "sandbox_common"
	if workspace := r.value("workspace"); workspace != "" {
		return filepath.Join(workspace, common)
	}
	if cert, err := filepath.Abs(r.value("service-cert")); err == nil &&
		filepath.Base(filepath.Dir(cert)) == common {
		return filepath.Dir(cert)
	}
	return ""
}

func (r *readerKeys) loadNamed() *tls.Certificate {
	identity, err := r.load(CredentialReader(r.cmd), r.namedFile())
	if err != nil {
		r.app.Warn(fmt.Sprintf("the key for the closed service cannot be read: %v", err))
	}
	return identity
}

// loadMember returns nil if this machine lacks the voting key. The service then says what it needs.
func (r *readerKeys) loadMember(ctx context.Context) *tls.Certificate {
	files, p := CredentialReader(r.cmd), r.profile()
	s := SignerFlags{r.value("member-cert"), r.value("member-key"), r.value("signer")}
	if s.IsManual() {
		s = SignerFlags{p.MemberCert, p.MemberKey, p.Signer}
	}
	if s.Program == "" {
		identity, _ := r.load(files, s.MemberKey)
		return identity
	}
	cert, errCert := files.ReadCert(s.MemberCert)
	sign, errProgram := NewProgramSigner(s.Program)
	if errCert != nil || errProgram != nil {
		return nil
	}
	identity, _ := client.VaultIdentity(ctx, cert, stopAfterFailure(sign))
	return identity
}

// stopAfterFailure keeps a follower's retries from a signer that may count wrong PINs.
func stopAfterFailure(sign client.Signer) client.Signer {
	var mu sync.Mutex
	var failure error
	return func(ctx context.Context, s *client.ToSign) (signature []byte, _ error) {
		mu.Lock()
		defer mu.Unlock()
		if failure == nil {
			signature, failure = sign(ctx, s)
		}
		return signature, failure
	}
}

func (r *readerKeys) load(files credential.Reader, name string) (*tls.Certificate, error) {
	key, err := files.ReadKey(name)
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey[string(key)] == nil {
		r.byKey[string(key)], err = newReaderIdentity(name, key)
	}
	return r.byKey[string(key)], err
}

// newReaderIdentity takes NAME_cert.pem from beside NAME_privk.pem, since a service knows an
// operator by its certificate. For all others the key counts, and any certificate will do.
func newReaderIdentity(name string, key []byte) (*tls.Certificate, error) {
	beside := strings.TrimSuffix(name, "_privk.pem") + "_cert.pem"
	if cert, err := (credential.Reader{}).ReadCert(beside); err == nil {
		if identity, err := client.Identity(cert, key); err == nil {
			return identity, nil
		}
	}
	private, err := keys.ParsePrivateKeyPEM(key)
	if err != nil {
		return nil, err
	}
	blank := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, blank, blank, private.Public(), private.ECDSA())
	if err != nil {
		return nil, err
	}
	return client.Identity(keys.CertPEM(der), key)
}
