package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/receipt"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/auditreport"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/node/tools/audit/receiptfile"
	"concordat/node/tools/cli/cmdutil"
)

type verifyFlags struct {
	serviceCert    string
	untrusted      bool
	recoveryKeys   []string
	snapshots      []string
	receipts       []string
	atLeast        string
	partial        bool
	committed      bool
	nodeSignatures bool
	maxFindings    int

	report, floor string
	allowUnproven bool
	policy        cmdutil.EvidenceFlags
}

func (a *app) ledgerVerifyCmd() *cobra.Command {
	var f verifyFlags
	c := &cobra.Command{
		Use:   "verify DIR...",
		Short: "Verify a ledger, byte by byte",
		Long: "Reads the chunk files of a ledger, also of one that CCF wrote, recomputes every digest and root, and checks every\n" +
			"signature and certificate. It then replays governance, and verifies the evidence of all nodes. Valid means that the\n" +
			"service of the certificate signed the ledger, and that the ledger has all that your follower and your backups have\n" +
			"seen. With members' recovery keys, as many as the threshold asks, private tables are opened and checked too. A finding\n" +
			"names file and offset. Exit code 4 means that the ledger was altered, is incomplete, is not proven to be the service's,\n" +
			"or has a discrepancy or false evidence; a part that is not signed yet is reported, not refused. CCF before version 6\n" +
			"did not sign as the service: --accept-node-signatures. Without a certificate the exit code is 2.\n" +
			"A signed entry may never have been committed: --receipt proves the commit of its transaction and of all before it.\n\n" +
			"A weak platform, such as virtual, is a reservation. With --report or --allow it fails the audit unless --allow names it.\n" +
			"--report writes a page to print and file, and the same as JSON. Give either to the next audit as --floor.",
		Example: "  concordat ledger verify ledger --service-cert service_cert.pem\n" +
			"  concordat ledger verify ledger --service-cert service_cert.pem --report april.html --floor march.html\n" +
			"  concordat ledger verify ledger --recovery-key member0_enc_privk.pem --recovery-key member1_enc_privk.pem",
		Args: atLeastOne("the ledger's directories"),
		RunE: func(c *cobra.Command, args []string) error {
			if !f.untrusted {
				cmdutil.AdoptKnownCert(c)
			}
			if err := a.checkFlagRules(c, verifyRules); err != nil {
				return err
			}
			a.WarnOfTail(args)
			return a.verifyLedger(c, &f, args)
		},
	}
	f.addFlags(c)
	return c
}

func (f *verifyFlags) addFlags(c *cobra.Command) {
	cmdutil.AddKnownCertFlag(c, &f.serviceCert,
		"certificate of the service that the ledger must belong to")
	c.Flags().BoolVar(&f.untrusted, "untrusted", false,
		"use no certificate, and check only that the files agree with each other, as for a foreign ledger or one of CCF 1")
	c.Flags().StringArrayVar(&f.recoveryKeys, "recovery-key", nil,
		"private encryption key of a member; may be repeated")
	c.Flags().StringArrayVar(&f.snapshots, "snapshot", nil,
		"snapshot file to check against the ledger; may be repeated")
	c.Flags().StringArrayVar(&f.receipts, "receipt", nil,
		"receipt whose transaction must be in the ledger, which shows a fork or a cut; may be repeated")
	c.Flags().StringVar(&f.atLeast, "at-least", "",
		"what is known to be committed: "+cmdutil.AtLeastValues+". The ledger must be signed up to its newest transaction, which shows a cut. The default is what your follower and your backups have seen; none does without")
	c.Flags().BoolVar(&f.partial, "partial", false,
		"older chunks are archived elsewhere: start at the first file there is")
	c.Flags().BoolVar(&f.committed, "committed-only", false,
		"leave out files that are not marked as committed")
	c.Flags().BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"accept a ledger that only nodes of the service signed last, as CCF wrote it before version 6: anybody with such a node's key could have written it")
	c.Flags().IntVar(&f.maxFindings, "max-findings", 0,
		"stop listing after so many findings (0: the default)")
	c.Flags().StringVar(&f.report, "report", "",
		"write the report to this file: NAME.html, with NAME.json beside it")
	c.Flags().StringVar(&f.floor, "floor", "",
		"report of an earlier audit, whose history this ledger must continue")
	c.Flags().BoolVar(&f.allowUnproven, "allow-unproven", false,
		"with --report or --allow: accept decisions that cannot be run again")
	f.policy.AddFlags(c)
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
	Valid          bool                `json:"valid"`
	Consistent     bool                `json:"consistent"` // no entry was altered
	Entries        uint64              `json:"entries"`
	Signatures     int                 `json:"signatures"`
	COSESignatures int                 `json:"cose_signatures"`
	Files          int                 `json:"files"`
	First          string              `json:"first"`
	Last           string              `json:"last"`
	LastSigned     string              `json:"last_signed"`
	Root           string              `json:"signed_root"`
	ServiceStatus  string              `json:"service_status,omitempty"`
	Fingerprint    string              `json:"service_fingerprint,omitempty"`
	Platforms      []string            `json:"platforms,omitempty"`
	Services       int                 `json:"services"`
	SignedBy       string              `json:"signed_by"`
	Parts          []auditPart         `json:"parts"`
	Opened         uint64              `json:"entries_opened"`
	Private        uint64              `json:"private_entries_opened"`
	Requests       int                 `json:"member_requests"`
	Receipts       int                 `json:"receipts"`
	Findings       []auditFinding      `json:"findings"`
	Verdicts       []rangeVerdict      `json:"verdicts"`
	Unsigned       string              `json:"unsigned,omitempty"`
	Torn           string              `json:"torn,omitempty"`
	EndsEarly      string              `json:"ends_early,omitempty"`
	Uncovered      []uncoveredRange    `json:"uncovered,omitempty"`
	CommittedTo    string              `json:"commit_proven_to,omitempty"`
	PostQuantum    ledger.Seqno        `json:"post_quantum_from,omitempty"`
	Floor          string              `json:"floor,omitempty"` // if the ledger continues it
	Lacks          []string            `json:"lacks,omitempty"`
	Reaches        []string            `json:"reaches,omitempty"`
	Certificate    string              `json:"certificate,omitempty"`
	Checks         []auditreport.Check `json:"checks,omitempty"`
	Reservations   []string            `json:"reservations,omitempty"`
	Report         *reportSummary      `json:"report,omitempty"`
	// For the text: whether something is wrong, whether the first check has passed, whether the
	// service is trusted, and whether the ledger was compared with a known transaction.
	altered, isSound, trusted, hasKnownEnd bool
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
		"Where signatures of its nodes suffice, add --accept-node-signatures; --untrusted checks the ledger against itself alone")
	errLedgerShort = errors.New("the ledger is not valid, because it lacks what is known to exist: verify a newer or a whole copy. " +
		"If you mean to verify an older copy, name the transaction that it must have with --at-least, or give --at-least none")
)

// newRequest reads all that the flags name, so that a mistake is found before a long audit.
func (a *app) newRequest(c *cobra.Command, f *verifyFlags, dirs []string) (*ledgercheck.Request,
	error) {
	if f.untrusted {
		f.serviceCert = "" // that of a profile
	} else if f.serviceCert == "" {
		return nil, fmt.Errorf("%w, or check only that the files agree with each other: --untrusted",
			cmdutil.ErrNoCert)
	}
	q := &ledgercheck.Request{
		Dirs: dirs, HasPolicy: f.report != "" || len(f.policy.Allow) > 0,
		AllowUnproven: f.allowUnproven,
	}
	var err error
	if q.Options, err = f.auditOptions(cmdutil.CredentialReader(c)); err != nil {
		return nil, err
	}
	q.Options.Progress = a.auditProgress()
	if q.Evidence, err = f.policy.PastPolicy(); err != nil {
		return nil, err
	}
	if q.Options.Floor, err = f.prepareReport(); err != nil {
		return nil, err
	}
	// The committed files end before the newest transactions.
	if !f.untrusted && f.atLeast == "" && !f.committed {
		q.Marks, err = a.FindMarks(c, dirs)
	}
	return q, err
}

func (a *app) verifyLedger(c *cobra.Command, f *verifyFlags, dirs []string) error {
	q, err := a.newRequest(c, f, dirs)
	if err != nil {
		return err
	}
	in, err := ledgercheck.Run(c.Context(), q)
	if err != nil {
		return err
	}
	if id := q.Options.AtLeast; !id.IsZero() && id.Seqno < in.Audit.First.Seqno {
		a.Warn("--at-least names a transaction before these files, so its view is not checked")
	}
	out := newAuditResult(in)
	if !f.untrusted {
		build := a.describeBuild()
		in.Program = auditreport.Program{Version: build.Version, Commit: build.Commit}
		in.Now, in.Exceptions = time.Now(), f.policy.Exceptions()
		if err := out.addReport(in, f); err != nil {
			return err
		}
	}
	if err := a.print(out, out.writeText); err != nil {
		return err
	}
	if out.Report != nil && out.Valid {
		a.Advise("The audit %s. Open %s in a browser to read or print the report.\n"+
			"Keep that file, and pass it to your next audit as --floor.",
			out.Report.Verdict, cmdutil.ShellWord(out.Report.Page))
	}
	return out.exitError()
}

func (r *auditResult) exitError() error {
	switch {
	case r.altered:
		return refused(errLedgerInvalid)
	case len(r.Lacks) > 0:
		return refused(errLedgerShort)
	case !r.isSound:
		return refused(errLedgerUnproven)
	case r.Valid || !r.trusted:
		return nil
	case r.Report != nil:
		return refused(fmt.Errorf("the audit failed: see %s", r.Report.Page))
	}
	return refused(errors.New("the audit failed: `concordat ledger show` with --governance --replay, or with --node-evidence, lists all findings"))
}

// progressStep is the number of bytes between two lines of progress.
const progressStep = 64 << 20

// auditProgress reports on long audits.
func (a *app) auditProgress() func(audit.Progress) {
	next := int64(progressStep)
	return func(p audit.Progress) {
		if p.Read < next-progressStep { // the files are read once more
			next = progressStep
		}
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

func newAuditResult(in *auditreport.Input) *auditResult {
	r, trusted := in.Audit, in.Options.ServiceCert != nil
	out := &auditResult{
		Consistent: !r.Altered(), Lacks: in.Lacks, Reaches: in.Reaches, isSound: in.IsLedgerValid(),
		hasKnownEnd: !in.Options.AtLeast.IsZero() || len(in.Reaches) > 0,
		Entries:     r.Entries, Signatures: r.Signatures,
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
	if floor := in.Options.Floor; floor != nil && r.OK() {
		out.Floor = floor.LastSigned.String()
	}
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
		out.EndsEarly = ledgercheck.DescribeEarlyEnd(e)
	}
	for _, u := range r.Uncovered {
		out.Uncovered = append(out.Uncovered, uncoveredRange{u.File, u.Offset, u.Length, u.What})
	}
	return out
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
	if r.isSound || len(r.Verdicts) == 0 {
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

func (r *auditResult) verdictWord() string {
	switch {
	case r.Valid:
		return "valid"
	case r.altered || len(r.Lacks) > 0 || r.isSound && r.trusted:
		return "NOT valid"
	case r.isSound:
		return "consistent, but of an unknown service"
	}
	return "NOT proven"
}

func (r *auditResult) writeText(w io.Writer) {
	r.writeFindings(w)
	for _, text := range r.Lacks {
		fmt.Fprintf(w, "incomplete: %s\n", escape.Line(text))
	}
	fmt.Fprintf(w, "the ledger is %s: %s in %s, %s to %s, %s (%d COSE)\n", r.verdictWord(),
		escape.Plural(r.Entries, "entry", "entries"), escape.Plural(r.Files, "file", "files"),
		r.First, r.Last, escape.Plural(r.Signatures, "signature", "signatures"), r.COSESignatures)
	r.writeVerdicts(w)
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
	for _, text := range r.Reaches {
		fmt.Fprintf(w, "  has transaction %s\n", escape.Line(text))
	}
	if r.isSound && r.trusted {
		fmt.Fprintf(w, "  %s\n", describeCommit(r.CommittedTo))
	}
	if r.isSound && r.PostQuantum > 0 {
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
	r.writeChecks(w)
	if r.Report == nil && r.exitError() == nil {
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
		return "These files agree with each other. To prove which service wrote them, use --service-cert."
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
	note := "as the ledger says"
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
	} else if r.isSound {
		fmt.Fprintf(w, "  trusting %s\n", escape.Line(r.Certificate))
		fmt.Fprintf(w, "  signed last by %s, which vouches for all before it\n",
			signerDescriptions[r.SignedBy])
	}
	for _, p := range r.Parts[:max(len(r.Parts)-1, 0)] {
		fmt.Fprintf(w,
			"  from %s on written by service %.16s…, signed up to %s by %s, then recovered\n",
			p.First, p.Service, p.Signed, signerDescriptions[p.SignedBy])
	}
}
