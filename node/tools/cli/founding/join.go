package founding

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
)

// joinTimeout is how long join waits for the founder's node without --wait: enough for one that is
// just starting.
const joinTimeout = 15 * time.Second

type joinFlags struct {
	founding.AddressRequest
	fingerprint string
	yes, wait   bool
	// These are for a URL. key names a member's key that is not in a folder of bare keys.
	key         cmdutil.SignerFlags
	allow       []string
	discrepancy string
}

// JoinCommand returns `concordat join`.
func JoinCommand(base *cmdutil.App) *cobra.Command {
	var f joinFlags
	c := &cobra.Command{
		Use:   "join INVITATION|URL",
		Short: "Join a service: check it, become active, and write your node's folder",
		Long: "Shows what the invitation says, and asks you to confirm; a script needs --fingerprint or --yes.\n" +
			"Then it verifies the evidence of the founder's node, and that\n" +
			"the service's ledger has exactly these members, keys, seats and code, this threshold and this constitution. It pins the\n" +
			"service, makes your member active, and writes node/. It may be repeated. Exit code 4 means that the invitation or the\n" +
			"service is refused, and 3 that the founder's node did not answer.\n\n" +
			"Your `concordat follow` then votes for the opening that the invitation describes. If you run no follower, --wait does.\n\n" +
			"After the opening, name the URL of a node, with the fingerprint that `concordat gov admit` printed. It audits the whole\n" +
			"ledger, verifies the nodes' evidence and that the service has the keys of your card, and shows today's members, code\n" +
			"and constitution. Exit code 3 then also means that members have not admitted you yet. In a folder with only your keys it\n" +
			"writes the rest again; name a member's key in a vault with --signer.",
		Example: "  concordat join service.invitation --address bob.example.com:8000\n" +
			"  concordat join service.invitation --wait\n" +
			"  concordat join https://alice.example.com:8000 --fingerprint 3f9a-… --address dora.example.com:8000",
		Args: cmdutil.ExactArgs(1, "the file of the invitation, or the URL of a node"),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, stop := cmdutil.CancelOnSignal(c.Context())
			defer stop()
			join := app{base}.runJoin
			if strings.Contains(args[0], "://") {
				join = app{base}.runJoinURL
			} else if slices.ContainsFunc(f.allow, isNotVirtual) || f.discrepancy != "" {
				return cmdutil.Usagef("--accept-discrepancy is for a URL, and so is --allow with other words than virtual: leave them out")
			} else if f.key != (cmdutil.SignerFlags{}) {
				return cmdutil.Usagef("the folder's profile says how your member signs: leave out --member-cert, --member-key and --signer")
			}
			return cmdutil.WithFoundingExitCode(join(ctx, &f, cmdutil.CredentialReader(c), args[0]))
		},
	}
	cmdutil.AddAddressFlags(c, &f.AddressRequest)
	f.key.AddFlags(c)
	c.Flags().StringVar(&f.fingerprint, "fingerprint", "",
		"the fingerprint of the invitation or service, as a member told it to you; do not ask if it matches")
	c.Flags().BoolVar(&f.yes, "yes", false, "do not ask")
	c.Flags().BoolVar(&f.wait, "wait", false,
		"wait for the founder's node and for all members, vote for the opening, and exit when the service is open; with a URL, wait until you are admitted")
	c.Flags().StringSliceVar(&f.allow, "allow", nil,
		"virtual, to join a service beyond loopback on that platform, which protects nothing; with a URL also other weak evidence that members have not listed, as for concordat follow")
	c.Flags().StringVar(&f.discrepancy, "accept-discrepancy", "",
		"with a URL: go on although the service did what members had not decided, last in this transaction")
	return c
}

func isNotVirtual(word string) bool { return !strings.EqualFold(word, string(platform.Virtual)) }

// checkPlatform refuses a virtual service with a node beyond loopback, unless the member names that
// platform. at is the member's own node, or nil.
func (f *joinFlags) checkPlatform(code *founding.Code, at *founding.Addresses,
	others ...string) error {
	isNamed := slices.ContainsFunc(f.allow, func(word string) bool { return !isNotVirtual(word) })
	isLocal := founding.IsLoopback(others...) && (at == nil || at.IsLoopback())
	if code.Platform != platform.Virtual || isNamed || isLocal {
		return nil
	}
	return cmdutil.Refused(errors.New("nothing was joined, since the service runs on the virtual platform, where each operator can read and change everything: add --allow virtual to accept that"))
}

func (f *joinFlags) readInvitation(file string) (*founding.Invitation, error) {
	text, err := textfile.ReadJSON(file, founding.MaxInvitationBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: name the file that the founder's `concordat init service` wrote", cmdutil.UsageIfMalformed(err))
	}
	inv, err := founding.ParseInvitation(text)
	if err != nil {
		return nil, refusedUnlessMalformed(fmt.Errorf("%s: %w", file, err))
	}
	if f.fingerprint == "" {
		return inv, nil
	}
	told, err := cmdutil.ParseHex("--fingerprint", f.fingerprint, founding.FingerprintDigits)
	if err != nil {
		return nil, err
	}
	if !founding.SameFingerprint(told, inv.Fingerprint()) {
		return nil, cmdutil.Refused(fmt.Errorf("%s has the fingerprint %s, so it is another invitation: ask the founder", file, inv.Fingerprint()))
	}
	return inv, nil
}

// refusedUnlessMalformed adds the exit code to an error about a card or an invitation.
func refusedUnlessMalformed(err error) error {
	if errors.As(err, new(founding.MalformedError)) {
		return cmdutil.UsageError(err)
	}
	return cmdutil.Refused(err)
}

// nodeAddresses returns nil if there is no node's folder to write.
func (f *joinFlags) nodeAddresses(folder *founding.Folder, inv *founding.Invitation,
	accepted bool) (*founding.Addresses, error) {
	founds := inv.Founder == folder.Card.Name && !folder.IsComplete()
	switch {
	case founds && f.RPC != "" && f.RPC != inv.Address:
		return nil, cmdutil.Usagef("you are the founder, and your node is at %s: leave --address out", inv.Address)
	case founds && f.Balancer != "":
		return nil, cmdutil.Usagef("you are the founder: give --balancer to `concordat init service`")
	case founds, accepted && f.AddressRequest == founding.AddressRequest{}:
		return nil, nil
	case f.RPC == inv.Address && inv.Founder != folder.Card.Name:
		return nil, cmdutil.Usagef("--address %s is the founder's node: name where others reach yours", f.RPC)
	}
	return f.Parse()
}

func (a app) runJoin(ctx context.Context, f *joinFlags, files credential.Reader,
	file string) error {
	folder, err := founding.OpenFolder(".", a.ProfileStore())
	if err != nil {
		return err
	}
	folder.KeyReader = files
	inv, err := f.readInvitation(file)
	if err != nil {
		return err
	}
	if err := folder.CheckInvitation(inv); err != nil {
		return cmdutil.Refused(err)
	}
	accepted := folder.HasAccepted(inv)
	at, err := f.nodeAddresses(folder, inv, accepted)
	if err != nil {
		return err
	}
	if err := f.checkPlatform(&inv.Code, at, inv.Address); err != nil && !accepted {
		return err
	}
	if err := a.showAndAsk(ctx, inv, folder.Card.Name,
		!accepted && !f.yes && f.fingerprint == ""); err != nil {
		return err
	}
	actor, err := a.NewActor(folder, inv, files)
	if err != nil {
		return err
	}
	timeout := joinTimeout
	if f.wait {
		timeout = 0
	}
	if err := folder.Join(ctx, inv, at, actor, timeout); err != nil {
		return err
	}
	code := a.adviseCode(ctx, folder, &inv.Code, actor.PastVerifier)
	if f.wait && !folder.IsComplete() {
		if founding.ExportCommand(".") == "" {
			fmt.Fprintf(a.Err, "start your node in another terminal, unless it runs:\n  %s\n",
				nodeCommands(&inv.Code))
		}
		if err := folder.Complete(ctx, inv, actor); err != nil {
			return err
		}
	}
	return a.Print(newResult(inv), func(w io.Writer) { writeJoined(w, folder, code, at) })
}

// showAndAsk writes to standard error, since scripts read standard output. Without a terminal it
// refuses what it would have to ask about.
func (a app) showAndAsk(ctx context.Context, inv *founding.Invitation, own string, ask bool) error {
	writeCharter(a.Err, &inv.Charter, own)
	a.Warn(warnings(&inv.Charter)...)
	switch {
	case !ask:
	case !a.CanPrompt():
		return cmdutil.Usagef("nothing was joined, since there is no terminal to confirm at: add --fingerprint with the one that the founder told you in another way")
	case !a.Confirm(ctx,
		"Has the founder told you this fingerprint in another way, and do you join and vote for this?"):
		return errors.New("nothing was joined")
	}
	return nil
}

func writeJoined(w io.Writer, folder *founding.Folder, code *founding.Code,
	at *founding.Addresses) {
	if id := folder.ServiceFingerprint(); id != "" {
		fmt.Fprintf(w, "service fingerprint %s\n", id)
	}
	if next := founding.ExportCommand("."); next != "" {
		next += "  # and follow what it prints"
		if !folder.IsComplete() {
			next = "concordat join INVITATION --wait  # votes for the opening"
		}
		fmt.Fprintf(w, "%s has joined\n\nnext:\n  %s\n", folder.Card.Name, next)
		return
	}
	if !folder.IsComplete() {
		fmt.Fprintf(w, "the service is the one of the invitation, and %s is an active member\n",
			folder.Card.Name)
		writeNextCommands(w, code, at)
		return
	}
	fmt.Fprintf(w, "%s has joined, and the service has opened\n\nnext, unless they run:\n  %s\n"+
		"and to see how it is doing:\n  concordat status\n", folder.Card.Name, bootCommands(code))
}
