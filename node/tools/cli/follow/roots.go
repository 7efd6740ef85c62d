// roots.go has the commands for what followers remember.

package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/client/credential"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
)

// RootsCommand returns `concordat roots` with all its commands.
func RootsCommand(base *cmdutil.App) *cobra.Command {
	a := app{base}
	return cmdutil.Group(cobra.Command{
		Use: "roots", Short: "Compare how far followers have seen the ledger, and check proofs of forks",
		Long: "A follower keeps the newest root that it verified in DIR/memory/root.json, with the signatures of the service and of its\n" +
			"member. The file has nothing secret. Two roots that are not on one history prove a fork.",
		Example: "  concordat roots compare copy bob_root.json --member-cert bob_cert.pem\n" +
			"  concordat roots verify fork.json --service-cert service_cert.pem --member-cert bob_cert.pem",
	}, a.compareCmd(), a.verifyProofCmd(), a.checkCmd())
}

// trustFlags name whose signatures count.
type trustFlags struct{ services, members []string }

func (f *trustFlags) addFlags(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.services, "service-cert", nil,
		"certificate that you know to be of the service, before or after a recovery; may be repeated")
	c.Flags().StringArrayVar(&f.members, "member-cert", nil,
		"certificate of a member whose roots and accepted losses count; may be repeated")
}

func (f *trustFlags) loadInto(t *witness.Trust) error {
	for i, name := range slices.Concat(f.services, f.members) {
		text, err := credential.Reader{}.ReadCert(name)
		if err != nil {
			return cmdutil.UsageIfMalformed(err)
		}
		certs, err := keys.ParseCertsPEM(text)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if i >= len(f.services) { // further ones are the member's issuers, and no members
			t.Members = append(t.Members, keys.CertID(certs[0].Raw))
			continue
		}
		for _, cert := range certs {
			t.Services = append(t.Services, keys.CertKeyID(cert))
		}
	}
	return nil
}

// refusedIfInvalid marks a file that is not valid as refused, unless it is malformed.
func refusedIfInvalid(err error) error {
	if errors.Is(err, witness.ErrMalformed) {
		return cmdutil.UsageError(err)
	}
	if errors.Is(err, witness.ErrInvalid) {
		return cmdutil.Refused(err)
	}
	return err
}

func (a app) compareCmd() *cobra.Command {
	var f trustFlags
	var proof string
	c := &cobra.Command{
		Use:   "compare DIR ROOT_FILE",
		Short: "Compare another follower's root with your follower's ledger",
		Long: "Says whether the root is on the ledger in your follower's folder. If it proves a fork, the proof goes to a file. A root\n" +
			"of another service's key counts only with the certificate of that service, or of the member who signed it.\n\n" +
			"Exit code 4: a fork, or a root that is not valid. Exit code 3: the root is not on this ledger, and no fork is proven.\n" +
			"If it is further than yours, send yours to the other side.",
		Example: "  concordat roots compare copy bob_root.json --member-cert bob_cert.pem --proof fork.json",
		Args:    cmdutil.ExactArgs(2, "your follower's folder and the file of the other root"),
		RunE: func(c *cobra.Command, args []string) error {
			m := memdir.Of(args[0])
			if err := m.Refresh(c.Context()); err != nil {
				return err
			}
			return refusedIfInvalid(a.compareRoots(&f, m, args[1], proof))
		},
	}
	f.addFlags(c)
	c.Flags().StringVar(&proof, "proof", "fork.json", "new file for the proof of a fork")
	return c
}

func (a app) compareRoots(f *trustFlags, m *memdir.Memory, file, proof string) error {
	own, errOwn := m.Root()
	losses, errLosses := m.Losses()
	other, err := jsonfile.Read(file, witness.Parse)
	if err := errors.Join(errOwn, errLosses, err); err != nil {
		return err
	}
	own = own.WithLosses(losses)
	trust := memdir.NewTrust(own)
	if err := f.loadInto(trust); err != nil {
		return err
	}
	p, err := memdir.CompareRoots(own, other, m.Edges(), trust)
	if err != nil {
		return err
	}
	p.From = file
	if text := p.MarshalProof(); text != nil {
		if err := createFile(proof, text); err != nil {
			return cmdutil.Refused(fmt.Errorf("FORK: %s. The proof is not written: %w: name another file with --proof", p.Text, err))
		}
		p.Proof = proof
	}
	err = a.Print(p, func(w io.Writer) { fmt.Fprintln(w, escape.Line(formatPeer(p))) })
	switch {
	case err != nil || p.Finding == memdir.Agrees:
		return err
	case p.Finding == witness.Fork:
		return cmdutil.Refused(fmt.Errorf("FORK: the proof is %s: keep it, and tell the other members", proof))
	}
	return cmdutil.NotReady(errors.New("the root is not on this follower's ledger, and no fork is proven"))
}

// createFile writes a file that does not exist yet.
func createFile(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}

func (a app) verifyProofCmd() *cobra.Command {
	var f trustFlags
	var others []string
	c := &cobra.Command{
		Use:   "verify PROOF_FILE",
		Short: "Check the proof of a fork, offline",
		Long: "Checks both signatures of the service, those of the members, and the Merkle branch that shows the two histories. It then\n" +
			"says what that means if you trust the certificates that you name, at least one of the service.\n\n" +
			"Exit code 0: the file proves a fork. Exit code 4: it does not.",
		Example: "  concordat roots verify fork.json --service-cert service_cert.pem --member-cert bob_cert.pem",
		Args:    cmdutil.ExactArgs(1, "the file of the proof"),
		RunE: func(_ *cobra.Command, args []string) error {
			return refusedIfInvalid(a.verifyProof(&f, args[0], others))
		},
	}
	f.addFlags(c)
	c.Flags().StringArrayVar(&others, "losses-in", nil,
		"root file or folder of roots with losses that members accepted, and that the proof may leave out; may be repeated")
	return c
}

// proofView is the output of `roots verify`.
type proofView struct {
	witness.Verdict
	Roots []rootView `json:"roots"`
}

type rootView struct {
	witness.Statement
	Member    string `json:"member_id,omitempty"`
	Committed bool   `json:"proven_committed"`
}

func (a app) verifyProof(f *trustFlags, file string, others []string) error {
	if len(f.services) == 0 {
		return cmdutil.Usagef("--service-cert is missing: anybody can make two services that contradict each other")
	}
	trust := new(witness.Trust)
	p, err := jsonfile.Read(file, witness.ParseProof)
	if err := errors.Join(err, f.loadInto(trust)); err != nil {
		return err
	}
	for _, location := range others {
		roots, err := memdir.ReadRoots(location)
		if err != nil {
			return err
		}
		for _, r := range roots {
			trust.Losses = append(trust.Losses, r.Losses()...)
		}
	}
	v := proofView{Verdict: p.Judge(trust)}
	for _, r := range []*witness.Root{p.Short, p.Long} {
		v.Roots = append(v.Roots, rootView{r.Statement(), r.Member, r.Committed()})
	}
	if err := a.Print(v, v.writeText); err != nil || v.Finding == witness.Fork {
		return err
	}
	return cmdutil.Refused(errors.New("the file proves no fork"))
}

func (v proofView) writeText(w io.Writer) {
	for _, r := range v.Roots {
		fmt.Fprintf(w, "at %s, service %s signed root %s\n", r.TxID, r.Service, r.Root)
		if r.Committed {
			fmt.Fprintln(w, "  it revealed the evidence of the commit")
		}
		if r.Member != "" {
			fmt.Fprintf(w, "  member %s signed that it saw this\n", r.Member)
		}
	}
	fmt.Fprintf(w, "the two are not on one history\n%s: %s\n", v.Finding, v.Text)
}

type checkFlags struct {
	cmdutil.ServiceFlags
	signer cmdutil.SignerFlags
	memory cmdutil.MemoryFlags
}

func (a app) checkCmd() *cobra.Command {
	var f checkFlags
	c := &cobra.Command{
		Use:   "check",
		Short: "Check that a recovered service continues what your follower verified",
		Long: "Makes the check of `recover submit-share` and `gov vote`, also when other members have opened the service already. It\n" +
			"sends nothing. With --accept-loss your follower goes on with a service that lacks transactions.\n\n" +
			"Exit code 4: transactions are missing. Exit code 3: the service does not prove which ledger it continues.",
		Example: "  concordat roots check --memory copy\n" +
			"  concordat roots check --accept-loss 2.4711 --member-cert alice_cert.pem --member-key alice_privk.pem",
		Args: cmdutil.ExactArgs(0, "no arguments"),
		RunE: func(c *cobra.Command, _ []string) error {
			return a.checkContinuity(c.Context(), &f)
		},
	}
	f.ServiceFlags.AddFlags(c, a.Env)
	f.signer.AddFlags(c)
	f.memory.AddFlags(c, a.Env)
	return c
}

func (a app) checkContinuity(ctx context.Context, f *checkFlags) (err error) {
	var m *client.Member
	var id string
	if f.signer.MemberCert != "" || !f.signer.IsManual() {
		if m, err = f.signer.LoadMemberIfNeeded(&f.ServiceFlags); err != nil {
			return err
		}
		id = m.ID
	}
	service, err := f.Connect()
	if err != nil {
		return err
	}
	g, err := f.memory.NewGuard(a.App, service, id)
	if err != nil {
		return err
	}
	if list, err := g.Memories(); err != nil || len(list) == 0 {
		return cmp.Or(err, cmdutil.Usagef("no memory is known: name your follower's folder with --memory"))
	}
	info, err := service.ServiceInfo(ctx)
	if err != nil {
		return err
	}
	var messages []string
	g.Member, g.Notify = m, func(text string) { messages = append(messages, text) }
	lost, err := g.CheckReadOnly(ctx, info)
	if err != nil {
		return cmdutil.WithGuardExitCode(err)
	}
	return a.Print(map[string]any{"lost_from": lost, "messages": messages}, func(w io.Writer) {
		fmt.Fprintln(w, strings.Join(messages, "\n"))
	})
}
