package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/node/tools/audit/rowtext"
	"concordat/node/tools/cli/attest"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/enclave/nodeevidence"
)

func (a *app) ledgerCmd() *cobra.Command {
	return a.groupCmd("ledger", "Check and read ledger directories, offline", "",
		"  concordat ledger verify ledger --service-cert service_cert.pem",
		a.ledgerVerifyCmd(), a.ledgerShowCmd())
}

type showFlags struct {
	from, to     ledgerPosition
	transaction  string // instead of from and to
	member       string
	tables       []string
	values, full bool
	recoveryKeys []string
	receipts     []string

	governance, replay bool
	serviceCert        string
	untrusted          bool
	nodeSignatures     bool // with serviceCert
	allowUnproven      bool // with replay
	nodes              bool
	policy             cmdutil.EvidenceFlags // with nodes
}

func (a *app) ledgerShowCmd() *cobra.Command {
	var f showFlags
	c := &cobra.Command{
		Use:   "show DIR...",
		Short: "Print a ledger's entries, or what members did",
		Long: "Prints each entry: transaction id, file and offset, size, time, and the tables it touches. --values prints the rows\n" +
			"too. An entry's time is that of the first signature that covers it. Private tables are encrypted, and only their size\n" +
			"shows. The recovery keys of as many members as the threshold says open them: all tables, of the whole ledger.\n" +
			"Warnings count the entries that could not be opened or have no time, and name those that the files lack.\n\n" +
			"With --service-cert or --recovery-key the ledger is audited first, and each entry is printed with a verdict. A signed\n" +
			"entry may never have been committed: --receipt proves that it was. Exit code 4 means that an entry of the range was\n" +
			"altered, is not proven or may hide a row of --table, and 3 that the one of --transaction is not signed yet.\n\n" +
			"--governance prints what members did instead: every proposal, ballot, withdrawal and acknowledgement, and what was\n" +
			"decided. Each member's signature and each proposal's id are checked again, and each decision must fit its ballots.\n" +
			"--replay also runs the constitution of the time, the ballots and the accepted proposals again. Each discrepancy is\n" +
			"shown with its transaction, and the exit code is then 4. Without a certificate all of the ledger could be forged, the\n" +
			"members too. Code and data that a vote changes are printed as differences. An event with more of them than fit a few\n" +
			"screens begins with a warning, and --full prints all.\n\n" +
			"--node-evidence audits the whole ledger, and verifies the evidence of every node that the service ever had, as of the time when\n" +
			"it was endorsed, or of --at. --governance shows whether the members trusted that code. Exit code 4 means that the\n" +
			"ledger or some evidence does not verify.",
		Example: "  concordat ledger show ledger --transaction 2.145 --service-cert service_cert.pem --recovery-key member0_enc_privk.pem\n  concordat ledger show ledger --table public:ccf.gov.proposals_info --values\n" +
			"  concordat ledger show ledger --governance --replay --service-cert service_cert.pem\n  concordat ledger show ledger --node-evidence --service-cert service_cert.pem",
		Args: atLeastOne("the ledger's directories"),
		RunE: func(c *cobra.Command, args []string) error {
			f.chooseCert(c)
			if err := a.checkFlagRules(c, showRules); err != nil {
				return err
			}
			if err := f.validateAndNormalize(); err != nil {
				return err
			}
			a.WarnOfTail(args)
			switch files := cmdutil.CredentialReader(c); {
			case f.nodes:
				return a.showNodes(&f, files, args)
			case f.governance:
				return a.showGovernance(c.Context(), f, args)
			default:
				return f.explainDamage(a.showLedger(f, files, args))
			}
		},
	}
	f.addFlags(c)
	return c
}

// chooseCert gives the modes that verify the known certificate. A list of entries is audited only
// on request.
func (f *showFlags) chooseCert(c *cobra.Command) {
	if (f.governance || f.nodes) && !f.untrusted {
		cmdutil.AdoptKnownCert(c)
	} else if !c.Flags().Changed("service-cert") {
		f.serviceCert = "" // that of a profile
	}
}

// explainDamage turns an unreadable entry into a verdict, if one was asked for.
func (f *showFlags) explainDamage(err error) error {
	switch {
	case !isCorruptLedger(err):
		return err
	case f.transaction != "":
		return refused(fmt.Errorf("%s was altered, or an entry near it: %w", f.transaction, err))
	case f.needsAudit():
		return refused(fmt.Errorf("the list ends early: %w", err))
	}
	return err
}

func (f *showFlags) needsAudit() bool { return f.serviceCert != "" || len(f.recoveryKeys) > 0 }

func (f *showFlags) addFlags(c *cobra.Command) {
	c.Flags().Var(&f.from, "from",
		"first entry to print: a seqno, a transaction id, or a time as in 2026-03 or 2026-03-01 (UTC)")
	c.Flags().Var(&f.to, "to",
		"last entry to print, in the same forms; a day or month counts whole, and a time of day is the first that is left out")
	c.Flags().StringVar(&f.transaction, "transaction", "",
		"only this transaction, with its rows, as in 2.145")
	c.Flags().StringVar(&f.member, "member", "",
		"only what this member did: the name in the certificate, or the first eight digits of the id")
	c.Flags().StringArrayVar(&f.tables, "table", nil,
		"only this table, and only entries that touch it; may be repeated")
	c.Flags().BoolVar(&f.values, "values", false, "print keys and values")
	c.Flags().BoolVar(&f.full, "full", false,
		"leave nothing out: all code and data with --governance, and otherwise all keys and values")
	c.Flags().StringArrayVar(&f.recoveryKeys, "recovery-key", nil,
		"private encryption key of a member, to print private tables too; may be repeated")
	c.Flags().BoolVar(&f.governance, "governance", false,
		"print and check what members did, from the first entry on")
	c.Flags().BoolVar(&f.replay, "replay", false,
		"with --governance: run the constitution and the ballots again")
	cmdutil.AddKnownCertFlag(c, &f.serviceCert,
		"certificate of the service that must have signed the ledger; only --governance and --node-evidence have a default")
	c.Flags().BoolVar(&f.untrusted, "untrusted", false,
		"do without the certificate of the profile or the folder, as for a foreign ledger")
	c.Flags().StringArrayVar(&f.receipts, "receipt", nil,
		"with --service-cert: receipt that proves the commit of its transaction and of all before it; may be repeated")
	c.Flags().BoolVar(&f.nodeSignatures, "accept-node-signatures", false,
		"with --service-cert: accept a ledger that only nodes of the service signed last, as CCF wrote it before version 6")
	c.Flags().BoolVar(&f.allowUnproven, "allow-unproven", false,
		"with --replay: accept decisions that cannot be run again")
	c.Flags().BoolVar(&f.nodes, "node-evidence", false,
		"verify the evidence of all nodes about their code and machine")
	f.policy.AddFlags(c)
}

// namesPrivateTable reports whether --table asks for rows that are encrypted.
func (f *showFlags) namesPrivateTable() bool {
	return slices.ContainsFunc(f.tables, func(name string) bool { return !ledger.IsPublic(name) })
}

// validateAndNormalize checks the values of the flags against each other.
func (f *showFlags) validateAndNormalize() error {
	switch {
	case f.nodes:
		return f.policy.Validate()
	case f.governance && f.namesPrivateTable():
		return usage("--governance reads no private table: give --table a name that begins with public:, as in %s", tables.Constitution)
	case f.transaction == "":
		f.values = f.values || f.full || len(f.recoveryKeys) > 0
		return f.validateRange()
	}
	if _, err := ledger.ParseTxID(f.transaction); err != nil {
		return usage("--transaction %q: %w", f.transaction, err)
	}
	f.values = true
	return errors.Join(f.from.Set(f.transaction), f.to.Set(f.transaction))
}

// entryView is one entry in the output of ledger show.
type entryView struct {
	ID       string `json:"transaction_id"`
	File     string `json:"file"`
	Offset   int64  `json:"offset"`
	Size     int    `json:"size"`
	Flags    uint8  `json:"flags,omitempty"`
	Claims   string `json:"claims_digest,omitempty"`
	Private  int    `json:"private_bytes"`
	SignedAt string `json:"signed_at,omitempty"`
	entryVerdict
	Tables []tableView `json:"tables"`
}

type tableView struct {
	Name      string            `json:"name"`
	Writes    int               `json:"writes"`
	Removes   int               `json:"removes"`
	Rows      map[string]string `json:"rows,omitempty"`
	Removed   []string          `json:"removed,omitempty"` // keys
	diffLines []string          // diff of the constitution, for text output
}

// errStopWalk ends a walk early.
var errStopWalk = errors.New("enough")

// entryRenderer prints the entries that the flags ask for.
type entryRenderer struct {
	*entrySelection
	unopened int // entries of the range whose private part stays encrypted
	// the constitution after constitutionSeqno, "" if that is unknown
	constitution      string
	constitutionSeqno ledger.Seqno
}

func (a *app) showLedger(f showFlags, files credential.Reader, dirs []string) error {
	d, err := chunk.OpenDir(dirs...)
	if err != nil {
		return err
	}
	selection, err := a.selectEntries(&f, files, dirs, d)
	if err != nil {
		return err
	}
	defer selection.stopTimes()
	v, out := &entryRenderer{entrySelection: selection}, a.newEntryPrinter()
	err = d.WalkParsed(v.from, func(e *ledger.Entry, it chunk.Item) error {
		if it.Seqno > v.to {
			return errStopWalk
		}
		view, err := v.renderEntry(e, it)
		if view == nil || err != nil {
			return err
		}
		return out.printEntry(view, view.writeText)
	})
	if errors.Is(err, errStopWalk) {
		err = nil
	}
	if err == nil && !out.started && !out.json {
		fmt.Fprintln(a.Err,
			"concordat: no entry to show: the folders hold none in this range, or none with a public table of this name (others are encrypted)")
	}
	if err = errors.Join(err, out.closeList()); err != nil {
		return err
	}
	a.Warn(v.describeGaps()...)
	if v.unopened > 0 && (f.namesPrivateTable() || f.values && len(f.tables) == 0) {
		a.Warn(escape.Plural(v.unopened, "entry", "entries") +
			" with private tables could not be opened, so their rows are not listed")
	}
	if err := v.selectionError(); err != nil {
		return err
	}
	if v.unopened > 0 && f.namesPrivateTable() && v.audit != nil {
		return refused(errUnopened)
	}
	return nil
}

var errUnopened = errors.New("the list may lack rows of a private table, which only members' recovery keys open: see --recovery-key, or ask members for a grant and run `concordat disclosure fetch`")

// showNodes verifies the evidence of the nodes in the signed part of a ledger.
func (a *app) showNodes(f *showFlags, files credential.Reader, dirs []string) error {
	o, err := f.auditOptions(files)
	if err != nil {
		return err
	}
	o.Progress = a.auditProgress()
	r, err := ledgercheck.Audit(dirs, o)
	if err != nil {
		return err
	}
	if !r.OK() {
		return refused(fmt.Errorf("the ledger does not verify, so a list of its nodes proves nothing: %s", firstFault(r)))
	}
	nodes := nodeevidence.LedgerNodes{}
	if err := ledgercheck.WalkSigned(dirs, o, r, nodes.AddEntry); err != nil {
		return err
	}
	if f.serviceCert == "" {
		a.Warn("not checked whose ledger this is: name the service's certificate with --service-cert")
	}
	if u := r.Unsigned; u != nil {
		a.Warn(fmt.Sprintf("%s to %s are not signed yet, and were left out", u.First, u.Last))
	}
	if r.EndsEarly != nil {
		a.Warn(ledgercheck.DescribeEarlyEnd(r.EndsEarly))
	}
	return attest.PrintNodes(a.App, nodes, &f.policy)
}

// firstFault returns the first finding that fails an audit.
func firstFault(r *audit.Report) string {
	for _, f := range r.Findings {
		if f.Severity != audit.Odd {
			return f.String()
		}
	}
	return "`concordat ledger verify` says why"
}

// entryPrinter prints entries one at a time, because a ledger does not fit in memory. As JSON it is
// one list, with one entry per line.
type entryPrinter struct {
	w         io.Writer
	printText func(any, func(io.Writer)) error // prints text to w
	json      bool
	started   bool
}

func (a *app) newEntryPrinter() *entryPrinter {
	return &entryPrinter{w: a.Out, printText: a.PrintWrapped, json: a.output == "json"}
}

func (l *entryPrinter) printEntry(v any, text func(io.Writer)) error {
	first := !l.started
	l.started = true
	if !l.json {
		return l.printText(v, text)
	}
	separator := ","
	if first {
		separator = "[\n"
	}
	if _, err := io.WriteString(l.w, separator); err != nil {
		return err
	}
	var line bytes.Buffer
	e := json.NewEncoder(&line)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err := l.w.Write(escape.JSON(line.Bytes()))
	return err
}

func (l *entryPrinter) closeList() (err error) {
	switch {
	case l.json && l.started:
		_, err = io.WriteString(l.w, "]\n")
	case l.json:
		_, err = io.WriteString(l.w, "[]\n")
	}
	return err
}

// renderEntry returns what to print of an entry, nil for nothing.
func (v *entryRenderer) renderEntry(e *ledger.Entry, it chunk.Item) (*entryView, error) {
	at, verdict, selected := v.selectEntry(e, it.Seqno)
	if !selected || v.members != nil &&
		(e.Seqno == 1 || !hasMemberRequest(e.Public.Writes, v.members)) {
		return nil, nil
	}
	s := &entryView{
		SignedAt: formatSignedAt(at), entryVerdict: verdict,
		ID: e.ID().String(), File: it.File, Offset: it.Offset, Size: len(it.Raw),
		Flags: uint8(e.Header.Flags), Private: len(e.Sealed), Tables: []tableView{},
	}
	if !e.Public.Claims.IsZero() {
		s.Claims = e.Public.Claims.Hex()
	}
	writes, whole, err := v.audit.decryptWrites(e)
	if err != nil {
		return nil, &chunk.Error{File: it.File, Offset: it.Offset, Err: err}
	}
	if !whole {
		v.unopened++
	}
	wanted := len(v.flags.tables) == 0
	for _, m := range writes {
		if len(v.flags.tables) == 0 || slices.Contains(v.flags.tables, m.Name) {
			wanted = true
			s.Tables = append(s.Tables, v.flags.renderTable(&m))
		}
	}
	if !wanted {
		return nil, nil
	}
	return s, v.diffConstitution(s, e)
}

// diffConstitution replaces a new constitution by its difference from the one before, in text
// output. After an altered entry it stays whole: a difference from a forged text would hide what
// was changed.
func (v *entryRenderer) diffConstitution(s *entryView, e *ledger.Entry) error {
	i := slices.IndexFunc(s.Tables, func(t tableView) bool {
		return t.Name == tables.Constitution
	})
	if i < 0 || !v.flags.values || v.flags.full || v.audit.isUnsoundBefore(e.Seqno) {
		return nil
	}
	err := v.dir.WalkParsed(max(v.constitutionSeqno+1, v.dir.First()),
		func(old *ledger.Entry, _ chunk.Item) error {
			if old.Seqno >= e.Seqno {
				return errStopWalk
			}
			v.constitution = constitutionAfter(old, v.constitution)
			return nil
		})
	if err != nil && !errors.Is(err, errStopWalk) {
		return err
	}
	old := v.constitution
	if v.constitution, v.constitutionSeqno = constitutionAfter(e, old), e.Seqno; old != "" &&
		old != v.constitution {
		s.Tables[i].diffLines = diff.Render(diff.Texts(old, v.constitution))
	}
	return nil
}

// constitutionAfter returns the constitution after an entry, given the one before it.
func constitutionAfter(e *ledger.Entry, before string) string {
	if row, ok := e.Public.Writes.Single(tables.Constitution); ok {
		return history.RowText(tables.Constitution, row)
	}
	return before
}

// memberRequestTables are the tables that store what members signed or sent, under the member's id.
var memberRequestTables = []string{
	tables.CoseHistoryTable, tables.HistoryTable, tables.MembersAcks, tables.SubmittedSharesTable,
}

// hasMemberRequest reports whether an entry has a request of one of these members.
func hasMemberRequest(ws ledger.WriteSet, members map[string]bool) bool {
	for _, name := range memberRequestTables {
		m, _ := ws.Map(name)
		if slices.ContainsFunc(m.Writes, func(w ledger.Write) bool {
			return members[string(w.Key)]
		}) {
			return true
		}
	}
	return false
}

// minIDPrefixDigits is how much of a member's id is enough to name it.
const minIDPrefixDigits = 8

// findMembers returns the ids of the members that a person means: nil for everybody.
func findMembers(d *chunk.Dir, who string) (map[string]bool, error) {
	if who == "" {
		return nil, nil
	}
	who, found := strings.TrimSuffix(who, "…"), map[string]bool{}
	err := d.WalkParsed(d.First(), func(e *ledger.Entry, _ chunk.Item) error {
		m, _ := e.Public.Writes.Map(tables.MembersCerts)
		for _, w := range m.Writes {
			id := string(w.Key)
			cert, err := keys.ParseCertPEM(bytes.TrimRight(w.Value, "\x00"))
			if len(who) >= minIDPrefixDigits && strings.HasPrefix(id, who) ||
				err == nil && cert.Subject.CommonName == who {
				found[id] = true
			}
		}
		return nil
	})
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("these files name no member %q: give the name in the certificate, or at least %d digits of the id", who, minIDPrefixDigits)
	}
	return found, err
}

func (f *showFlags) renderTable(m *ledger.MapWrites) tableView {
	t := tableView{
		Name: rowtext.Format([]byte(m.Name)), Writes: len(m.Writes), Removes: len(m.Removes),
	}
	if !f.values {
		return t
	}
	t.Rows = map[string]string{}
	for _, w := range m.Writes {
		t.Rows[rowtext.Format(w.Key)] = rowtext.Format(w.Value)
	}
	for _, key := range m.Removes {
		t.Removed = append(t.Removed, rowtext.Format(key))
	}
	return t
}

func (s *entryView) writeText(w io.Writer) {
	fmt.Fprintf(w, "%-10s %s+%d, %d bytes", s.ID, s.File, s.Offset, s.Size)
	if s.Private > 0 {
		fmt.Fprintf(w, ", %d private", s.Private)
	}
	fmt.Fprintln(w)
	if s.SignedAt != "" {
		fmt.Fprintf(w, "           time %s\n", s.SignedAt)
	}
	if s.sentence != "" {
		fmt.Fprintf(w, "           %s\n", s.sentence)
	}
	for _, t := range s.Tables {
		fmt.Fprintf(w, "           %s: %s, %s\n", escape.Exact(t.Name),
			escape.Plural(t.Writes, "write", "writes"),
			escape.Plural(t.Removes, "remove", "removes"))
		for _, line := range t.diffLines {
			fmt.Fprintf(w, "             %s\n", line)
		}
		if t.diffLines != nil && t.Writes+t.Removes == 1 {
			continue
		}
		for _, k := range slices.Sorted(maps.Keys(t.Rows)) {
			fmt.Fprintf(w, "             %s\n", rowtext.WriteLine(k, t.Rows[k]))
		}
		for _, k := range t.Removed {
			fmt.Fprintf(w, "             %s\n", rowtext.RemoveLine(k))
		}
	}
}
