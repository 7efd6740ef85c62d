package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/receipt"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/receiptfile"
	"concordat/node/tools/cli/cmdutil"
)

type verifyFlags struct {
	serviceCert    string
	recoveryKeys   []string
	snapshots      []string
	receipts       []string
	atLeast        string
	partial        bool
	committed      bool
	nodeSignatures bool
	maxFindings    int

	report, floor string
	allowUnproven bool                  // with report
	policy        cmdutil.EvidenceFlags // with report
}

func (a *app) ledgerVerifyCmd() *cobra.Command {
	var f verifyFlags
	c := &cobra.Command{
		Use:   "verify DIR...",
		Short: "Verify a ledger, byte by byte",
		Long: "Reads the chunk files of a ledger, also of one that CCF wrote, recomputes every digest and root, and checks every\n" +
			"signature and certificate. With --service-cert, valid means that this service signed the ledger. With members' recovery\n" +
			"keys, as many as the threshold asks, private tables are opened and checked too. A finding names file and offset.\n" +
			"Exit code 4 means that the ledger was altered, is incomplete, or is not proven to be the service's; a part that is not\n" +
			"signed yet is reported, not refused. CCF before version 6 did not sign as the service: --accept-node-signatures.\n" +
			"A signed entry may never have been committed: --receipt proves the commit of its transaction and of all before it.\n\n" +
			"--report also replays governance and verifies the evidence of all nodes; exit code 4 then means that one of the three\n" +
			"checks failed. It writes a page to print and file, and the same as JSON. Give either to the next audit as --floor.",
		Example: "  concordat ledger verify ledger --service-cert service_cert.pem\n" +
			"  concordat ledger verify ledger --service-cert service_cert.pem --report april.html --floor march.html\n" +
			"  concordat ledger verify ledger --recovery-key member0_enc_privk.pem --recovery-key member1_enc_privk.pem",
		Args: atLeastOne("the ledger's directories"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := a.checkFlagRules(c, verifyRules); err != nil {
				return err
			}
			a.WarnOfTail(args)
			return a.verifyLedger(c.Context(), f, cmdutil.CredentialReader(c), args)
		},
	}
	c.Flags().StringVar(&f.serviceCert, "service-cert", "",
		"certificate of the service that the ledger must belong to")
	c.Flags().StringArrayVar(&f.recoveryKeys, "recovery-key", nil,
		"private encryption key of a member; may be repeated")
	c.Flags().StringArrayVar(&f.snapshots, "snapshot", nil,
		"snapshot file to check against the ledger; may be repeated")
	c.Flags().StringArrayVar(&f.receipts, "receipt", nil,
		"receipt whose transaction must be in the ledger, which shows a fork or a cut; may be repeated")
	c.Flags().StringVar(&f.atLeast, "at-least", "",
		"what is known to be committed: "+cmdutil.AtLeastValues+". The ledger must be signed up to its newest transaction, which shows a cut")
	c.Flags().BoolVar(&f.partial, "partial", false,
		"older chunks are archived elsewhere: start at the first file there is")
	c.Flags().BoolVar(&f.committed, "committed-only", false,
		"leave out files that are not marked as committed")
	c.Flags().BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"accept a ledger that only nodes of the service signed last, as CCF wrote it before version 6: anybody with such a node's key could have written it")
	c.Flags().IntVar(&f.maxFindings, "max-findings", 0,
		"stop listing after so many findings (0: the default)")
	c.Flags().StringVar(&f.report, "report", "",
		"run all checks, and write the report to this file: NAME.html, with NAME.json beside it")
	c.Flags().StringVar(&f.floor, "floor", "",
		"report of an earlier audit, whose history this ledger must continue")
	c.Flags().BoolVar(&f.allowUnproven, "allow-unproven", false,
		"with --report: accept decisions of old releases that cannot be run again")
	f.policy.AddFlags(c)
	return c
}

func (f *verifyFlags) auditOptions(keys credential.Reader) (o audit.Options, err error) {
	o = audit.Options{
		Snapshots: f.snapshots, Receipts: f.receipts, UnpackReceipt: unpackReceipt,
		Partial:       f.partial,
		CommittedOnly: f.committed, NodeSignatures: f.nodeSignatures, MaxFindings: f.maxFindings,
	}
	if f.serviceCert != "" {
		if o.ServiceCert, err = keys.ReadCert(f.serviceCert); err != nil {
			return o, fmt.Errorf("the service's certificate: %w", cmdutil.UsageIfMalformed(err))
		}
	}
	if o.AtLeast, err = cmdutil.ReadAtLeastID(f.atLeast); err != nil {
		return o, err
	}
	for _, name := range f.recoveryKeys {
		key, err := keys.ReadKey(name)
		if err != nil {
			return o, fmt.Errorf("a member's recovery key: %w", cmdutil.UsageIfMalformed(err))
		}
		o.RecoveryKeys = append(o.RecoveryKeys, key)
	}
	return o, nil
}

// unpackReceipt keeps a file that has no receipt from counting against the ledger.
func unpackReceipt(content []byte) ([]byte, error) {
	file, err := receiptfile.Parse(content)
	if err != nil {
		return nil, cmdutil.UsageError(err)
	}
	if _, err := receipt.ParseEither(file.Receipt); err != nil {
		return nil, usage("it is a transparent statement: give --receipt its receipt, from /entries/ID")
	}
	return file.Receipt, nil
}

// auditResult is the output of ledger verify.
type auditResult struct {
	Valid          bool             `json:"valid"`
	Entries        uint64           `json:"entries"`
	Signatures     int              `json:"signatures"`
	COSESignatures int              `json:"cose_signatures"`
	Files          int              `json:"files"`
	First          string           `json:"first"`
	Last           string           `json:"last"`
	LastSigned     string           `json:"last_signed"`
	Root           string           `json:"signed_root"`
	ServiceStatus  string           `json:"service_status,omitempty"`
	Fingerprint    string           `json:"service_fingerprint,omitempty"`
	Platforms      []string         `json:"platforms,omitempty"`
	Services       int              `json:"services"`
	SignedBy       string           `json:"signed_by"`
	Parts          []auditPart      `json:"parts"`
	Opened         uint64           `json:"entries_opened"`
	Private        uint64           `json:"private_entries_opened"`
	Requests       int              `json:"member_requests"`
	Receipts       int              `json:"receipts"`
	Findings       []auditFinding   `json:"findings"`
	Verdicts       []rangeVerdict   `json:"verdicts"`
	Unsigned       string           `json:"unsigned,omitempty"`
	Torn           string           `json:"torn,omitempty"`
	EndsEarly      string           `json:"ends_early,omitempty"`
	Uncovered      []uncoveredRange `json:"uncovered,omitempty"`
	CommittedTo    string           `json:"commit_proven_to,omitempty"`
	PostQuantum    ledger.Seqno     `json:"post_quantum_from,omitempty"`
	Floor          string           `json:"floor,omitempty"` // if the ledger continues it
	Report         *reportSummary   `json:"report,omitempty"`
	// For the text: whether something is wrong, whether the service is trusted, and whether the
	// auditor has named a transaction that the ledger must reach.
	altered, trusted, hasKnownEnd bool
}

// auditPart is the range of entries that one service wrote, and who vouches for it.
type auditPart struct {
	Service  string `json:"service"`
	First    string `json:"first"`
	Signed   string `json:"last_signed,omitempty"`
	SignedBy string `json:"signed_by,omitempty"`
}

type auditFinding struct {
	Severity string `json:"severity"`
	Kind     string `json:"kind"`
	File     string `json:"file"`
	Offset   int64  `json:"offset"`
	TxID     string `json:"transaction_id,omitempty"`
	Text     string `json:"text"`
	// Follows is the index in the list of the finding that explains this one, counted from 0.
	Follows *int `json:"follows,omitempty"`
}

// rangeVerdict is the verdict on a run of entries.
type rangeVerdict struct {
	First   uint64 `json:"first"`
	Last    uint64 `json:"last"`
	Verdict string `json:"verdict"`
}

type uncoveredRange struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Length int64  `json:"length"`
	What   string `json:"what"`
}

// Errors printed after the findings, which have all details.
var (
	errLedgerInvalid  = errors.New("the ledger is not valid: see the findings. Keep these files as evidence, and verify another organisation's copy")
	errLedgerUnproven = errors.New("nothing wrong was found in the ledger, but not everything that was asked for is proven: see the findings. " +
		"Where signatures of its nodes suffice, add --accept-node-signatures; without --service-cert the ledger is checked against itself alone")
)

// auditLedger audits a ledger, and prints its progress.
func (a *app) auditLedger(dirs []string, o audit.Options) (*audit.Report, error) {
	o.Progress = a.auditProgress()
	r, err := audit.Verify(dirs, o)
	if errors.Is(err, audit.ErrNoLedger) {
		return nil, fmt.Errorf("%w in %s: name the folder with the files ledger_…", err,
			strings.Join(dirs, ", "))
	}
	return r, err
}

// walkSigned visits the entries that a good audit found signed; anybody can append others. It
// audits the bytes that it visits again, since the files may have been exchanged meanwhile.
func (a *app) walkSigned(dirs []string, o audit.Options, r *audit.Report,
	visit func(*ledger.Entry) error) (visitErr error) {
	var visited ledger.Seqno
	again, err := a.auditLedger(dirs, audit.Options{
		ServiceCert: o.ServiceCert, NodeSignatures: o.NodeSignatures,
		CommittedOnly: o.CommittedOnly,
		Floor:         &audit.Floor{LastSigned: r.LastSigned, Root: r.SignedRoot},
		Seen: func(s audit.Seen) {
			switch {
			case visitErr != nil || s.Seqno > r.LastSigned.Seqno:
			case s.Entry == nil || s.Seqno != visited+1:
				visitErr = errLedgerChanged
			default:
				visited, visitErr = s.Seqno, visit(s.Entry)
			}
		},
	})
	if err == nil && !again.OK() {
		return errLedgerChanged
	}
	return errors.Join(err, visitErr)
}

func (a *app) verifyLedger(ctx context.Context, f verifyFlags, keys credential.Reader,
	dirs []string) error {
	o, err := f.auditOptions(keys)
	if err != nil {
		return err
	}
	if o.Floor, err = f.prepareReport(); err != nil {
		return err
	}
	r, err := a.auditLedger(dirs, o)
	if err != nil {
		return err
	}
	if !o.AtLeast.IsZero() && o.AtLeast.Seqno < r.First.Seqno {
		a.Warn("--at-least names a transaction before these files, so its view is not checked")
	}
	out := newAuditResult(r, o.ServiceCert != nil)
	out.hasKnownEnd = !o.AtLeast.IsZero()
	if o.Floor != nil && r.OK() {
		out.Floor = o.Floor.LastSigned.String()
	}
	if f.report != "" {
		if out.Report, err = a.writeReport(ctx, &f, dirs, o, r); err != nil {
			return err
		}
	}
	if err := a.print(out, func(w io.Writer) { out.writeText(w) }); err != nil {
		return err
	}
	switch {
	case r.Altered():
		return refused(errLedgerInvalid)
	case !out.Valid:
		return refused(errLedgerUnproven)
	case out.Report != nil && !out.Report.Passed:
		return refused(fmt.Errorf("the audit failed: see %s", out.Report.Page))
	case out.Report != nil:
		a.Advise("The audit %s. Open %s in a browser to read or print the report.\n"+
			"Keep that file, and pass it to your next audit as --floor.",
			out.Report.Verdict, cmdutil.ShellWord(out.Report.Page))
	}
	return nil
}

// progressStep is the number of bytes between two lines of progress.
const progressStep = 64 << 20

// auditProgress reports on long audits.
func (a *app) auditProgress() func(audit.Progress) {
	next := int64(progressStep)
	return func(p audit.Progress) {
		if p.Read < next {
			return
		}
		next = p.Read + progressStep
		fmt.Fprintf(a.Err, "verified %d of %d MiB, up to seqno %d\n", p.Read>>20,
			p.Total>>20, p.Seqno)
	}
}

func formatTxID(id ledger.TxID) string {
	if id.IsZero() {
		return ""
	}
	return id.String()
}

func newAuditResult(r *audit.Report, trusted bool) *auditResult {
	out := &auditResult{
		Valid: r.OK(), Entries: r.Entries, Signatures: r.Signatures,
		COSESignatures: r.COSESignatures, Files: len(r.Files),
		First: formatTxID(r.First), Last: formatTxID(r.Last), LastSigned: formatTxID(r.LastSigned),
		Root:          r.SignedRoot.Hex(),
		ServiceStatus: r.Service.Status, Services: r.Services, Opened: r.Opened,
		Private: r.PrivateEntries, Requests: r.Requests, Receipts: r.Receipts,
		Fingerprint: r.Service.KeyID, Platforms: r.Platforms, CommittedTo: formatTxID(r.Committed),
		PostQuantum: r.PostQuantumFrom,
	}
	out.SignedBy, out.Parts, out.altered, out.trusted = r.SignedBy.String(), []auditPart{},
		r.Altered(), trusted
	for _, p := range r.Parts {
		out.Parts = append(out.Parts, auditPart{
			p.KeyID, formatTxID(p.First), formatTxID(p.Signed), p.By.String(),
		})
	}
	out.Findings, out.Verdicts = listFindings(r), []rangeVerdict{}
	for _, s := range r.Stretches() {
		word := s.Verdict.String()
		if s.Verdict == audit.Proven && !trusted {
			word = consistent
		}
		out.Verdicts = append(out.Verdicts, rangeVerdict{s.First, s.Last, word})
	}
	if s := r.Unsigned; s != nil {
		out.Unsigned = fmt.Sprintf("%s to %s, in %s from offset %d", s.First,
			s.Last, s.File, s.Offset)
	}
	if t := r.Torn; t != nil {
		out.Torn = fmt.Sprintf("%s of an unfinished entry, in %s at offset %d",
			escape.Plural(t.Bytes, "byte", "bytes"), t.File, t.Offset)
	}
	if e := r.EndsEarly; e != nil {
		out.EndsEarly = describeEarlyEnd(e)
	}
	for _, u := range r.Uncovered {
		out.Uncovered = append(out.Uncovered, uncoveredRange{u.File, u.Offset, u.Length, u.What})
	}
	return out
}

func describeEarlyEnd(e *audit.Omitted) string {
	return fmt.Sprintf("%s was left out because of its name, and seems to continue from %d: rename it to %s, and verify again", e.File, e.First, e.Proper)
}

// describeCommit takes the last transaction whose commit is proven, or "".
func describeCommit(id string) string {
	if id == "" {
		return "commit not proven: give --receipt the receipt of a recent transaction"
	}
	return "committed up to " + id + ", as a receipt proves"
}

// listFindings lists causes, each before what follows from it.
func listFindings(r *audit.Report) []auditFinding {
	list, cause := []auditFinding{}, 0
	for i, x := range r.Findings {
		f := auditFinding{
			Severity: x.Severity.String(), Kind: x.Kind.String(), File: x.File, Offset: x.Offset,
			TxID: formatTxID(x.TxID), Text: x.Text,
		}
		if x.Follows == nil {
			cause = i
		} else {
			at := cause
			f.Follows = &at
		}
		list = append(list, f)
	}
	return list
}

func (x *auditFinding) writeText(w io.Writer) {
	fmt.Fprintf(w, "%s: %s, offset %d", x.Severity, escape.Line(x.File), x.Offset)
	if x.TxID != "" {
		fmt.Fprintf(w, " (entry %s)", x.TxID)
	}
	fmt.Fprintf(w, ": %s\n", escape.Line(x.Text))
}

// maxConsequences is how many consequences of a cause are printed.
const maxConsequences = 3

func (r *auditResult) writeFindings(w io.Writer) {
	for i, list := 0, r.Findings; i < len(list); {
		list[i].writeText(w)
		end := i + 1
		for ; end < len(list) && list[end].Follows != nil; end++ {
			if end-i <= maxConsequences {
				io.WriteString(w, "  therefore ")
				list[end].writeText(w)
			}
		}
		if more := end - i - 1 - maxConsequences; more > 0 {
			fmt.Fprintf(w, "  and %d more that follow from it (--output json lists them)\n", more)
		}
		i = end
	}
}

// maxVerdictRanges is how many ranges with one verdict are printed.
const maxVerdictRanges = 8

// writeVerdicts prints what is proven in a ledger that is not valid as a whole.
func (r *auditResult) writeVerdicts(w io.Writer) {
	if r.Valid || len(r.Verdicts) == 0 {
		return
	}
	var list []string
	for _, v := range r.Verdicts[:min(len(r.Verdicts), maxVerdictRanges)] {
		text := fmt.Sprint(v.First)
		if v.Last != v.First {
			text += fmt.Sprintf(" to %d", v.Last)
		}
		if v.Verdict == audit.Proven.String() {
			v.Verdict = "signed"
		}
		list = append(list, text+" "+v.Verdict)
	}
	if more := len(r.Verdicts) - maxVerdictRanges; more > 0 {
		list = append(list, fmt.Sprintf("and %s",
			escape.Plural(more, "more stretch", "more stretches")))
	}
	fmt.Fprintf(w, "  entries %s\n", strings.Join(list, ", "))
}

func (r *auditResult) writeText(w io.Writer) {
	r.writeFindings(w)
	word := "valid"
	switch {
	case r.altered:
		word = "NOT valid"
	case !r.Valid:
		word = "NOT proven"
	case r.EndsEarly != "":
		word = "valid, but ENDS EARLY"
	}
	fmt.Fprintf(w, "the ledger is %s: %s in %s, %s to %s, %s (%d COSE)\n", word,
		escape.Plural(r.Entries, "entry", "entries"), escape.Plural(r.Files, "file", "files"),
		r.First, r.Last, escape.Plural(r.Signatures, "signature", "signatures"), r.COSESignatures)
	r.writeVerdicts(w)
	if r.EndsEarly != "" {
		fmt.Fprintf(w, "  ends early: %s\n", escape.Line(r.EndsEarly))
	}
	fmt.Fprintf(w, "  last signed %s, root %s\n", r.LastSigned, r.Root)
	r.writeParts(w)
	r.writeService(w)
	if r.Opened > 0 {
		fmt.Fprintf(w,
			"  opened with the recovered ledger secrets: %s, %d of them with private tables\n",
			escape.Plural(r.Opened, "entry", "entries"), r.Private)
	}
	fmt.Fprintf(w, "  signed requests of members checked: %d\n", r.Requests)
	if r.Receipts > 0 {
		fmt.Fprintf(w, "  receipts that are of this ledger: %d\n", r.Receipts)
	}
	if r.Valid && r.trusted {
		fmt.Fprintf(w, "  %s\n", describeCommit(r.CommittedTo))
	}
	if r.Valid && r.PostQuantum > 0 {
		fmt.Fprintf(w, "  post-quantum from seqno %d on: no later secret is under RSA or a curve alone\n", r.PostQuantum)
	}
	if r.Floor != "" {
		fmt.Fprintf(w, "  continues the earlier audit, which ended at %s\n", r.Floor)
	}
	if r.Unsigned != "" {
		fmt.Fprintf(w, "  not signed yet: %s\n", r.Unsigned)
	}
	if r.Torn != "" {
		fmt.Fprintf(w, "  torn: %s\n", r.Torn)
	}
	if len(r.Uncovered) > 0 {
		fmt.Fprintln(w, "  not provable without the ledger secret or a later signature: "+
			"some fields of the last signature's own entry (--output json lists them)")
	}
	if r.Report != nil {
		r.Report.writeText(w)
	} else if r.Valid {
		fmt.Fprintln(w, r.conclusion())
	}
}

// conclusion says what a valid ledger proves, and how to prove more.
func (r *auditResult) conclusion() string {
	from := ""
	if !strings.HasSuffix(r.First, ".1") { // --partial has not seen the earlier ones
		from = "from " + r.First + " "
	}
	signed := fmt.Sprintf("The entries %sup to %s are as %s signed them.", from, r.LastSigned,
		signerDescriptions[r.SignedBy])
	switch {
	case !r.trusted:
		return "These files agree with each other. To prove which service wrote them, add --service-cert."
	case r.EndsEarly != "":
		return signed + " A later file was left out: rename it as said above, and verify again."
	case r.CommittedTo == "":
		return signed + " To prove that they were committed, add --receipt."
	}
	committed := signed + " They are committed up to " + r.CommittedTo + "."
	if r.hasKnownEnd {
		return committed
	}
	return committed + " To rule out an old copy, add --at-least with a recent transaction."
}

// writeService writes which service wrote the ledger, and on what.
func (r *auditResult) writeService(w io.Writer) {
	if r.Fingerprint != "" {
		fmt.Fprintf(w, "  service fingerprint %s\n", r.Fingerprint)
	}
	note := "as the ledger says: `concordat ledger show --node-evidence` verifies the evidence"
	switch {
	case len(r.Platforms) == 0:
		fmt.Fprintln(w, "  platform unknown: these files record no trusted node")
		return
	case slices.Contains(r.Platforms, audit.Virtual):
		note = audit.VirtualWarning
	case slices.Contains(r.Platforms, audit.FirmwareOnly):
		note = audit.FirmwareOnlyWarning
	}
	fmt.Fprintf(w, "  platform %s (%s)\n", strings.Join(r.Platforms, ", "), note)
}

// signerDescriptions describe each kind of signer, for text output.
var signerDescriptions = map[string]string{
	audit.ByService.String():   "the service itself",
	audit.ByNode.String():      "a node that the service endorsed",
	audit.ByNamedNode.String(): "a node that only the ledger names",
}

// writeParts writes who vouches for each part of the ledger.
func (r *auditResult) writeParts(w io.Writer) {
	if !r.trusted {
		fmt.Fprintln(w,
			"  not checked whose ledger this is: name the service's certificate with --service-cert")
	} else if r.Valid {
		fmt.Fprintf(w, "  signed last by %s, which vouches for all before it\n",
			signerDescriptions[r.SignedBy])
	}
	for _, p := range r.Parts[:max(len(r.Parts)-1, 0)] {
		fmt.Fprintf(w,
			"  from %s on written by service %.16s…, signed up to %s by %s, then recovered\n",
			p.First, p.Service, p.Signed, signerDescriptions[p.SignedBy])
	}
}
