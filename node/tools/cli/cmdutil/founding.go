// founding.go is for the commands that write a member's folder.

package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/rejoin"
)

// CompleteFounding finishes the founding for a profile that has an invitation, and returns the
// profile of the open service. An export has no voting key, so its follower only waits.
func (a *App) CompleteFounding(ctx context.Context, files credential.Reader,
	p *profile.Profile) (*profile.Profile, error) {
	f, err := founding.OpenFolder(filepath.Dir(p.Invitation), a.ProfileStore())
	if err != nil {
		return nil, err
	}
	if f.IsComplete() {
		return f.Profile, nil
	}
	inv, err := f.ReadInvitation()
	if err != nil {
		return nil, err
	}
	if !f.IsOfRole() {
		actor, err := a.NewActor(f, inv, files)
		if err != nil {
			return nil, err
		}
		return f.Profile, WithFoundingExitCode(f.Complete(ctx, inv, actor))
	}
	observer, err := a.newObserver(inv)
	if err == nil {
		observer.Member, err = client.VaultMember([]byte(f.Card.MemberCert), nil)
	}
	if err != nil {
		return nil, err
	}
	return f.Profile, WithFoundingExitCode(f.AwaitOpening(ctx, inv, observer))
}

// NewActor returns the member of a folder, for its part in a founding.
func (a *App) NewActor(f *founding.Folder, inv *founding.Invitation,
	files credential.Reader) (founding.Actor, error) {
	actor, err := a.newObserver(inv)
	if err == nil {
		actor.Member, err = LoadProfileMember(f.Profile, files)
	}
	return actor, err
}

// newObserver returns an actor without its member.
func (a *App) newObserver(inv *founding.Invitation) (actor founding.Actor, err error) {
	actor.Say = a.Say
	if actor.Verifier, err = nodeevidence.NewVerifier(inv.Code.Allowed()); err != nil {
		return actor, ExplainUnknownWord(err)
	}
	actor.PastVerifier, err = nodeevidence.NewPastVerifier(inv.Code.Allowed())
	return actor, err
}

// LoadProfileMember returns the member of a profile. It reads the key only when that is needed.
func LoadProfileMember(p *profile.Profile, files credential.Reader) (*client.Member, error) {
	s := SignerFlags{MemberCert: p.MemberCert, MemberKey: p.MemberKey, Program: p.Signer}
	return s.LoadMemberIfNeeded(&ServiceFlags{Credentials: files})
}

// WithFoundingExitCode adds the exit code to an error of the packages founding and rejoin.
func WithFoundingExitCode(err error) error {
	switch {
	case errors.As(err, new(founding.RequestError)):
		return UsageError(err)
	case errors.Is(err, founding.ErrMismatch), errors.Is(err, founding.ErrRefused),
		errors.Is(err, follow.ErrRefused), errors.As(err, new(*rejoin.DiscrepancyError)):
		return Refused(err)
	case errors.As(err, new(*founding.Waiting)):
		return NotReady(fmt.Errorf("still %w: run this command again when that node runs, or add --wait. If it is gone, name another with `concordat join URL`; if all disks are lost, run `concordat recover start BACKUP`", err))
	}
	return WithCopyExitCode(ExplainUnknownWord(err))
}

// AddAddressFlags declares the flags that say where an organisation's node is.
func AddAddressFlags(c *cobra.Command, f *founding.AddressRequest) {
	c.Flags().StringVar(&f.RPC, "address", "", "HOST:PORT at which clients and members reach your node")
	c.Flags().StringVar(&f.Peer, "peer-address", "",
		"HOST:PORT at which other nodes reach it (default: the same host, and the port plus 1000)")
	c.Flags().StringVar(&f.Bind, "bind", "",
		"HOST or HOST:PORT to listen at, as behind NAT (default: all interfaces for a name other than localhost if the two ports differ, else that address)")
	c.Flags().StringVar(&f.Balancer, "balancer", "",
		"HOST of a load balancer that passes TLS through, or several with commas; your node's certificate then has it beside its own")
}

// FolderUser returns the user of the working folder. key may name a member's key that is elsewhere.
func (a *App) FolderUser(files credential.Reader, key SignerFlags) (u rejoin.User, err error) {
	u = rejoin.User{Profiles: a.ProfileStore(), Files: files, Say: a.Say, Warn: a.Warn}
	u.Key, err = loadNamedKey(key, files)
	return u, err
}

// loadNamedKey returns the member's key that the command line names, nil if it names none.
func loadNamedKey(key SignerFlags, files credential.Reader) (*founding.ExistingKey, error) {
	hasCert := key.MemberCert != ""
	if key.IsManual() && hasCert {
		return nil, Usagef("name --member-cert with --member-key or --signer")
	} else if key.IsManual() {
		return nil, nil
	}
	key.MemberCert = cmp.Or(key.MemberCert, "member_cert.pem")
	m, err := key.LoadMember(&ServiceFlags{Credentials: files})
	if err != nil && !hasCert && errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w: name your member's certificate with --member-cert", err)
	}
	if err != nil {
		return nil, err
	}
	return &founding.ExistingKey{Member: m, File: key.MemberKey, Signer: key.Program}, nil
}
