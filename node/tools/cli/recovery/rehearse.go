package recovery

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/node/tools/recover/restore"
)

type rehearseFlags struct {
	planFlags
	members []string
	signers []string
	sandbox string
}

func (a app) rehearseCmd() *cobra.Command {
	var f rehearseFlags
	c := &cobra.Command{
		Use:   "rehearse DIR",
		Short: "Recover a copy of a ledger in a sandbox, and time it",
		Long: "Starts a real node in a temporary folder, on addresses of this machine only, which recovers the service from the copy\n" +
			"in DIR. The copy is only read. The command says what that proves, what it does not, and how long each step took. The\n" +
			"recovered service ends with the command.\n\n" +
			"Without members it proves that the files suffice for a public recovery. With --member NAME, for as many members as a\n" +
			"recovery takes, it is a whole recovery: they vote, their shares open the ledger secret, and the node reads the private\n" +
			"ledger, which names the files of models that the copy must have.\n" +
			"It needs the files that `concordat keygen --name NAME --enc-key` wrote: NAME_cert.pem, NAME_privk.pem and\n" +
			"NAME_enc_privk.pem. Use a machine that you trust: its operator can read these keys and the private data.\n\n" +
			"Exit code 3: more members are needed, or the command was interrupted. Exit code 4: the recovery would fail, or lose a model\n" +
			"or the keyring.",
		Example: "  concordat recover rehearse backup --service-cert service_cert.pem\n" +
			"  concordat recover rehearse backup --service-cert service_cert.pem --member alice --member bob --output json",
		Args: cmdutil.ExactArgs(1, "the folder of the copy"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runRehearsal(c.Context(), &f, cmdutil.CredentialReader(c), args[0])
		},
	}
	f.addFlags(c)
	c.Flags().StringArrayVar(&f.members, "member", nil,
		"name of a member who takes part, with which the names of the key files begin; may be repeated")
	c.Flags().StringArrayVar(&f.signers, "signer", nil,
		"instead of NAME_privk.pem: program that signs with a key in a vault, as NAME=PROGRAM, or PROGRAM for every member; may be repeated")
	c.Flags().StringVar(&f.sandbox, "staging", "",
		"folder to make the sandbox in, with room for the service's state (default: the system's temporary folder)")
	return c
}

func (a app) runRehearsal(ctx context.Context, f *rehearseFlags, files credential.Reader,
	dir string) error {
	if ctx == nil {
		ctx = context.Background()
	}
	o := recoveryplan.Rehearsal{Dir: dir, OnStep: a.printStep, OnProgress: a.SurveyPrinter()}
	var err error
	if o.Survey, err = f.loadOptions(); err != nil {
		return err
	}
	o.Survey.Progress = a.SurveyPrinter()
	if trusted := []byte(o.Survey.ServiceText); len(keys.SplitCertsPEM(trusted)) > 1 {
		_, err := recoveryplan.SurveyUnderEach(ctx, []string{dir}, &o.Survey, trusted)
		if err != nil {
			return err
		}
	}
	for _, name := range f.members {
		m, err := f.loadMember(name, files)
		if err != nil {
			return fmt.Errorf("--member %s: %w", name, err)
		}
		o.Members = append(o.Members, m)
	}
	ctx = withMembersAsReaders(ctx, o.Members)
	if o.Binary, err = os.Executable(); err != nil {
		return err
	}
	if o.Sandbox, err = os.MkdirTemp(f.sandbox, "concordat-rehearsal-"); err != nil {
		return fmt.Errorf("a folder for the sandbox: %w: name another with --staging", err)
	}
	defer os.RemoveAll(o.Sandbox)
	ctx, stop := signal.NotifyContext(ctx, cmdutil.StopSignals()...)
	defer stop()
	r, err := recoveryplan.Rehearse(ctx, o)
	if err != nil && !errors.Is(err, recoveryplan.ErrFailed) {
		if errors.Is(err, context.Canceled) {
			return cmdutil.NotReady(errors.New("interrupted: the sandbox is gone, and the copy is as it was"))
		}
		return err
	}
	out := newRehearsalView(dir, r)
	if r.Copy != nil {
		copies := []*recoveryplan.Copy{r.Copy}
		out.Undone = restore.FindUndone(ctx, a.folderProfile(), copies, f.atLeast)[r.Copy]
	}
	if err := a.Print(out, out.writeText); err != nil {
		return err
	}
	switch {
	case err != nil:
		return cmdutil.Refused(err)
	case len(o.Members) > 0 && !r.Complete():
		return cmdutil.NotReady(errors.New("a whole recovery needs more members (--member): see what was not rehearsed"))
	}
	a.Advise("%s", out.conclusion())
	return nil
}

// loadMember loads a member, with the signer that has its name, or else with one that has none.
func (f *rehearseFlags) loadMember(name string,
	files credential.Reader) (*recoveryplan.Member, error) {
	program := ""
	for _, signer := range f.signers {
		switch member, own, named := strings.Cut(signer, "="); {
		case !named:
			program = cmp.Or(program, signer)
		case member == name:
			program = own
		case !slices.Contains(f.members, member):
			return nil, cmdutil.Usagef("--signer %s: there is no --member %s", signer, member)
		}
	}
	if program == "" {
		return recoveryplan.LoadMember(name, files)
	}
	sign, err := cmdutil.NewProgramSigner(program)
	if err != nil {
		return nil, err
	}
	return recoveryplan.LoadVaultMember(name, sign, files)
}

// withMembersAsReaders is for the copy of a closed service, whose sandbox is closed too.
func withMembersAsReaders(ctx context.Context, members []*recoveryplan.Member) context.Context {
	if len(members) == 0 {
		return ctx
	}
	return client.WithReaders(ctx, func(yield func(*tls.Certificate) bool) {
		for _, m := range members {
			if identity, err := m.Identity(ctx); err == nil && !yield(identity) {
				return
			}
		}
	})
}

// printStep prints each step when it ends, for people who wait. The report has all steps again.
func (a app) printStep(s recoveryplan.Step) {
	if s.Outcome != recoveryplan.NotRehearsed {
		fmt.Fprintf(a.Err, "%s: %s after %.1f s\n", s.Name, s.Outcome, s.Seconds)
	}
}

type rehearsalView struct {
	Ledger     string               `json:"ledger"`
	LastSigned string               `json:"last_signed,omitempty"`
	Complete   bool                 `json:"complete"`
	Untouched  bool                 `json:"copy_untouched"`
	Seconds    float64              `json:"seconds"`
	Steps      []recoveryplan.Step  `json:"steps"`
	Undone     *recoveryplan.Undone `json:"undone,omitempty"`
}

func newRehearsalView(dir string, r *recoveryplan.Report) *rehearsalView {
	v := &rehearsalView{Ledger: dir, Complete: r.Complete(), Untouched: r.Untouched, Steps: r.Steps}
	if r.Copy != nil {
		v.Ledger, v.LastSigned = r.Copy.Ledger, cmdutil.FormatTxID(r.Copy.LastSigned)
	}
	for _, s := range r.Steps {
		v.Seconds += s.Seconds
	}
	return v
}

func (v *rehearsalView) writeText(w io.Writer) {
	for _, s := range v.Steps {
		took := ""
		if s.Outcome == recoveryplan.Proven {
			took = fmt.Sprintf(" (%.1f s)", s.Seconds)
		}
		fmt.Fprintf(w, "%s, %s: %s%s\n", s.Name, s.Outcome, s.Text, took)
	}
	writeUndone(w, "", v.Undone)
	if v.Complete {
		fmt.Fprintf(w,
			"the service comes back from %s in %.0f s on this machine, people's time not counted\n",
			v.Ledger, v.Seconds)
	}
	if v.Untouched {
		fmt.Fprintf(w, "%s was not changed\n", v.Ledger)
	}
}

// conclusion ends a rehearsal in which no step has failed.
func (v *rehearsalView) conclusion() string {
	if v.Complete {
		return "The rehearsal passed. It used a temporary node, so your service was not recovered or changed."
	}
	return "The rehearsal passed as far as it went, but has not shown that the private data can be decrypted.\n" +
		"To test that too, add --member NAME for enough members to vote and to reach the recovery threshold."
}
