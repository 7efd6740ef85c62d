// Package alert decides what a follower tells the people of its organisation.
//
// A Board gets what the follower sees, again and again, and keeps the alerts that hold. It is pure.
// It measures durations with a clock that only runs forward, so a wall clock that jumps raises and
// ends nothing, except what is about dates: the ends of certificates, and the jump itself.
package alert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"concordat/governance/certs"
	"concordat/governance/organisation/owners"
	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// Kind is what an alert is about.
type Kind string

// The kinds of alerts.
const (
	Fork        Kind = "fork"
	TurnedBack  Kind = "turned_back" // a service lacks what the follower saw
	Weaker      Kind = "evidence_weaker"
	Still       Kind = "stands_still"
	Lag         Kind = "lag"
	Trouble     Kind = "trouble" // of the follower, or with a node
	OtherRoot   Kind = "other_root"
	Code        Kind = "code_changed"
	Certificate Kind = "certificate"
	Vote        Kind = "vote"
	Clock       Kind = "clock"
	Recovered   Kind = "recovered" // no Board has it, and it changes no exit code
)

// Kinds returns all kinds, the most urgent first.
func Kinds() []Kind {
	return []Kind{
		Fork, TurnedBack, Weaker, Still, Lag, Trouble, OtherRoot, Code, Certificate, Vote, Clock,
		Recovered,
	}
}

// IsCritical reports whether alerts of the kind mean that the ledger cannot be trusted as before.
func (k Kind) IsCritical() bool { return k == Fork || k == TurnedBack || k == Weaker }

// Alert is one thing that a person should look at. Kind and Subject identify it.
type Alert struct {
	Kind    Kind      `json:"kind"`
	Subject string    `json:"subject,omitempty"`
	Text    string    `json:"text"` // safe to print
	Since   time.Time `json:"since"`
	// TTL is how long an alert about an event stays. It is 0 for one that ends with its cause.
	TTL time.Duration `json:"left_nanoseconds,omitempty"`
}

// New returns an alert that holds as long as each Observation has it.
func New(kind Kind, subject, format string, args ...any) Alert {
	return Alert{
		Kind: kind, Subject: escape.Line(subject), Text: escape.Line(fmt.Sprintf(format, args...)),
	}
}

func (a Alert) hasSameKey(b Alert) bool { return a.Kind == b.Kind && a.Subject == b.Subject }

// Now is one reading of both clocks.
type Now struct {
	Wall time.Time
	Run  time.Duration // since any fixed moment
}

// Observation is what a follower sees at one time.
type Observation struct {
	// Verified is the end of its copy. Committed is the highest seqno that it has heard of.
	Verified, Committed ledger.Seqno
	// IsStarting means that no source has answered or failed yet, so Committed says nothing.
	// HasEnded means that the follower has read its sources to their ends, and stops.
	IsStarting, HasEnded bool
	// HasPrimary is true if a node of the open service responds and knows a primary.
	HasPrimary   bool
	Nodes        Nodes
	Certificates []certs.Certificate
	// PendingVotes describes the open proposals without this member's ballot, by id.
	PendingVotes map[string]string
	// Owners name the nodes in the texts of alerts.
	Owners owners.Names
	// Found are alerts that the follower raises itself.
	Found []Alert

	agreed Nodes // see AddConsent
}

// Nodes says how far the trusted nodes can be trusted.
type Nodes struct {
	// Code has a node for each code that runs.
	Code map[string]string `json:"code"`
	// Flaws are in evidence, or members accept them. Each has a sentence.
	Flaws map[string]string `json:"flaws"`
	// Floors are the lowest versions that members accept.
	Floors map[string]uint64 `json:"floors"`
}

const (
	// eventTTL is how long an alert about an event stays, so that a daily check finds it.
	eventTTL = 25 * time.Hour
	// maxClockSkew is the least difference between the two clocks that is reported.
	maxClockSkew = time.Minute
)

// Board has the alerts of one follower. One goroutine uses it. As JSON it keeps what must outlast a
// restart.
//
// An alert is absent or raised. One about a condition is raised by the first observation that shows
// its cause, and ends with the first that does not. One about an event (Left > 0) is raised by a
// change between two observations, and ends when Left has run out. Invariant: no two alerts have
// the same Kind and Subject, and Since does not change while an alert is raised.
type Board struct {
	Alerts []Alert `json:"alerts"`
	// Known are the nodes as last seen. It is nil until the follower has caught up once.
	Known *Nodes `json:"known,omitempty"`
	// KnownAt is the end of the copy at that time.
	KnownAt ledger.Seqno `json:"known_at,omitempty"`
	// AlertTimeout is how long a service may have no primary, and a follower may lag.
	AlertTimeout time.Duration `json:"-"`

	last           *Now
	withoutPrimary time.Duration // without a primary
	target         ledger.Seqno  // the oldest commit that the follower has heard of and not reached
	lag            time.Duration // since it heard of the target
}

// Update records the next observation, and returns the alerts that begin and those that end with
// it.
func (b *Board) Update(s *Observation, now Now) (raised, ended []Alert) {
	elapsed, events := b.advanceClock(now)
	wasLagging := b.lag > b.AlertTimeout
	caughtUp := b.trackProgress(s, elapsed)
	isCurrent := s.HasEnded ||
		!s.IsStarting && (s.Verified >= s.Committed || caughtUp && !wasLagging)
	// A copy that is fetched or audited again shows the nodes of the past.
	if caughtUp || b.Known != nil && s.Verified >= b.KnownAt {
		if b.Known != nil {
			events = append(events, b.Known.changeAlerts(&s.Nodes)...)
		}
		if len(s.Nodes.Code) > 0 {
			b.Known, b.KnownAt = &s.Nodes, s.Verified
		}
	}
	events = slices.DeleteFunc(events, s.isAgreed)
	next := slices.Concat(s.Found, b.conditionAlerts(s),
		b.stateAlerts(s, now.Wall, isCurrent), events)
	for i, a := range next {
		if a.Kind != Vote { // that one quotes the proposer
			next[i].Text = s.Owners.Label(a.Text)
		}
	}
	for _, a := range b.Alerts {
		a.TTL -= elapsed
		if a.TTL > 0 && !(a.Kind == Code && s.isAgreed(a)) {
			next = append(next, a)
		}
	}
	return b.replaceAlerts(next, now.Wall)
}

// CountDowntime counts the time between two runs of a follower, so that alerts about events also
// end for one that cron starts. Only the wall clock knows that time, so at most half of eventTTL
// counts.
func (b *Board) CountDowntime(d time.Duration) {
	for i := range b.Alerts {
		b.Alerts[i].TTL = max(b.Alerts[i].TTL-min(max(d, 0), eventTTL/2), 0)
	}
}

// advanceClock returns the time since the last observation, and an alert if the wall clock
// disagrees.
func (b *Board) advanceClock(now Now) (elapsed time.Duration, events []Alert) {
	last := b.last
	now.Wall = now.Wall.Round(0)
	b.last = &now
	if last == nil {
		return 0, nil
	}
	elapsed = max(now.Run-last.Run, 0)
	if off := now.Wall.Sub(last.Wall.Add(elapsed)); off.Abs() > maxClockSkew {
		events = append(events, newEventAlert(time.Hour, Clock, "",
			"the clock of this machine jumped by %s: check it, since certificates expire by it",
			off.Round(time.Second)))
	}
	return elapsed, events
}

func newEventAlert(ttl time.Duration, kind Kind, subject, format string, args ...any) Alert {
	a := New(kind, subject, format, args...)
	a.TTL = ttl
	return a
}

// trackProgress measures how long the service has no primary and the follower lags. A busy service
// is always a little ahead, so the lag is the age of the oldest commit that is not verified.
func (b *Board) trackProgress(s *Observation, elapsed time.Duration) (caughtUp bool) {
	b.withoutPrimary += elapsed
	if s.HasPrimary {
		b.withoutPrimary = 0
	}
	b.target = min(b.target, s.Committed)
	if s.Verified < b.target {
		b.lag += elapsed
		return false
	}
	caughtUp = b.target > 0 || s.Committed > 0 && s.Verified >= s.Committed
	b.target, b.lag = s.Committed, 0
	if s.IsStarting { // the service may be far beyond the commit that the follower remembers
		b.target = 0
	}
	return caughtUp
}

// conditionAlerts returns the alerts whose causes are in the observation.
func (b *Board) conditionAlerts(s *Observation) (list []Alert) {
	if b.withoutPrimary > b.AlertTimeout {
		list = append(list, New(Still, "",
			"the service stands still: no node is open and knows a primary; ask its operators"))
	}
	if b.lag > b.AlertTimeout {
		list = append(list, New(Lag, "",
			"the follower lags: it has verified up to %d, and %d is committed", s.Verified, s.Committed))
	}
	return list
}

// stateAlerts returns the alerts about the tables of the follower's copy. A copy that is not
// current shows the past, so it raises none, and only keeps those that are raised.
func (b *Board) stateAlerts(s *Observation, wall time.Time, isCurrent bool) (list []Alert) {
	for _, w := range certs.Warnings(s.Certificates, wall) {
		list = append(list, New(Certificate, string(w.Kind)+" "+w.Name, "%s", w.Message))
	}
	for id, title := range s.PendingVotes {
		list = append(list, New(Vote, id, "proposal %.8s waits for your vote: %s", id, title))
	}
	return slices.DeleteFunc(list, func(a Alert) bool {
		return !isCurrent && !slices.ContainsFunc(b.Alerts, a.hasSameKey)
	})
}

// changeAlerts returns alerts about what is new or weaker in the next nodes.
func (n *Nodes) changeAlerts(next *Nodes) (list []Alert) {
	for code, node := range next.Code {
		if _, known := n.Code[code]; !known {
			list = append(list, newEventAlert(eventTTL, Code, code,
				"node %.8s runs other code than the nodes before it: %s", node, code))
		}
	}
	for flaw, text := range next.Flaws {
		if _, known := n.Flaws[flaw]; !known {
			list = append(list, newEventAlert(eventTTL, Weaker, flaw, "evidence got weaker: %s",
				text))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(next.Floors)) {
		if was, now := n.Floors[name], next.Floors[name]; now < was {
			list = append(list, newEventAlert(eventTTL, Weaker, name,
				"evidence got weaker: members accept version %d of %s, and demanded %d", now, name, was))
		}
	}
	return list
}

// replaceAlerts makes these the alerts. Of two with one identity the first counts.
func (b *Board) replaceAlerts(next []Alert, wall time.Time) (raised, ended []Alert) {
	slices.SortStableFunc(next, func(x, y Alert) int {
		return cmp.Or(slices.Index(Kinds(), x.Kind)-slices.Index(Kinds(), y.Kind),
			cmp.Compare(x.Subject, y.Subject))
	})
	next = slices.CompactFunc(next, Alert.hasSameKey)
	for i := range next {
		if at := slices.IndexFunc(b.Alerts, next[i].hasSameKey); at >= 0 {
			next[i].Since = b.Alerts[at].Since
			continue
		}
		next[i].Since = wall.UTC().Truncate(time.Second)
		raised = append(raised, next[i])
	}
	for _, a := range b.Alerts {
		if !slices.ContainsFunc(next, a.hasSameKey) {
			ended = append(ended, a)
		}
	}
	b.Alerts = next
	return raised, ended
}
