// rotate.go has the two commands by which an organisation changes its keys, and keeps its node.

package gov

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/govern/roster"
)

const newKeysUsage = "the folder with the new keys; to keep the member's in a vault, run `concordat init member` there first"

func (a app) rotateCmd() *cobra.Command {
	e := &eventCommand{app: a}
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Propose new keys for your own organisation, which keeps its node",
		Long: "Makes a new member key, recovery key and operator key, unless their folder has them, and proposes them with your present\n" +
			"key. By that you attest that nobody else has your present keys; for lost or stolen ones, see `concordat gov admit`.\n" +
			"Tell the others the fingerprint. Your present keys end with the deciding vote, so run `concordat gov switch-keys --wait`.",
		Example: "  concordat gov rotate --vote",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
	}
	c.Flags().StringVar(&e.newKeys, "new-keys", founding.NextKeysDir, newKeysUsage)
	c.Flags().BoolVar(&e.isHybrid, "post-quantum", true,
		"make a hybrid recovery key; with false the new key is of the same kind as the present one")
	return e.complete(c, e.rotate)
}

func (e *eventCommand) rotate(ctx context.Context, service *client.Client, _ []string) error {
	own, err := founding.OpenFolder(".", e.ProfileStore())
	if err != nil {
		return err
	}
	next, err := e.openOrMakeKeys(ctx, own)
	if err != nil {
		return err
	}
	if (e.isHybrid || own.Card.IsHybrid()) && !next.Card.IsHybrid() {
		return cmdutil.Usagef("the recovery key in %s is not hybrid: move that folder away, or give --post-quantum=false to keep an RSA key", e.newKeys)
	}
	text, err := consortium.Rotate(ctx, service, own.Card.MemberID(), next.Card)
	if err != nil {
		return err
	}
	fmt.Fprintf(e.Err, "The new card of %s, in %s, has the fingerprint %s.\n", next.Card.Name,
		e.newKeys, next.Card.Fingerprint())
	if err := e.submit(ctx, text); err != nil || e.flags.dryRun {
		return err
	}
	line := "concordat gov switch-keys --wait"
	if e.newKeys != founding.NextKeysDir {
		line += " --new-keys " + e.newKeys
	}
	fmt.Fprintf(e.Err, "Copy that folder to a safe place. Your present keys end with the deciding vote, so next run:\n  %s\n", line)
	return nil
}

// openOrMakeKeys makes no file for a member's key that is in a vault today.
func (e *eventCommand) openOrMakeKeys(ctx context.Context,
	own *founding.Folder) (*founding.Folder, error) {
	_, err := os.Stat(filepath.Join(e.newKeys, profile.FolderFile))
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return founding.OpenFolder(e.newKeys, e.ProfileStore())
	case own.Profile.Signer != "":
		return nil, cmdutil.Usagef("your member's key is in a vault: make the next one there, and first run `concordat init member %s --member-cert FILE --signer PROGRAM` in the folder %s",
			own.Card.Name, e.newKeys)
	case e.isHybrid || own.Card.IsHybrid():
		return founding.InitHybridMember(ctx, e.newKeys, own.Card.Name, nil)
	}
	return founding.InitMember(ctx, e.newKeys, own.Card.Name, nil)
}

// switchCommand ends a rotation in the organisation's folder.
type switchCommand struct {
	app
	service   cmdutil.ServiceFlags
	wait      cmdutil.WaitFlags
	newKeys   string
	unchecked bool
}

func (a app) switchKeysCmd() *cobra.Command {
	s := &switchCommand{app: a}
	c := &cobra.Command{
		Use:   "switch-keys",
		Short: "Put the keys of an accepted `gov rotate` into your folder",
		Long: "Checks that the service has the new keys, acknowledges its state with them, and moves them into this folder and into node/.\n" +
			"The old ones go to a folder keys-before-ID. Repeat it if it was interrupted. Exit code 3 means that members have not accepted the keys yet.",
		Example: "  concordat gov switch-keys --wait",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE:    func(c *cobra.Command, _ []string) error { return s.run(c) },
	}
	s.service.AddFlags(c, a.Env)
	s.wait.AddFlags(c, "members have accepted the new keys")
	c.Flags().StringVar(&s.newKeys, "new-keys", founding.NextKeysDir, "the folder with the new keys")
	c.Flags().BoolVar(&s.unchecked, "unchecked", false,
		"do not ask the service: for one that stopped after the deciding vote, and waits for your node")
	return c
}

func (s *switchCommand) run(c *cobra.Command) error {
	own, err := founding.OpenFolder(".", s.ProfileStore())
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(s.newKeys, profile.FolderFile)); err != nil {
		return cmdutil.Usagef("%s has no new keys: `concordat gov rotate` makes them", s.newKeys)
	}
	next, err := founding.OpenFolder(s.newKeys, s.ProfileStore())
	if err != nil {
		return err
	}
	next.KeyReader = s.service.Credentials
	if own.HasNode() {
		if err := next.UnlockOperatorKey(); err != nil {
			return err
		}
	}
	if !s.unchecked { // the old keys end with the vote
		ctx := s.WithReaderKeys(c, func() *profile.Profile { return next.Profile })
		if err := s.acknowledge(ctx, own, next); err != nil {
			return err
		}
	}
	if err := own.SwitchKeys(next); err != nil {
		return err
	}
	old := founding.OldKeysDir(own.Card.Identity)
	result := map[string]string{"member_id": own.Card.MemberID(), "old_keys": old}
	return s.Print(result, func(w io.Writer) {
		restart := "restart `concordat up`"
		if export := founding.ExportCommand("."); export != "" {
			restart = "run `" + export + "` and the lines that it prints"
		}
		fmt.Fprintf(w, "%s has its new keys, and is member %s\n\nnext:\n"+
			"  %s, so that node and follower read them\n"+
			"  take a new backup: only the old keys open earlier ones\n"+
			"  then destroy %s/, and every other copy of the old keys\n",
			own.Card.Name, own.Card.MemberID(), restart, old)
		if s.unchecked {
			fmt.Fprintln(w, "  once the service is open: concordat gov activate, and concordat gov follower-key")
		}
	})
}

// acknowledge signs the service's state with the new key, once the service has the whole card. With
// that signature the new keys alone can later tell this ledger from another.
func (s *switchCommand) acknowledge(ctx context.Context, own, next *founding.Folder) error {
	p := next.Profile
	signer := cmdutil.SignerFlags{
		MemberCert: p.MemberCert, MemberKey: p.MemberKey, Program: p.Signer,
	}
	member, err := signer.LoadMember(&s.service)
	if err != nil {
		return err
	}
	service, err := s.service.Connect()
	if err != nil {
		return err
	}
	defer service.Close()
	return s.wait.Poll(ctx, func(ctx context.Context) error {
		members, err := service.Members(ctx)
		if err != nil && !client.IsRefusedAsStranger(err) {
			return err
		}
		present := founding.Present{Organisations: roster.FromLists(members, nil)}
		if err := present.CheckCard(next.Card.Identity); errors.As(err, new(*founding.Waiting)) {
			return cmdutil.NotReady(errors.New("members have not accepted the new keys yet: `concordat gov show` lists the open proposals"))
		} else if err != nil {
			return cmdutil.Refused(err)
		}
		id, err := service.Activate(ctx, member)
		if err != nil {
			return err
		}
		if err := service.WaitCommitted(ctx, id); err != nil {
			return err
		}
		// The follower's key has ended with the old member.
		return own.NameFollowerKey(ctx, service, member,
			func(text string) { fmt.Fprintln(s.Err, escape.Line(text)) })
	})
}
