package explorer

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/history"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/escape"
	"concordat/ledger/receipt"
	"concordat/node/tools/audit/appwords"
)

// queryRange returns the entries that a query asks for.
func (x *Explorer) queryRange(q *Query) (seqnoRange, error) {
	s, err := x.days.seqnosBetween(q.From, q.To)
	switch {
	case q.At != 0 && q.Newest:
		s.to = min(s.to, q.At)
	case q.At != 0:
		s.from = max(s.from, q.At)
	}
	return s, err
}

// Transactions returns a page of transactions.
func (x *Explorer) Transactions(ctx context.Context, q Query) (*Page[Row], error) {
	s, err := x.queryRange(&q)
	if err != nil {
		return nil, err
	}
	p := &Page[Row]{Items: []Row{}}
	p.Next, err = x.walkEntries(ctx, s, q.Newest, maxBlocks,
		func(at ledger.Seqno, e *ledger.Entry) bool {
			row := x.describeEntry(at, e)
			if !q.matchesTime(row.Time, &p.Untimed) {
				return true
			}
			if q.Table != "" && !ledger.IsPublic(q.Table) && row.Private > 0 {
				p.Unopened++
			}
			if !q.matchesRow(&row, x.eventAt(at)) {
				return true
			}
			if q.foldsRow(&row) {
				p.Folded++
				return true
			}
			if len(p.Items) == q.pageSize() {
				return false
			}
			p.Items = append(p.Items, row)
			return true
		})
	return p, err
}

func (q *Query) matchesRow(r *Row, ev *history.Event) bool {
	return (q.Kind == "" || q.Kind == r.Kind) && (q.Verdict == "" || q.Verdict == r.Verdict) &&
		(q.Table == "" || slices.Contains(r.Tables, q.Table)) && q.matchesEvent(ev)
}

// foldsRow reports whether a row is a signature that tells nothing. One with a fault stays.
func (q *Query) foldsRow(r *Row) bool {
	return q.FoldSignatures && q.Kind == "" && r.Kind == Signature &&
		(r.Verdict == audit.Proven.String() || r.Verdict == consistent)
}

// matchesEvent reports whether an event is of the member and about the proposal that are wanted.
func (q *Query) matchesEvent(ev *history.Event) bool {
	if q.Member == "" && q.Proposal == "" {
		return true
	}
	return ev != nil && (q.Member == "" || matchesMember(q.Member, ev)) &&
		(q.Proposal == "" || q.Proposal == ev.Proposal || slices.Contains(ev.Dropped, q.Proposal))
}

// matchesMember reports whether a person means the member of an event.
func matchesMember(who string, ev *history.Event) bool {
	return who == ev.Member || len(who) >= minIDPrefix && strings.HasPrefix(ev.MemberID, who)
}

// Events returns a page of what members did, with each vote and its signature.
func (x *Explorer) Events(q Query) (*Page[*GovernanceEvent], error) {
	s, err := x.queryRange(&q)
	if err != nil {
		return nil, err
	}
	p := &Page[*GovernanceEvent]{Items: []*GovernanceEvent{}}
	for i := range x.events {
		ev := x.events[i]
		if q.Newest {
			ev = x.events[len(x.events)-1-i]
		}
		if !s.contains(ev.seqno) || !q.matchesEvent(ev.Event) ||
			!q.matchesTime(x.signedAt(ev.seqno), &p.Untimed) {
			continue
		}
		if len(p.Items) == q.pageSize() {
			p.Next = ev.seqno
			break
		}
		p.Items = append(p.Items, x.describeEvent(ev.seqno))
	}
	return p, nil
}

// describeEvent returns what a transaction did in governance, nil for nothing.
func (x *Explorer) describeEvent(seqno ledger.Seqno) *GovernanceEvent {
	ev := x.eventAt(seqno)
	if ev == nil {
		return nil
	}
	d := &GovernanceEvent{
		Event: ev, Verdict: x.verdictName(x.report.Of(seqno)), Time: x.signedAt(seqno),
	}
	for _, id := range slices.Sorted(maps.Keys(ev.Votes)) {
		d.Voters = append(d.Voters, fmt.Sprintf("%s (%.8s): %s", x.memberNames[id], id,
			ev.Votes[id]))
	}
	return d
}

// describeEntry describes an entry in a list.
func (x *Explorer) describeEntry(seqno ledger.Seqno, e *ledger.Entry) Row {
	r := Row{Seqno: seqno, Verdict: x.verdictName(x.report.Of(seqno)), Tables: []string{}}
	if e == nil {
		r.ID, r.Kind, r.Sentence = fmt.Sprintf("?.%d", seqno), Unreadable, "cannot be read"
		return r
	}
	r.ID, r.Size, r.Private, r.Time = e.ID().String(), len(e.Raw), len(e.Sealed), x.signedAt(seqno)
	for _, m := range e.Public.Writes {
		r.Tables = append(r.Tables, escape.Exact(m.Name))
	}
	own := slices.ContainsFunc(r.Tables, isFrameworkTable)
	switch ev := x.eventAt(seqno); {
	case receipt.IsSignature(e.Public.Writes):
		r.Kind, r.Sentence = Signature, "signs everything before it"
	case ev != nil:
		r.Kind, r.Sentence = Governance, ev.Heading()
		r.Actions, r.ProposerTitle = actionNames(ev), ev.ProposerTitle
	case own:
		r.Kind, r.Sentence = Service, "the service's own records"
	default:
		r.Kind, r.Sentence = Application, describeAppWrites(&r, e.Public.Writes)
	}
	return r
}

// actionNames returns the names with which the lines of a proposal's actions begin, each once.
func actionNames(ev *history.Event) (names []string) {
	for _, line := range ev.Actions {
		end := strings.IndexAny(line+" ", " :")
		if !slices.Contains(names, line[:end]) {
			names = append(names, line[:end])
		}
	}
	return names
}

// describeAppWrites says what a built-in application did, or else which tables an application
// changed.
func describeAppWrites(r *Row, public ledger.WriteSet) string {
	var says []string
	for i := range public {
		says = append(says, appwords.Describe(&public[i])...)
	}
	if len(says) > 0 {
		return strings.Join(says, "; ")
	}
	list := slices.Clone(r.Tables)
	if r.Private > 0 {
		list = append(list, "private tables")
	}
	return "changes " + strings.Join(list, ", ")
}
