package gov

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"concordat/governance/followerkey"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/shared/outguard"
)

type followerKeyFlags struct {
	memberFlags
	file   string
	remove bool
	// isFileNamed is false if file is the default, beside the folder of the profile's follower.
	isFileNamed bool
}

func (a app) followerKeyCmd() *cobra.Command {
	var f followerKeyFlags
	c := &cobra.Command{
		Use:   "follower-key [CERT]",
		Short: "Name, replace or end the key of your follower",
		Long: "Makes a key for your follower, and names it on the ledger in place of any other. A follower that runs changes to it\n" +
			"by itself. The key checks in and approves recoveries. It cannot propose, vote or submit a share, so your voting key\n" +
			"can stay offline. Once members have voted set_follower_keys, this takes your voting key and no further vote.\n\n" +
			"With CERT it names a key that was made on the follower's machine, as by `concordat keygen follower`.",
		Example: "  concordat gov follower-key\n  concordat gov follower-key follower_cert.pem\n  concordat gov follower-key --remove",
		Args:    cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			f.isFileNamed = f.file != ""
			if p := cmdutil.ActiveProfile(c); f.file == "" && p != nil && p.Memory != "" &&
				p.MemberCert == f.signer.MemberCert {
				f.file = string(followerkeys.FileOf(p.Memory))
				if err := a.GuardOutputs(outguard.Output{
					Path: f.file, Source: "--follower-key", Earlier: AnyPrivateKey,
				}); err != nil {
					return err
				}
			}
			if err := f.validate(args); err != nil {
				return err
			}
			if f.finish != "" {
				return a.finishFollowerKey(c.Context(), &f)
			}
			return a.runFollowerKey(c.Context(), &f, args)
		},
	}
	f.addFlags(c, a.Env)
	c.Flags().StringVar(&f.file, "follower-key", "",
		"file for the new private key (default: DIR_privk.pem, beside the folder of the profile's follower)")
	c.Flags().BoolVar(&f.remove, "remove", false, "end the key, and name no other")
	return c
}

func (f *followerKeyFlags) validate(args []string) error {
	switch {
	case len(args) > 1, len(args) == 1 && (f.remove || f.finish != ""):
		return cmdutil.Usagef("want at most one certificate, and none with --remove or --finish")
	case len(args) == 0 && !f.remove && f.finish == "" && f.file == "":
		return cmdutil.Usagef("say where the new key goes: --follower-key FILE")
	}
	return nil
}

func (a app) runFollowerKey(ctx context.Context, f *followerKeyFlags, args []string) error {
	service, m, err := f.connectToSignOrPrepare()
	if err != nil {
		return err
	}
	status, err := service.FollowerKey(ctx, m.ID)
	if err != nil {
		return fmt.Errorf("asking for your follower's key: %w", err)
	}
	if !f.remove {
		if err := f.checkKeyFile(status.Cert, len(args) == 0); err != nil {
			return err
		}
	}
	cert, err := f.nextCert(status, args)
	if err != nil {
		return err
	}
	if f.prepare != "" {
		return a.prepareRequest(&f.memberFlags, client.FollowerKeySigning(m.ID, status.Next(cert)))
	}
	id, err := service.SetFollowerKey(ctx, m, status.Next(cert))
	if err != nil {
		return err
	}
	return a.reportFollowerKey(ctx, f, service, cert, id)
}

// connectToSignOrPrepare returns a member who cannot sign if the request is only prepared.
func (f *memberFlags) connectToSignOrPrepare() (*client.Client, *client.Member, error) {
	if f.prepare == "" {
		return f.connectAsMember()
	}
	cert, err := f.readMemberCert()
	if err != nil {
		return nil, nil, err
	}
	m, err := client.VaultMember(cert, nil)
	if err != nil {
		return nil, nil, err
	}
	service, err := f.Connect()
	return service, m, err
}

// nextCert returns the certificate to name, "" to end the key.
func (f *followerKeyFlags) nextCert(now *witness.FollowerKeyStatus, args []string) (string, error) {
	switch {
	case f.remove:
		return "", nil
	case !now.Allowed:
		return "", cmdutil.Refused(fmt.Errorf("%w: propose it with `concordat gov new set_follower_keys --vote`", followerkey.ErrNoRule))
	case len(args) == 0:
		return followerkeys.File(f.file).Generate(now.Cert)
	}
	text, err := f.Credentials.ReadCert(args[0])
	if err != nil {
		return "", fmt.Errorf("the follower's certificate: %w", err)
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return "", fmt.Errorf("%s: %w", args[0], err)
	}
	return string(keys.CertPEM(cert.Raw)), nil
}

// AnyPrivateKey matches what --follower-key may name, as far as a look at the file can tell. Only
// the ledger tells a follower's key from other keys, so the command checks again.
const AnyPrivateKey = `PRIVATE KEY-----`

// checkKeyFile refuses to let a pending key take the place of a key with another purpose.
func (f *followerKeyFlags) checkKeyFile(inForce string, makesKey bool) error {
	file := followerkeys.File(f.file)
	if _, err := os.Stat(file.Names()[0]); f.file == "" || !makesKey && err != nil {
		return nil
	}
	name := file.FindForeign(inForce,
		func(dir string) bool { return !f.isFileNamed || memdir.IsFollowerDir(dir) })
	if name == "" {
		return nil
	}
	return cmdutil.UsageError(&outguard.Refusal{
		Output: outguard.Output{Path: name, Source: "--follower-key"},
		Reason: "holds a private key or other data, and not your follower's key",
	})
}

func (a app) finishFollowerKey(ctx context.Context, f *followerKeyFlags) error {
	p, signature, err := a.readPrepared(&f.memberFlags, cose.TypeFollowerKey)
	if err != nil {
		return err
	}
	named, err := witness.ParseFollowerKey(p.Payload)
	if err != nil {
		return fmt.Errorf("%s is not what --prepare wrote: %w", f.finish, err)
	}
	service, err := f.Connect()
	if err != nil {
		return err
	}
	answer, err := service.Finish(ctx, p, signature)
	if err != nil {
		return err
	}
	return a.reportFollowerKey(ctx, f, service, named.Cert, answer.TxID())
}

// reportFollowerKey waits for the commit. Until then the key before stays in its file.
func (a app) reportFollowerKey(ctx context.Context, f *followerKeyFlags, service *client.Client,
	cert string, id ledger.TxID) error {
	committed, err := a.waitCommitted(ctx, &f.memberFlags, service, id)
	if committed && f.file != "" {
		err = followerkeys.File(f.file).Settle(cert)
	}
	keyID, _ := client.MemberIDOf([]byte(cert)) // "" if the key has ended
	out := map[string]any{
		"follower_id": keyID, "transaction_id": id.String(), "committed": committed,
	}
	return errors.Join(err, a.Print(out, func(w io.Writer) {
		if cert == "" {
			fmt.Fprintf(w, "your follower has no key of its own any more%s\n", formatTxStatus(id, committed))
			return
		}
		fmt.Fprintf(w, "your follower's key is %s%s\n", cmdutil.ShortID(keyID), formatTxStatus(id, committed))
		if export := founding.ExportCommand("."); export != "" {
			fmt.Fprintf(w, "your follower and your backup job need it: run `%s`, and the lines that it prints\n", export)
		}
		fmt.Fprintln(w, "once `concordat follow status` says that it signs with its own key, your voting key can leave its machine")
	}))
}
