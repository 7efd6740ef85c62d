package recovery

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/node/client/profile"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/recoveryplan"
	"concordat/node/tools/recover/restore"
)

type planFlags struct {
	serviceCert                          string
	atLeast, archives, snapshots, models []string
	nodeSignatures                       bool
	keyring                              keyringFlags
}

// keyringFlags say where else the keyring is, and whether a recovery may lack it.
type keyringFlags struct {
	dirs        []string
	acceptsLoss bool
}

func (f *keyringFlags) addDirFlag(c *cobra.Command) {
	c.Flags().StringArrayVar(&f.dirs, "keyring", nil,
		"folder with further files of the keyring; may be repeated")
}

func (a app) planCmd() *cobra.Command {
	var f planFlags
	c := &cobra.Command{
		Use:   "plan DIR...",
		Short: "Say which copy of a ledger to recover from",
		Long: "Reads copies of one service's ledger, each in a folder of its own (a node's folder, or one with chunk files), as a recovery\n" +
			"would read them, and changes nothing. It says which copy is best, what would be lost, where copies differ or are damaged,\n" +
			"and what a recovery needs: the previous service's certificate, members' shares, a snapshot, the keyring.\n" +
			"It names the members, nodes, users, code and authority that a recovery from a copy would bring back, if another copy\n" +
			"goes further, or the follower, the node or a running node of the organisation in whose folder it runs.\n" +
			"Name the certificate that clients know the service by: without it each copy is taken for what it says it is.\n\n" +
			"Exit code 4: no copy can be used, or going on would lose what is known to be committed.",
		Example: "  concordat recover plan node0 node1 node2 --service-cert service_cert.pem\n" +
			"  concordat recover plan backup --service-cert service_cert.pem --at-least 2.4711 --output json",
		Args: cmdutil.AtLeastOne("the folders of the copies"),
		RunE: func(c *cobra.Command, args []string) error {
			return a.runPlan(c.Context(), &f, args)
		},
	}
	f.addFlags(c)
	cmdutil.AddKeyringLossFlag(c, &f.keyring.acceptsLoss)
	return c
}

// addFlags declares the flags for what is known besides the copies.
func (f *planFlags) addFlags(c *cobra.Command) {
	c.Flags().StringVar(&f.serviceCert, "service-cert", "",
		"certificate of the service that is to be recovered")
	c.Flags().StringArrayVar(&f.atLeast, "at-least", nil,
		"what is known to be committed: "+cmdutil.AtLeastValues+"; may be repeated")
	c.Flags().BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"take a copy that only a node signed last, as CCF wrote it before version 6")
	c.Flags().StringArrayVar(&f.archives, "archive", nil,
		"folder with further committed chunk files, for every copy; may be repeated")
	c.Flags().StringArrayVar(&f.snapshots, "snapshots", nil,
		"folder with further snapshots, for every copy; may be repeated")
	c.Flags().StringArrayVar(&f.models, "models", nil,
		"folder with further files of models, for every copy; may be repeated")
	f.keyring.addDirFlag(c)
}

func (f *planFlags) loadOptions() (o recoveryplan.Options, err error) {
	o = recoveryplan.Options{
		Archives: f.archives, Snapshots: f.snapshots, Models: f.models,
		NodeSignatures: f.nodeSignatures,
		Keyrings:       f.keyring.dirs, AcceptKeyringLoss: f.keyring.acceptsLoss,
	}
	for _, dir := range o.Keyrings {
		if _, err := os.Stat(dir); err != nil {
			return o, cmdutil.Usagef("--keyring: %w", err)
		}
	}
	for _, known := range f.atLeast {
		if err := addKnownCommit(&o, known); err != nil {
			return o, err
		}
	}
	if f.serviceCert == "" {
		return o, nil
	}
	text, err := credential.Reader{}.ReadCert(f.serviceCert)
	if err != nil {
		return o, fmt.Errorf("the service's certificate: %w", cmdutil.UsageIfMalformed(err))
	}
	certs, err := keys.ParseCertsPEM(text)
	if err != nil {
		return o, fmt.Errorf("the service's certificate: %s: %w", f.serviceCert, err)
	}
	o.Service, o.ServiceText = certs[0], string(text) // SurveyUnderEach also tries the others
	return o, nil
}

// addKnownCommit adds a value of --at-least. Of several ids the latest counts.
func addKnownCommit(o *recoveryplan.Options, known string) error {
	id, roots, err := cmdutil.ReadAtLeast(known)
	if lineage.Later(id, o.AtLeast) {
		o.AtLeast = id
	}
	o.Roots = append(o.Roots, roots...)
	return err
}

func (a app) runPlan(ctx context.Context, f *planFlags, dirs []string) error {
	o, err := f.loadOptions()
	if err != nil {
		return err
	}
	o.Progress = a.SurveyPrinter()
	p, err := recoveryplan.SurveyUnderEach(ctx, dirs, &o, []byte(o.ServiceText))
	if err != nil {
		return err
	}
	v := newPlanView(p)
	v.Checked = o.ServiceText != ""
	undone := restore.FindUndone(ctx, a.folderProfile(), p.Copies, f.atLeast)
	for i, c := range p.Copies {
		v.Copies[i].Undone = undone[c]
	}
	if err := a.Print(v, func(w io.Writer) { writePlan(w, p, v) }); err != nil {
		return err
	}
	if !p.Safe {
		return cmdutil.Refused(recoveryplan.ErrUnsafe)
	}
	return nil
}

type planView struct {
	Best     string     `json:"best,omitempty"` // the ledger folder of the best copy
	Safe     bool       `json:"safe"`
	Checked  bool       `json:"service_checked"` // with a given certificate
	Warnings []string   `json:"warnings"`
	Copies   []copyView `json:"copies"`
}

type copyView struct {
	*recoveryplan.Copy
	LastSigned string               `json:"last_signed,omitempty"`
	Root       string               `json:"root,omitempty"`
	Undone     *recoveryplan.Undone `json:"undone,omitempty"`
}

func newPlanView(p *recoveryplan.Plan) *planView {
	v := &planView{Safe: p.Safe, Warnings: p.Warnings}
	if p.Best != nil {
		v.Best = p.Best.Ledger
	}
	for _, c := range p.Copies {
		cv := copyView{Copy: c, LastSigned: cmdutil.FormatTxID(c.LastSigned)}
		if cv.LastSigned != "" {
			cv.Root = c.Root.Hex()
		}
		v.Copies = append(v.Copies, cv)
	}
	return v
}

func writePlan(w io.Writer, p *recoveryplan.Plan, v *planView) {
	for _, c := range v.Copies {
		writeCopy(w, c.Copy)
		writeUndone(w, "  ", c.Undone)
	}
	if p.Best != nil {
		writeRequirements(w, p.Best, v.Checked)
	}
	for _, text := range p.Warnings {
		fmt.Fprintf(w, "WARNING: %s\n", text)
	}
	if p.Safe && p.Best.HasTail {
		fmt.Fprintf(w,
			"next: try with `concordat recover rehearse`, and run `concordat recover start`; by hand, start from the folder that `concordat backup restore` writes, since %s lacks the newest transactions\n", p.Best.Ledger)
	} else if p.Safe {
		fmt.Fprintf(w,
			"next: copy these files, try with `concordat recover rehearse`, and start a node with command.type Recover on the copy\n")
	}
}

func writeCopy(w io.Writer, c *recoveryplan.Copy) {
	fmt.Fprintf(w, "%s: %s\n", c.Ledger, describeCopy(c))
	if c.SnapshotOnly {
		fmt.Fprintf(w, "  no ledger files\n")
	} else {
		fmt.Fprintf(w, "  %s, %d KiB, entries %d to %d; signed up to %s\n",
			escape.Plural(c.Files, "file", "files"), c.Bytes>>10, c.First, c.Last,
			cmp.Or(cmdutil.FormatTxID(c.LastSigned), "nothing"))
	}
	if !c.Usable {
		fmt.Fprintf(w, "  NOT usable: %s\n", c.Reason)
	}
	if c.Damage != "" {
		fmt.Fprintf(w, "  DAMAGED before its snapshot: %s\n", c.Damage)
	}
	if c.Repair != "" {
		fmt.Fprintf(w, "  repair: %s\n", c.Repair)
	}
	if c.Dropped > 0 && c.Usable {
		fmt.Fprintf(w,
			"  dropped: %s after the last signature, which no client was told are committed\n",
			escape.Plural(c.Dropped, "entry", "entries"))
	}
	if c.Torn != "" {
		fmt.Fprintf(w, "  dropped: half an entry that was being written (%s)\n", c.Torn)
	}
	if len(c.Unfinished) > 0 {
		fmt.Fprintf(w, "  set aside: %s of a recovery that did not end: %s\n",
			escape.Plural(len(c.Unfinished), "file", "files"),
			strings.Join(c.Unfinished, ", "))
	}
	if d := c.Divergence; d != nil && d.Here != d.Best {
		fmt.Fprintf(w, "  differs from the best copy from %d on: %s here, %s there\n",
			d.Seqno, d.Here, d.Best)
	} else if d != nil {
		fmt.Fprintf(w, "  differs from the best copy from %s on\n", d.Here)
	}
	for _, s := range c.Snapshots {
		if s.Read && !c.IsForeign() {
			fmt.Fprintf(w, "  snapshot of %d: %s\n", s.Seqno, cmp.Or(s.Reason, "usable"))
		}
	}
	writeModels(w, c.Models)
}

func writeModels(w io.Writer, models []recoveryplan.Model) {
	for _, m := range models {
		where := "NO file: unless it was never uploaded, take it from another copy"
		if len(m.Files) > 0 {
			where = "a file is in " + filepath.Dir(m.Files[0])
		}
		fmt.Fprintf(w, "  model %s %s: %s\n", escape.Line(m.Name), escape.Line(m.Digest), where)
	}
}

func describeCopy(c *recoveryplan.Copy) string {
	switch {
	case c.IsForeign():
		return "the ledger of another service"
	case !c.Usable:
		return "damaged or incomplete"
	case c.Relation == recoveryplan.Best:
		return "the best copy"
	case c.Relation == recoveryplan.Same:
		return "as good as the best copy"
	case c.Relation == recoveryplan.Behind:
		return fmt.Sprintf("good, but it lacks %s of the best copy",
			escape.Plural(c.Missing, "transaction", "transactions"))
	case c.Relation == recoveryplan.Diverged:
		return "another history than the best copy's"
	}
	return "good, and not comparable with the best copy"
}

func writeRequirements(w io.Writer, c *recoveryplan.Copy, checked bool) {
	from := c.Ledger
	if c.HasTail {
		from = filepath.Dir(from)
	}
	fmt.Fprintf(w,
		"recover from %s: what is signed up to %s is kept, the new service begins with %d.%d\n",
		from, c.LastSigned, c.LastSigned.View+2, c.LastSigned.Seqno+1)
	if k := c.Keyring; k != nil && k.Newest() != nil {
		fmt.Fprintf(w, "  keyring: %s\n", k.Newest().Path)
	}
	s := c.Service
	if s == nil {
		return
	}
	fmt.Fprintf(w, "  previous service: %s, %s, %s\n", s.Subject, s.Status,
		formatRecoveryCount(s.Recoveries))
	fmt.Fprintf(w, "    service fingerprint %s\n", s.KeyID)
	if !checked {
		fmt.Fprintf(w,
			"    not checked that this is your service: name its certificate with --service-cert, or compare the line above\n")
	}
	if c.Shares == nil {
		return
	}
	fmt.Fprintf(w, "  recovery shares needed: %d of %d\n", c.Shares.Threshold,
		c.Shares.Participants())
	for _, h := range c.Shares.Holders {
		owner := ""
		if h.Owner {
			owner = ": an owner, whose share is enough"
		}
		fmt.Fprintf(w, "    member %s%s%s\n", cmdutil.ShortID(h.MemberID), owner,
			formatMemberData(h))
	}
}

// maxMemberDataBytes bounds the shown part of a member's data.
const maxMemberDataBytes = 80

func formatMemberData(h recoveryplan.Holder) string {
	if len(h.Data) == 0 || string(h.Data) == "null" || len(h.Data) > maxMemberDataBytes ||
		slices.ContainsFunc(h.Data, func(b byte) bool { return b < ' ' }) {
		return ""
	}
	return " " + string(h.Data)
}

func formatRecoveryCount(n uint64) string {
	if n == 0 {
		return "never recovered"
	}
	return "recovered " + escape.Plural(n, "time", "times")
}

// folderProfile returns the profile of the working folder, nil if it has none that may be used.
func (a app) folderProfile() *profile.Profile {
	p, err := profile.ReadFolder(".")
	if p == nil || err != nil || a.ProfileStore().CheckFolder(".", p) != nil {
		return nil
	}
	return p
}

func writeUndone(w io.Writer, indent string, u *recoveryplan.Undone) {
	for _, line := range u.Lines() {
		fmt.Fprintln(w, indent+line)
	}
}
