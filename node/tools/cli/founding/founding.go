// Package founding is `concordat init` and `concordat join`. It reads flags and prints results;
// node/tools/govern/founding does the work.
package founding

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/attest/platform"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/serve/endpoints/native"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/founding"
)

type app struct{ *cmdutil.App }

// InitCommand returns `concordat init`.
func InitCommand(base *cmdutil.App, offered native.Builtins) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "init", Short: "Make a member, or found a service",
		Example: "  concordat init member alice\n" +
			"  concordat init service alice.card bob.card carol.card --threshold 2 --address alice.example.com:8000",
	}, a.memberCmd(), a.serviceCmd(offered))
}

// Complete finishes the founding for a profile that has an invitation, and returns the profile of
// the open service. An export has no voting key, so its follower only waits for the opening.
func Complete(ctx context.Context, base *cmdutil.App, files credential.Reader,
	p *profile.Profile) (*profile.Profile, error) {
	f, err := founding.OpenFolder(filepath.Dir(p.Invitation), base.ProfileStore())
	if err != nil {
		return nil, err
	}
	inv, err := f.ReadInvitation()
	if err != nil {
		return nil, err
	}
	if !f.IsOfRole() {
		actor, err := app{base}.newActor(f, inv, files)
		if err != nil {
			return nil, err
		}
		return f.Profile, withExitCode(f.Complete(ctx, inv, actor))
	}
	observer, err := app{base}.newObserver(inv)
	if err == nil {
		observer.Member, err = client.VaultMember([]byte(f.Card.MemberCert), nil)
	}
	if err != nil {
		return nil, err
	}
	return f.Profile, withExitCode(f.AwaitOpening(ctx, inv, observer))
}

func (a app) newActor(f *founding.Folder, inv *founding.Invitation,
	files credential.Reader) (founding.Actor, error) {
	actor, err := a.newObserver(inv)
	if err == nil {
		actor.Member, err = loadMember(f.Profile, files)
	}
	return actor, err
}

// newObserver returns an actor without its member.
func (a app) newObserver(inv *founding.Invitation) (actor founding.Actor, err error) {
	actor.Say = func(text string) { fmt.Fprintln(a.Err, escape.Line(text)) }
	if actor.Verifier, err = nodeevidence.NewVerifier(inv.Code.Allowed()); err != nil {
		return actor, cmdutil.ExplainUnknownWord(err)
	}
	actor.PastVerifier, err = nodeevidence.NewPastVerifier(inv.Code.Allowed())
	return actor, err
}

func loadMember(p *profile.Profile, files credential.Reader) (*client.Member, error) {
	s := cmdutil.SignerFlags{MemberCert: p.MemberCert, MemberKey: p.MemberKey, Program: p.Signer}
	return s.LoadMemberIfNeeded(&cmdutil.ServiceFlags{Credentials: files})
}

func withExitCode(err error) error {
	switch {
	case errors.Is(err, founding.ErrMismatch), errors.Is(err, founding.ErrRefused),
		errors.Is(err, follow.ErrRefused):
		return cmdutil.Refused(err)
	case errors.As(err, new(*founding.Waiting)):
		return cmdutil.NotReady(fmt.Errorf("still %w: run this command again when that node runs, or add --wait. If it is gone, name another with `concordat join URL`; if all disks are lost, run `concordat recover start BACKUP`", err))
	}
	return cmdutil.WithCopyExitCode(cmdutil.ExplainUnknownWord(err))
}

// addressFlags say where an organisation's node is.
type addressFlags struct{ rpc, peer, bind, balancer string }

func (f *addressFlags) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.rpc, "address", "", "HOST:PORT at which clients and members reach your node")
	c.Flags().StringVar(&f.peer, "peer-address", "",
		"HOST:PORT at which other nodes reach it (default: the same host, and the port plus 1000)")
	c.Flags().StringVar(&f.bind, "bind", "",
		"HOST or HOST:PORT to listen at, as behind NAT (default: all interfaces for a name other than localhost if the two ports differ, else that address)")
	c.Flags().StringVar(&f.balancer, "balancer", "",
		"HOST of a load balancer that passes TLS through, or several with commas; your node's certificate then has it beside its own")
}

var errNoAddress = cmdutil.Usagef("say where others reach your node: --address HOST:PORT")

// forFolder returns the addresses of the folder's node, or else of the flags, or else nil. The
// folder may be nil.
func (f *addressFlags) forFolder(folder *founding.Folder) (at *founding.Addresses, err error) {
	balancers, err := founding.ParseBalancers(f.balancer)
	if err != nil {
		return nil, cmdutil.UsageError(err)
	}
	if f.rpc+f.peer+f.bind != "" {
		at, err = f.parse()
	}
	if err != nil || folder == nil || !folder.HasNode() {
		return at, err
	}
	own, err := folder.NodeAddresses()
	if err == nil && (at != nil && !at.IsSame(*own) || !own.HasNames(balancers)) {
		return nil, cmdutil.Usagef("%s has other addresses: leave yours out; or, if that node has no seat, stop it and remove that file", founding.NodeConfigFile)
	}
	return own, err
}

// withSeat completes the result of forFolder by the organisation's seat. Both may be nil.
func (f *addressFlags) withSeat(at, seat *founding.Addresses) *founding.Addresses {
	balancers, _ := founding.ParseBalancers(f.balancer) // forFolder has refused bad ones
	switch {
	case at != nil:
		return new(at.InheritNames(seat))
	case seat != nil && len(balancers) > 0:
		return new(seat.WithNames(balancers).InheritNames(seat))
	}
	return seat
}

func (f *addressFlags) parse() (*founding.Addresses, error) {
	if f.rpc == "" {
		return nil, errNoAddress
	}
	at, err := founding.NewAddresses(f.rpc, f.peer, f.bind)
	if err != nil {
		return nil, cmdutil.UsageError(err)
	}
	balancers, err := founding.ParseBalancers(f.balancer)
	if err != nil {
		return nil, cmdutil.UsageError(err)
	}
	return new(at.WithNames(balancers)), nil
}

// programDigest returns the host data of a virtual node that this program runs.
func programDigest() (string, error) {
	program, err := platform.LocalDevices().Program()
	if err != nil {
		return "", err
	}
	defer program.Close()
	h := sha256.New()
	_, err = io.Copy(h, program)
	return fmt.Sprintf("%x", h.Sum(nil)), err
}
