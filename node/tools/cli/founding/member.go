package founding

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/govern/founding"
)

func (a app) memberCmd() *cobra.Command {
	var signer cmdutil.SignerFlags
	var isHybrid bool
	c := &cobra.Command{
		Use:   "member NAME",
		Short: "Make an organisation's keys, and the card that it sends to the founder",
		Long: "Writes into the working folder the member's key, its recovery key, its operator's key, a profile, and NAME.card.\n" +
			"The card has the name and the three public keys, signed by the member. Only the card leaves the folder.\n" +
			"Keys are never overwritten. For a member's key that exists, name --member-cert with --member-key or --signer.\n\n" +
			"The recovery key is hybrid, so the ledger stays secret also if RSA and elliptic curves are broken. CCF can verify such\n" +
			"a ledger, but not recover it. For that, or for a vault that knows only RSA, give --post-quantum=false.",
		Example: "  concordat init member alice\n  concordat init member alice --member-cert alice_cert.pem --signer ./sign-in-vault",
		Args:    cmdutil.ExactArgs(1, "the member's name"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runMember(c, args[0], &signer, isHybrid)
		},
	}
	c.Flags().StringVar(&signer.MemberCert, "member-cert", "", "existing certificate of the member")
	c.Flags().StringVar(&signer.MemberKey, "member-key", "", "its private key")
	c.Flags().StringVar(&signer.Program, "signer", "",
		"instead of --member-key: program that signs with a key in a vault, as for `concordat gov`")
	c.Flags().BoolVar(&isHybrid, "post-quantum", true,
		"make a hybrid recovery key (ML-KEM-768 and X25519) in place of an RSA key")
	return c
}

func (a app) runMember(c *cobra.Command, name string, signer *cmdutil.SignerFlags,
	isHybrid bool) error {
	if err := founding.ValidateName(name); err != nil {
		return cmdutil.UsageError(err)
	}
	if (signer.MemberCert == "") != signer.IsManual() {
		return cmdutil.Usagef("name --member-cert with --member-key or --signer, or none of them")
	}
	var existing *founding.ExistingKey
	if !signer.IsManual() {
		m, err := signer.LoadMember(&cmdutil.ServiceFlags{Credentials: cmdutil.CredentialReader(c)})
		if err != nil {
			return err
		}
		existing = &founding.ExistingKey{Member: m, File: signer.MemberKey, Signer: signer.Program}
	}
	initMember := founding.InitMember
	if isHybrid {
		initMember = founding.InitHybridMember
	}
	f, err := initMember(c.Context(), ".", name, existing)
	if err != nil {
		return err
	}
	card := founding.CardFile(name)
	result := map[string]string{
		"card": card, "fingerprint": f.Card.Fingerprint(), "member_id": f.Card.MemberID(),
	}
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "wrote the keys of %s, which stay here: keep a copy of this folder in a safe place\n", name)
		fmt.Fprintf(w, "wrote %s, which is public; its fingerprint is %s\n", card, f.Card.Fingerprint())
		if a.ProfileStore().CheckFolder(".", f.Profile) != nil {
			fmt.Fprintf(w, "\nfirst let commands use the key outside this folder:\n  concordat login %s\n", name)
		}
		fmt.Fprintf(w, "\nnext, if you found the service, with the cards of all members:\n"+
			"  concordat init service CARD... --threshold N --address HOST:PORT\n"+
			"otherwise send %s to the founder, and with the invitation that you get back:\n"+
			"  concordat join INVITATION --address HOST:PORT\n"+
			"or, for a service that is open, send it to a member, whose `concordat gov admit` prints your line\n", card)
	})
}
