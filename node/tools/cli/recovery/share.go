package recovery

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/approve"
)

type shareFlags struct {
	cmdutil.ServiceFlags
	signer                  cmdutil.SignerFlags
	recoveryKey, share      string
	dryRun, wait, checkOnly bool
	commit                  cmdutil.CommitFlags
	pin                     string
	policy                  cmdutil.EvidenceFlags
	memory                  cmdutil.MemoryFlags
}

func (a app) submitShareCmd() *cobra.Command {
	var f shareFlags
	c := &cobra.Command{
		Use:   "submit-share",
		Short: "Submit a member's recovery share",
		Long: "Reads the member's share from the service, opens it with the member's recovery key, and submits it, signed by the\n" +
			"member. It says how many more shares are needed.\n\n" +
			"The share is sent only to the service whose certificate is in --service-cert: make sure that members voted to open\n" +
			"that one. The operator of the recovering node can read the share, unless the node is in an enclave. --pin names the\n" +
			"file that `concordat attest verify --pin` wrote before the disaster. The share is then sent only if every node with\n" +
			"the secrets of the recovery, removed nodes too, proves that it runs that code. Nodes that members trust later get the\n" +
			"secrets too.\n\n" +
			"A service that does not prove that it continues the ledger as your follower verified it gets no share. The refusal\n" +
			"names the missing transactions; --accept-loss gives them up. Nor does one get a share while the earlier service has a\n" +
			"primary; --accept-fork overrides that.\n\n" +
			"If the recovery key cannot leave its vault, open the share there (RSA-OAEP with SHA-256, or HPKE for a hybrid key),\n" +
			"and name the result with --share. If the signing key cannot, name a program with --signer: it sees only a digest.\n\n" +
			"--dry-run opens the share and submits nothing. It works at any time, and shows whether this is the right recovery key.\n" +
			"Exit code 3: the service takes no shares now. Exit code 4: the share does not fit, or the service failed a check.",
		Example: "  concordat recover submit-share --member-cert alice_cert.pem --member-key alice_privk.pem --recovery-key alice_enc_privk.pem\n" +
			"  concordat recover submit-share --dry-run --member-cert alice_cert.pem --recovery-key alice_enc_privk.pem",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return withExitCode(a.submitShare(c.Context(), &f))
		},
	}
	f.addFlags(c, a.Env)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false, "open the share and submit nothing")
	c.Flags().BoolVar(&f.wait, "wait", true, "wait until the service committed the transaction")
	f.commit.AddFlags(c)
	return c
}

// addFlags declares the flags of the commands that hand in a share.
func (f *shareFlags) addFlags(c *cobra.Command, env func(string) string) {
	f.ServiceFlags.AddFlags(c, env)
	f.signer.AddFlags(c)
	c.Flags().StringVar(&f.recoveryKey, "recovery-key", "",
		"private encryption key of that member, which opens the share")
	c.Flags().StringVar(&f.share, "share", "",
		"file with the share in base64, opened elsewhere, or -; instead of --recovery-key")
	c.Flags().StringVar(&f.pin, "pin", "",
		"file that says which code all nodes must run; the certificate in it does not count, since a recovered service has a new one")
	f.policy.AddFlags(c)
	f.memory.AddFlags(c, env)
}

func (a app) checkShareCmd() *cobra.Command {
	f := shareFlags{dryRun: true, checkOnly: true}
	c := &cobra.Command{
		Use:   "check-share",
		Short: "Check the recovery share that the service dealt to a member",
		Long: "Opens the member's share with the member's recovery key, and checks it against the commitments on the ledger. These\n" +
			"are the same for all members, so any shares that pass lead to one key. Nothing is submitted. Only verifiable shares\n" +
			"can be checked, which a service deals when members set verifiable_shares. Exit code 3: the service deals CCF's shares.\n" +
			"Exit code 4: the share is wrong.",
		Example: "  concordat recover check-share --member-cert alice_cert.pem --recovery-key alice_enc_privk.pem",
		Args:    cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return withExitCode(a.submitShare(c.Context(), &f))
		},
	}
	f.ServiceFlags.AddFlags(c, a.Env)
	c.Flags().StringVar(&f.signer.MemberCert, "member-cert", "",
		"certificate of the member whose share it is")
	c.Flags().StringVar(&f.recoveryKey, "recovery-key", "",
		"private encryption key of that member, which opens the share")
	c.Flags().StringVar(&f.share, "share", "",
		"file with the share in base64, opened elsewhere, or -; instead of --recovery-key")
	return c
}

// validate checks only the flags.
func (f *shareFlags) validate() error {
	switch {
	case f.signer.MemberCert == "":
		return cmdutil.Usagef("--member-cert is missing: name the certificate of the member whose share it is")
	case f.signer.IsManual() && !f.dryRun:
		return cmdutil.Usagef("--member-key or --signer is needed to sign; --dry-run does without")
	case (f.recoveryKey == "") == (f.share == ""):
		return cmdutil.Usagef("one of --recovery-key and --share is needed: the key that opens the share, or the opened share")
	}
	return f.commit.Validate()
}

// shareReport is the output of submit-share.
type shareReport struct {
	MemberID  string `json:"member_id"`
	Kind      string `json:"kind"`
	Status    string `json:"service_status"`
	DryRun    bool   `json:"dry_run"`
	Checked   bool   `json:"checked"`
	Threshold int    `json:"recovery_threshold"`
	Submitted int    `json:"submitted"`
	Missing   int    `json:"missing"`
	Message   string `json:"message,omitempty"`
	TxID      string `json:"transaction_id,omitempty"`
	Committed bool   `json:"committed"`
}

func (a app) submitShare(ctx context.Context, f *shareFlags) error {
	if err := f.validate(); err != nil {
		return err
	}
	m, id, err := f.loadMember()
	if err != nil {
		return err
	}
	if f.pin != "" {
		if f.VerifyEvidence, err = f.policy.LoadPinVerifier(f.pin); err != nil {
			return err
		}
	}
	service, err := f.Connect()
	if err != nil {
		return err
	}
	info, err := service.ServiceInfo(ctx)
	if errors.Is(err, client.ErrEvidence) {
		return cmdutil.Refused(err)
	}
	if err != nil {
		return err
	}
	out := &shareReport{
		MemberID: id, Status: info.Status, DryRun: f.dryRun,
		Threshold: info.Configuration.RecoveryThreshold,
	}
	if err := approve.CheckAcceptsShares(info.Status); err != nil && !f.dryRun {
		return err
	}
	if err := a.checkOpening(ctx, f, service, info, id, m); err != nil {
		return err
	}
	encrypted, err := approve.FetchShare(ctx, service, id)
	if err != nil {
		return err
	}
	plain, err := a.decryptShare(f, encrypted.Share, id)
	if err != nil {
		return err
	}
	if out.Checked, err = approve.VerifyShare(plain, encrypted.Commitments, id); err != nil {
		return err
	}
	if f.checkOnly && !out.Checked {
		return cmdutil.NotReady(errors.New("the recovery key opens the share, but the service deals shares of CCF's format, which cannot be checked: members turn verifiable ones on with set_service_configuration and verifiable_shares, unless the service has the post-quantum rule"))
	}
	out.Kind = approve.DescribeShare(plain)
	if f.dryRun {
		return a.Print(out, out.writeText)
	}
	return a.sendShare(ctx, f, service, m, encrypted, plain, out)
}

// checkOpening decides whether the service may get help, before the share is decrypted.
func (a app) checkOpening(ctx context.Context, f *shareFlags, service *client.Client,
	info *client.ServiceInfo, id string, m *client.Member) error {
	g, err := f.memory.NewGuard(a.App, service, id)
	if err != nil || f.checkOnly {
		return err
	}
	g.Member, g.DryRun = m, f.dryRun
	_, err = g.Check(ctx, info)
	return err
}

// loadMember returns the member whose share it is. If nothing is signed, only the certificate is
// needed, and m is nil.
func (f *shareFlags) loadMember() (m *client.Member, id string, err error) {
	if !f.signer.IsManual() {
		if m, err = f.signer.LoadMember(&f.ServiceFlags); err != nil {
			return nil, "", err
		}
		return m, m.ID, nil
	}
	cert, err := f.Credentials.ReadCert(f.signer.MemberCert)
	if err != nil {
		return nil, "", fmt.Errorf("member certificate: %w", err)
	}
	id, err = client.MemberIDOf(cert)
	return nil, id, err
}

// decryptShare returns the member's decrypted share. It is never printed.
func (a app) decryptShare(f *shareFlags, sealed []byte, id string) ([]byte, error) {
	if f.share != "" {
		return a.readShare(f.share)
	}
	text, err := f.Credentials.ReadKey(f.recoveryKey)
	if err != nil {
		return nil, fmt.Errorf("the recovery key: %w", err)
	}
	return approve.OpenShare(f.recoveryKey, text, sealed, id)
}

// readShare reads a share that was decrypted elsewhere.
func (a app) readShare(path string) ([]byte, error) {
	text, err := a.ReadText(path)
	if err != nil {
		return nil, fmt.Errorf("--share: %w", err)
	}
	// Azure answers in base64url; the errors show nothing of a secret
	encoded := strings.NewReplacer("-", "+", "_", "/", "=", "").Replace(string(text))
	plain, err := base64.RawStdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil {
		return nil, cmdutil.Usagef("--share: want base64 of the opened share")
	}
	return plain, approve.ValidateShareSize(plain)
}

func (a app) sendShare(ctx context.Context, f *shareFlags, service *client.Client, m *client.Member,
	dealt *client.EncryptedShare, plain []byte, out *shareReport) error {
	if f.VerifyEvidence == nil {
		fmt.Fprintln(a.Err,
			"warning: this node can read your share, and its code was not checked; --pin FILE does that, with the file that `concordat attest verify URL --pin FILE` wrote before the disaster")
	} else if err := approve.VerifySecretHolders(ctx, service, f.VerifyEvidence); err != nil {
		return err
	}
	s, err := approve.Submit(ctx, service, m, dealt, plain)
	if err != nil {
		return err
	}
	out.Submitted, out.Threshold, out.Missing, out.Message = s.Submitted, s.Threshold,
		s.Missing(), s.Message
	out.TxID = cmdutil.FormatTxID(s.TxID)
	var waitErr error
	if f.wait && !s.TxID.IsZero() {
		waitErr = a.waitCommitted(ctx, f, service, s)
		out.Committed = waitErr == nil
	}
	return errors.Join(a.Print(out, out.writeText), waitErr)
}

func (a app) waitCommitted(ctx context.Context, f *shareFlags, service *client.Client,
	s *client.Submission) error {
	err := f.commit.Wait(ctx, a.Err, service, s.TxID)
	if err == nil || errors.Is(err, client.ErrInvalid) {
		return err
	}
	return cmdutil.NotReady(fmt.Errorf("the share was taken as transaction %s, which may not be committed yet: %w; submitting it again does no harm", s.TxID, err))
}

func (r *shareReport) writeText(w io.Writer) {
	who := cmdutil.ShortID(r.MemberID)
	if r.DryRun {
		fmt.Fprintf(w, "the recovery key opens the %s of member %s; nothing was submitted\n",
			r.Kind, who)
		if r.Checked {
			fmt.Fprintln(w,
				"  it is right: it fits the commitments on the ledger, which are the same for all members")
		}
		fmt.Fprintf(w, "  the service is %s; its recovery takes %s\n", r.Status,
			escape.Plural(r.Threshold, "share", "shares"))
		return
	}
	committed := "not committed yet"
	if r.Committed {
		committed = "committed"
	}
	fmt.Fprintf(w, "the %s of member %s was taken (transaction %s, %s)\n", r.Kind,
		who, r.TxID, committed)
	switch {
	case r.Missing > 0:
		fmt.Fprintf(w, "  %d of %d shares are here: %d more needed\n", r.Submitted,
			r.Threshold, r.Missing)
	default:
		fmt.Fprintln(w,
			"  no more shares are needed: the service reads its private ledger and then opens")
	}
}
