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
	"time"

	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/chunk"
	"concordat/node/attest"
	"concordat/node/client/credential"
	"concordat/node/cluster"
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
	from, to, err := f.span(d)
	if err != nil {
		return err
	}
	var again history.Replayer
	if f.replay {
		r := replay.New()
		defer r.Close()
		r.VerifySNP(cluster.ForScripts(cluster.Verifiers(attest.FormatSNP, time.Now)))
		again = r
	}
	if ctx == nil {
		ctx = context.Background()
	}
	h := &historian{
		reader: history.New(again), names: map[string]string{}, proposed: map[string]origin{},
		out: a.entries(), flags: f, from: from, to: to,
	}
	if h.members, err = membersNamed(d, f.member); err != nil {
		return err
	}
	if f.serviceCert != "" {
		if h.signed, err = a.signedBy(&f, dirs); err != nil {
			return err
		}
	}
	broken := h.read(ctx, d)
	if err := h.out.put(&h.sum, h.sum.write); err != nil {
		return err
	}
	if err := h.out.end(); err != nil {
		return err
	}
	if broken != nil && ctx.Err() != nil {
		return broken
	}
	return h.verdict(broken)
}

// verdict returns the error with the exit code. broken is the error that ended the reading early.
func (h *historian) verdict(broken error) error {
	switch {
	case broken != nil && damaged(broken):
		return refused(fmt.Errorf("the history ends early, since the ledger cannot be read further: %w", broken))
	case broken != nil:
		return broken
	case h.sum.Discrepancies > 0:
		return refused(errDiscrepancies)
	case h.sum.Unproven > 0 && !h.flags.unproven:
		return refused(errUnproven)
	}
	return nil
}

// signedBy audits a ledger, because the record of members' requests is worth as much as the
// signature over it.
func (a *app) signedBy(f *showFlags, dirs []string) (*audit.Report, error) {
	cert, err := credential.Reader{}.Cert(f.serviceCert)
	if err != nil {
		return nil, fmt.Errorf("the service's certificate: %w", err)
	}
	r, err := audit.Verify(dirs, audit.Options{
		ServiceCert: cert, NodeSignatures: f.nodeSigned, Progress: a.auditProgress(),
	})
	if err != nil {
		return nil, err
	}
	if !r.OK() || r.LastSigned.IsZero() {
		return nil, refused(errors.New("the service of that certificate did not sign this ledger, or it was altered or cut, so its history proves nothing: `concordat ledger verify` says why"))
	}
	return r, nil
}

// errChanged: the ledger changed between the audit and the reading.
var errChanged = errors.New("the ledger's files changed while they were read: copy them, and read the copy")

// damaged reports whether an error means that no service writes such a ledger, and not that it
// could not be read.
func damaged(err error) bool {
	return errors.Is(err, history.ErrOrder) || errors.Is(err, ledger.ErrMalformed) ||
		errors.Is(err, chunk.ErrCorrupt) || errors.Is(err, chunk.ErrGap)
}

// historian prints a history while it reads the ledger.
type historian struct {
	reader *history.Reader
	names  map[string]string // of the members in the events so far, by id
	// proposed has the beginnings of all proposals so far, by id.
	proposed map[string]origin
	out      *entryList
	flags    showFlags
	from     ledger.Seqno
	to       ledger.Seqno
	members  map[string]bool // whose events are wanted; nil for all
	sum      historySummary
	signed   *audit.Report // nil if no check of the signatures was requested
}

// origin is who made a proposal, and the transaction.
type origin struct{ member, id string }

// historySummary is the last line of a history.
type historySummary struct {
	Kind string `json:"kind"`
	history.Summary
	// SignedTo is the last transaction that the service with the given certificate signed.
	SignedTo string `json:"signed_by_the_service_to,omitempty"`
	// NodeSignedTo is the same, if only a node of it signed last.
	NodeSignedTo string `json:"signed_by_a_node_to,omitempty"`
}

func (s *historySummary) signedTo(r *audit.Report) {
	if r.SignedBy == audit.ByService {
		s.SignedTo = r.LastSigned.String()
	} else {
		s.NodeSignedTo = r.LastSigned.String()
	}
}

func (h *historian) read(ctx context.Context, d *chunk.Dir) error {
	defer func() { h.sum.Kind, h.sum.Summary = "summary", h.reader.Summary() }()
	err := d.WalkParsed(1, func(e *ledger.Entry, it chunk.Item) error {
		if h.signed != nil && it.Seqno == h.signed.LastSigned.Seqno &&
			h.reader.Root() == h.signed.SignedRoot {
			h.sum.signedTo(h.signed)
		}
		ev, err := h.reader.Entry(ctx, e)
		if err != nil {
			return &chunk.Error{File: it.File, Offset: it.Offset, Err: err}
		}
		if ev != nil && ev.Member != "" {
			h.names[ev.MemberID] = ev.Member
		}
		if ev != nil && ev.Kind == history.Proposal {
			h.proposed[ev.Proposal] = origin{ev.MemberID, ev.ID}
		}
		if ev == nil || !h.wants(ev, e) && len(ev.Discrepancies) == 0 {
			return nil
		}
		shown := h.flags.event(ev)
		return h.out.put(shown, func(w io.Writer) { h.write(w, shown) })
	})
	if err == nil && len(d.Damaged()) > 0 {
		err = d.Damaged()[0]
	}
	if err == nil && h.signed != nil && h.sum.SignedTo+h.sum.NodeSignedTo == "" {
		err = errChanged
	}
	return err
}

// wants reports whether an event is one that the flags ask for.
func (h *historian) wants(ev *history.Event, e *ledger.Entry) bool {
	touched := func(m ledger.MapWrites) bool { return slices.Contains(h.flags.tables, m.Name) }
	return e.Seqno >= h.from && e.Seqno <= h.to && (h.members == nil || h.members[ev.MemberID]) &&
		(len(h.flags.tables) == 0 || slices.ContainsFunc(e.Public.Writes, touched))
}

// Limits of the code and data that are printed for one event, without --full.
const (
	maxEventLines = 200
	maxEventBytes = 32 << 10
	maxBallot     = 120 // bytes of a script that is printed on one line
)

// shownEvent is an event with the code and data that its lines summarise. Its Incomplete names only
// what is not among Diffs.
type shownEvent struct {
	*history.Event
	Diffs   []history.Diff `json:"diffs,omitempty"`
	omitted int            // lines
}

// event returns as much of an event as the flags ask for.
func (f *showFlags) event(ev *history.Event) *shownEvent {
	maxLines, maxBytes := maxEventLines, maxEventBytes
	if f.full {
		maxLines, maxBytes = math.MaxInt, math.MaxInt
	}
	if len(ev.Ballot) > maxBallot {
		ev.Details = append(ev.Details, history.Detail{Title: "the ballot", New: ev.Ballot + "\n"})
	}
	diffs, omitted := history.Diffs(ev.Details, maxLines, maxBytes)
	ev.Incomplete = omitted.Titles
	return &shownEvent{ev, diffs, omitted.Lines}
}

// write prints an event. If it is incomplete, that comes first.
func (h *historian) write(w io.Writer, s *shownEvent) {
	if s.Incomplete != "" {
		fmt.Fprintln(w, diff.Incomplete(s.omitted,
			fmt.Sprintf("--full prints all of %s: %s", s.ID, s.Incomplete)))
	}
	h.event(w, s.Event)
	for _, d := range s.Diffs {
		fmt.Fprintf(w, "%10s%s:\n", "", d.Title)
		for _, line := range d.Lines {
			fmt.Fprintf(w, "%12s%s\n", "", line)
		}
	}
}

// member returns a name, which nothing proves, and enough of the id, which counts.
func (h *historian) member(id string) string {
	if name := h.names[id]; name != "" {
		return name + " (" + cmdutil.Short(id) + ")"
	}
	return cmdutil.Short(id)
}

// event prints an event: the heading, and one line for each detail.
func (h *historian) event(w io.Writer, ev *history.Event) {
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
	for i, action := range ev.Actions {
		detail("%d. %s", i+1, action)
	}
	if ev.Ballot != "" && ev.Vote == "" && len(ev.Ballot) <= maxBallot {
		detail("script: %s", escape.Line(ev.Ballot))
	}
	if ev.State != "" && ev.State != "Open" {
		detail("%s", ev.State+h.votes(ev))
		if by, ok := h.proposed[ev.Proposal]; ok && by.id != ev.ID {
			detail("proposed by %s in %s", h.member(by.member), by.id)
		}
	}
	for _, id := range ev.Dropped {
		detail("proposal %s is dropped", cmdutil.Short(id))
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

func (h *historian) votes(ev *history.Event) string {
	var b strings.Builder
	for i, member := range slices.Sorted(maps.Keys(ev.Votes)) {
		separator := ", "
		if i == 0 {
			separator = ": "
		}
		fmt.Fprintf(&b, "%s%s %s", separator, h.member(member), ev.Votes[member])
	}
	return b.String()
}

func (s *historySummary) write(w io.Writer) {
	open := s.Proposals
	states := ""
	for _, state := range slices.Sorted(maps.Keys(s.States)) {
		open -= s.States[state]
		states += fmt.Sprintf("%d %s, ", s.States[state], state)
	}
	fmt.Fprintf(w, "%d entries, to %s; proposals: %d (%s%d Open)\n", s.Entries, s.Last,
		s.Proposals, states, open)
	fmt.Fprintf(w, "  signed requests verified: %d", s.Requests)
	if s.Older > 0 {
		fmt.Fprintf(w, "; verified, of an older form: %d", s.Older)
	}
	if s.Replayed > 0 {
		fmt.Fprintf(w, "; run again: %d", s.Replayed)
	}
	fmt.Fprintf(w, "\n  discrepancies: %d\n", s.Discrepancies)
	if s.Unproven > 0 {
		fmt.Fprintf(w, "  decisions of old releases that could not be run again: %d\n", s.Unproven)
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
}
