package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/chunk"
	"concordat/node/client/credential"
	"concordat/node/tools/audit/ledgercheck"
	"concordat/node/tools/cli/cmdutil"
)

// Errors printed after the history, which tell where to look.
var (
	errDiscrepancies = errors.New("the history of governance contradicts itself: see the discrepancies")
	errUnproven      = errors.New("some decisions could not be run again, so nothing proves that they followed the rules of their time: see the remarks, or accept them with --allow-unproven")
)

func (a *app) showGovernance(ctx context.Context, f showFlags, dirs []string) error {
	d, err := chunk.OpenDir(dirs...)
	if err != nil {
		return err
	}
	if first := d.First(); first > 1 {
		return fmt.Errorf("the history starts with entry 1, the files given start with entry %d: name the directory that has the older ones too", first)
	}
	selection, err := a.selectEntries(&f, credential.Reader{}, dirs, d)
	if err != nil {
		return err
	}
	defer selection.stopTimes()
	var replayer history.Replayer
	if f.replay {
		r := ledgercheck.NewReplayer()
		defer r.Close()
		replayer = r
	}
	if ctx == nil {
		ctx = context.Background()
	}
	h := &historyPrinter{
		reader: history.New(replayer), names: map[string]string{},
		proposed: map[string]proposalOrigin{},
		out:      a.newEntryPrinter(), entrySelection: selection,
	}
	if h.audit != nil { // the record of members' requests is worth as much as its signature
		if h.signed = h.audit.report; !h.signed.OK() {
			return refused(fmt.Errorf("the service of that certificate did not sign this ledger, or it was altered or cut, so its history proves nothing: %s; --untrusted lists it without a certificate", firstFault(h.signed)))
		}
	}
	readErr := h.walkLedger(ctx, d)
	if err := h.out.printEntry(&h.summary, h.summary.writeText); err != nil {
		return err
	}
	if err := h.out.closeList(); err != nil {
		return err
	}
	if readErr != nil && ctx.Err() != nil {
		return readErr
	}
	if readErr == nil {
		a.Warn(h.describeGaps()...)
	}
	return h.exitError(readErr)
}

// exitError returns the error with the exit code. readErr is the error that ended the reading
// early.
func (h *historyPrinter) exitError(readErr error) error {
	switch {
	case readErr != nil && isCorruptLedger(readErr):
		return refused(fmt.Errorf("the history ends early, since the ledger cannot be read further: %w", readErr))
	case readErr != nil:
		return readErr
	case h.summary.Discrepancies > 0:
		return refused(errDiscrepancies)
	case h.summary.Unproven > 0 && !h.flags.allowUnproven:
		return refused(errUnproven)
	}
	return h.selectionError()
}

// isCorruptLedger reports whether an error means that no service writes such a ledger, and not that
// it could not be read.
func isCorruptLedger(err error) bool {
	return errors.Is(err, history.ErrOrder) || errors.Is(err, ledger.ErrMalformed) ||
		errors.Is(err, chunk.ErrCorrupt) || errors.Is(err, chunk.ErrGap)
}

// historyPrinter prints a history while it reads the ledger.
type historyPrinter struct {
	*entrySelection
	reader *history.Reader
	names  map[string]string // of the members in the events so far, by id
	// proposed has the beginnings of all proposals so far, by id.
	proposed map[string]proposalOrigin
	out      *entryPrinter
	summary  historySummary
	signed   *audit.Report // nil if no check of the signatures was requested
}

// proposalOrigin is who made a proposal, and the transaction.
type proposalOrigin struct{ member, id string }

// historySummary is the last line of a history.
type historySummary struct {
	Kind string `json:"kind"`
	history.Summary
	// SignedTo is the last transaction that the service with the given certificate signed.
	SignedTo string `json:"signed_by_the_service_to,omitempty"`
	// NodeSignedTo is the same, if only a node of it signed last.
	NodeSignedTo string `json:"signed_by_a_node_to,omitempty"`
	// CommittedTo is the last transaction whose commit a receipt proves.
	CommittedTo string `json:"commit_proven_to,omitempty"`
}

func (s *historySummary) setSignedTo(r *audit.Report) {
	s.CommittedTo = formatTxID(r.Committed)
	if r.SignedBy == audit.ByService {
		s.SignedTo = r.LastSigned.String()
	} else {
		s.NodeSignedTo = r.LastSigned.String()
	}
}

func (h *historyPrinter) walkLedger(ctx context.Context, d *chunk.Dir) error {
	defer func() { h.summary.Kind, h.summary.Summary = "summary", h.reader.Summary() }()
	err := d.WalkParsed(1, func(e *ledger.Entry, it chunk.Item) error {
		if h.signed != nil && it.Seqno == h.signed.LastSigned.Seqno &&
			h.reader.Root() == h.signed.SignedRoot {
			h.summary.setSignedTo(h.signed)
		}
		ev, err := h.reader.Entry(ctx, e)
		if err != nil {
			return &chunk.Error{File: it.File, Offset: it.Offset, Err: err}
		}
		if ev != nil && ev.Member != "" {
			h.names[ev.MemberID] = ev.Member
		}
		if ev != nil && ev.Kind == history.Proposal {
			h.proposed[ev.Proposal] = proposalOrigin{ev.MemberID, ev.ID}
		}
		at, verdict, selected := h.selectEntry(e, it.Seqno)
		if ev == nil || !(selected && h.matchesFilter(ev, e)) && len(ev.Discrepancies) == 0 {
			return nil
		}
		view := h.flags.newEventView(ev)
		view.Time, view.entryVerdict = formatSignedAt(at), verdict
		return h.out.printEntry(view, func(w io.Writer) { h.writeEvent(w, view) })
	})
	if err == nil && len(d.Damaged()) > 0 {
		err = d.Damaged()[0]
	}
	if err == nil && h.signed != nil && h.summary.SignedTo+h.summary.NodeSignedTo == "" {
		err = ledgercheck.ErrChanged
	}
	return err
}

// matchesFilter reports whether an event is one that the flags ask for.
func (h *historyPrinter) matchesFilter(ev *history.Event, e *ledger.Entry) bool {
	touched := func(m ledger.MapWrites) bool { return slices.Contains(h.flags.tables, m.Name) }
	return (h.members == nil || h.members[ev.MemberID]) &&
		(len(h.flags.tables) == 0 || slices.ContainsFunc(e.Public.Writes, touched))
}

// Limits of the code and data that are printed for one event, without --full.
const (
	maxEventLines        = 200
	maxEventBytes        = 32 << 10
	maxInlineBallotBytes = 120 // bytes of a script that is printed on one line
)

// eventView is an event with the code and data that its lines summarise. Its Incomplete names only
// what is not among Diffs.
type eventView struct {
	*history.Event
	// Time is that of the entry. The event's SignedAt is by the member's clock.
	Time string `json:"time,omitempty"`
	entryVerdict
	Diffs   []history.Diff `json:"diffs,omitempty"`
	omitted int            // lines
}

// newEventView returns as much of an event as the flags ask for.
func (f *showFlags) newEventView(ev *history.Event) *eventView {
	maxLines, maxBytes := maxEventLines, maxEventBytes
	if f.full {
		maxLines, maxBytes = math.MaxInt, math.MaxInt
	}
	if len(ev.Ballot) > maxInlineBallotBytes {
		ev.Details = append(ev.Details, history.Detail{Title: "the ballot", New: ev.Ballot + "\n"})
	}
	diffs, omitted := history.Diffs(ev.Details, maxLines, maxBytes)
	ev.Incomplete = omitted.Titles
	return &eventView{Event: ev, Diffs: diffs, omitted: omitted.Lines}
}

// writeEvent prints an event. If it is incomplete, that comes first.
func (h *historyPrinter) writeEvent(w io.Writer, s *eventView) {
	if s.Incomplete != "" {
		fmt.Fprintln(w, diff.IncompleteWarning(s.omitted,
			fmt.Sprintf("--full prints all of %s: %s", s.ID, s.Incomplete)))
	}
	h.writeEventSummary(w, s.Event)
	if s.Time != "" {
		fmt.Fprintf(w, "%10stime of the entry %s\n", "", s.Time)
	}
	if s.Verdict != "" && s.Verdict != audit.Proven.String() {
		fmt.Fprintf(w, "%10sthe entry is %s\n", "", s.sentence)
	}
	for _, d := range s.Diffs {
		fmt.Fprintf(w, "%10s%s:\n", "", d.Title)
		for _, line := range d.Lines {
			fmt.Fprintf(w, "%12s%s\n", "", line)
		}
	}
}

// formatMember returns a name, which nothing proves, and enough of the id, which counts.
func (h *historyPrinter) formatMember(id string) string {
	if name := h.names[id]; name != "" {
		return name + " (" + cmdutil.ShortID(id) + ")"
	}
	return cmdutil.ShortID(id)
}

// writeEventSummary prints an event: the heading, and one line for each detail.
func (h *historyPrinter) writeEventSummary(w io.Writer, ev *history.Event) {
	fmt.Fprintf(w, "%-9s %s\n", ev.ID, ev.Heading())
	detail := func(format string, args ...any) {
		fmt.Fprintf(w, "%10s"+format+"\n", append([]any{""}, args...)...)
	}
	switch {
	case ev.Kind == history.Proposal:
		detail("id %s, signed %s", ev.Proposal,
			cmp.Or(ev.SignedAt, "at a time that is not recorded"))
	case ev.SignedAt != "":
		detail("signed %s", ev.SignedAt)
	}
	if ev.Kind == history.Proposal && ev.ProposerTitle != "" {
		detail("proposer's title: %s", action.Quote(ev.ProposerTitle))
	}
	if ev.ProposerReason != "" {
		detail("proposer's reason:")
	}
	for _, line := range action.QuoteBlock(ev.ProposerReason) {
		detail("  %s", line)
	}
	for _, f := range action.Fold(ev.Actions) {
		detail("%d. %s%s", f.First+1, ev.Actions[f.First], f.Suffix())
	}
	if ev.Ballot != "" && ev.Vote == "" && len(ev.Ballot) <= maxInlineBallotBytes {
		detail("script: %s", escape.Line(ev.Ballot))
	}
	if ev.State != "" && ev.State != "Open" {
		detail("%s", ev.State+h.formatVotes(ev))
		if by, ok := h.proposed[ev.Proposal]; ok && by.id != ev.ID {
			detail("proposed by %s in %s", h.formatMember(by.member), by.id)
		}
	}
	for _, id := range ev.Dropped {
		detail("proposal %s is dropped", cmdutil.ShortID(id))
	}
	for _, list := range []struct {
		lines []string
		lead  string
	}{{ev.Effects, ""}, {ev.Remarks, "remark: "}, {ev.Discrepancies, "DISCREPANCY: "}} {
		for _, s := range list.lines {
			detail("%s%s", list.lead, s)
		}
	}
}

func (h *historyPrinter) formatVotes(ev *history.Event) string {
	var b strings.Builder
	for i, member := range slices.Sorted(maps.Keys(ev.Votes)) {
		separator := ", "
		if i == 0 {
			separator = ": "
		}
		fmt.Fprintf(&b, "%s%s %s", separator, h.formatMember(member), ev.Votes[member])
	}
	return b.String()
}

func (s *historySummary) writeText(w io.Writer) {
	open := s.Proposals
	states := ""
	for _, state := range slices.Sorted(maps.Keys(s.States)) {
		open -= s.States[state]
		states += fmt.Sprintf("%d %s, ", s.States[state], state)
	}
	fmt.Fprintf(w, "%s, to %s; proposals: %d (%s%d Open)\n",
		escape.Plural(s.Entries, "entry", "entries"), s.Last, s.Proposals, states, open)
	fmt.Fprintf(w, "  signed requests verified: %d", s.Requests)
	if s.Older > 0 {
		fmt.Fprintf(w, "; verified, of an older form: %d", s.Older)
	}
	if s.Replayed > 0 {
		fmt.Fprintf(w, "; run again: %d", s.Replayed)
	}
	fmt.Fprintf(w, "\n  discrepancies: %d\n", s.Discrepancies)
	if s.Unproven > 0 {
		fmt.Fprintf(w, "  decisions that could not be run again: %d\n", s.Unproven)
	}
	switch {
	case s.NodeSignedTo != "":
		fmt.Fprintf(w, "  signed by a node of the service of the certificate given, up to %s\n",
			s.NodeSignedTo)
	case s.SignedTo == "":
		fmt.Fprintln(w,
			"  not checked whose ledger this is: name the service's certificate with --service-cert")
	default:
		fmt.Fprintf(w, "  signed by the service of the certificate given, up to %s\n", s.SignedTo)
	}
	if s.SignedTo+s.NodeSignedTo != "" {
		fmt.Fprintf(w, "  %s\n", describeCommit(s.CommittedTo))
	}
}
