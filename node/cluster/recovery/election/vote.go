// Package election decides without members which node goes on with a service after a disaster: the
// one with the longest ledger. It serves CCF's self_healing_open, and gets no new features: those
// go into package boot.
//
// Each node recovers its own copy of the ledger, and asks the others how long theirs are. Once more
// than half of the nodes answer, it votes for the best one. Among so many nodes, one has everything
// that was committed. A node goes on with the votes of more than half of the nodes. A node writes
// its vote to the disk before it shows it, and never changes it during the recovery of the same
// service. So no two nodes go on, even if some restart or cannot reach each other. If too few nodes
// answer, or no node gets enough votes, members decide; meanwhile the node asks again. A node that
// starts late finds the service open and gives way.
//
// A majority says nothing about a service that members opened meanwhile on fewer machines. So each
// node also shows the services that its files have (Known). One that the ledger here lacks is a
// Veto, whatever that node is doing. A veto is on the disk, and spreads to the other nodes.
//
// The responses are not proven, and need not be. They only decide which copy is used, not what is
// in it, and the operator of the machines can withhold a ledger from a node anyway. A false veto
// leaves the decision to the members.
//
// An operator can let a node go on with the answers that it has (Vote.Minority). Two nodes may then
// go on at the same moment. They notice it, because each first shows that it reopens the service,
// and then asks the others once more (CheckSole). Nodes that cannot reach each other at all do not
// notice it, and become two services.
package election

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/cluster/recovery/lineage"
)

// Candidate is the response of a node. Service is "" if it takes no part in an election, and
// Created is zero too if it has no ledger yet.
type Candidate struct {
	Address string      // the node's own name for itself, so that it counts once under two names
	Service string      // the key of the old service
	Key     string      // the key of the new service
	Created ledger.TxID // the first transaction of the new service, after the end of the old one
	Nodes   int         // number of configured addresses, with its own
	Members int         // number of nodes in its ledger
	Late    bool        // see Vote
	Choice  string      // address of the node that it voted for, "" for none yet
	Open    bool        // it reopens the service, or has
	Serves  bool        // it has reopened the service, and serves users
	// Reached is what Created would be with the files that the node has set aside, zero for none.
	// A node that joins a recovery moves the end of its ledger into files of that recovery.
	Reached ledger.TxID
	Veto    Veto
	Known
}

// ranksBelow reports whether o is the better candidate. Addresses decide between equal ledgers.
func (c Candidate) ranksBelow(o Candidate) bool {
	switch {
	case c.Open != o.Open:
		return o.Open
	case c.Created != o.Created:
		return lineage.Later(o.Created, c.Created)
	}
	return c.Address < o.Address
}

// Vote is one node's part in the election. Self is late if the ledger here ends before this node
// joined the service. That ledger may lack committed transactions. So a late node has no vote, and
// only polls which node continues.
//
// One goroutine at a time uses a Vote. After each poll, Run takes the first of these that applies:
//
//	another node is open          return that node
//	members opened the service    return ErrOver
//	there is a veto               wait; neither vote nor continue
//	isElected                     return Self
//	mayVote                       persist the vote, then publish it
//	else                          wait
//
// Invariant: a vote is on the disk before it is published, and never changes for one service.
type Vote struct {
	Self       Candidate
	Others     []string      // their addresses, each once
	RetryDelay time.Duration // the delay between two probes of a node
	Timeout    time.Duration // how long to wait for all responses; after that a majority is enough
	// Minority lets this node go on after the timeout even if too few nodes answer.
	Minority bool
	// Probe probes the node at an address. After an error it is probed again.
	Probe func(ctx context.Context, address string) (Candidate, error)
	// Save writes this node's vote and veto to the disk.
	Save func(Record) error
	// Publish is called with what other nodes may see from now on.
	Publish func(Ballot)
	// Over reports whether members opened the service.
	Over func() bool
	Log  *slog.Logger

	waiting string // see Ballot
}

// Reasons for Ballot.Waiting.
const (
	reasonNoQuorum       = "more than half of the nodes have to answer, and fewer do"
	reasonNoWinner       = "no node that answers goes on with the votes of more than half"
	reasonLate           = "the ledger here ends before this node was one of the service's, so it has no vote"
	reasonLedgerTooShort = "a node once had a longer ledger than any that answers now"
)

// ErrOver is returned by Run when members opened the service.
var ErrOver = errors.New("members opened the service")

const (
	// slowPollInterval is the least delay between two polls after the timeout. The machines that do
	// not answer are probably off.
	slowPollInterval = time.Second
	// voteSettleDelay is how long a node waits after its vote before it logs that no node goes on.
	voteSettleDelay = 10 * time.Second
)

// OtherAddresses returns the addresses without self, each once.
func OtherAddresses(addresses []string, self string) []string {
	list := slices.Compact(slices.Sorted(slices.Values(addresses)))
	return slices.DeleteFunc(list, func(a string) bool { return a == self })
}

// IsLate reports whether a ledger names other nodes of a list, but not the node that has this copy.
// If it names none of the list, all nodes have new addresses, and Late returns false.
func IsLate(list []string, own string, named []string) bool {
	return !slices.Contains(named, own) &&
		slices.ContainsFunc(list, func(a string) bool { return slices.Contains(named, a) })
}

// Run returns the node that continues the service: Self, or another one that does already. It asks
// until there is one, members open the service, or ctx ends.
func (v *Vote) Run(ctx context.Context) (Candidate, error) {
	v.publishBallot()
	if v.Self.Veto != (Veto{}) { // it may be new, from the files here
		if err := v.persistRecord(); err != nil {
			return v.Self, err
		}
	}
	deadline := time.Now().Add(v.Timeout)
	for due := deadline; ; {
		r := v.runRound(ctx)
		if ctx.Err() != nil {
			return v.Self, ctx.Err()
		}
		if err := v.setVeto(r.veto); err != nil {
			return v.Self, err
		}
		timedOut, vetoed := !time.Now().Before(deadline), r.veto != Veto{}
		switch {
		case r.bestCandidate().Open:
			return r.bestCandidate(), nil
		case v.Over():
			return v.Self, ErrOver
		case vetoed:
		case v.isElected(&r, timedOut):
			return v.Self, nil
		case v.mayVote(&r, timedOut):
			v.Self.Choice, v.waiting, due = r.chooseCandidate().Address, "", time.Now().
				Add(voteSettleDelay)
			if err := v.persistRecord(); err != nil {
				return v.Self, err
			}
			v.publishBallot()
			continue
		}
		delay := v.RetryDelay
		if vetoed || !time.Now().Before(due) {
			v.reportWaiting(&r)
			delay = max(delay, slowPollInterval)
		}
		_ = retry.Sleep(ctx, delay) // the loop checks ctx
	}
}

// isElected reports whether this node goes on, by the votes or because of Minority.
func (v *Vote) isElected(r *pollRound, timedOut bool) bool {
	if !v.Self.Reached.IsZero() {
		return false // votes from before a restart were for the longer ledger
	}
	if r.isQuorum(len(r.voters)) {
		return r.isQuorum(r.countVotes(v.Self.Address))
	}
	return v.Minority && timedOut && !r.bestIsIncomplete() &&
		r.bestCandidate().Address == v.Self.Address
}

// mayVote reports whether this node casts its vote now.
func (v *Vote) mayVote(r *pollRound, timedOut bool) bool {
	return v.Self.Choice == "" && !v.Self.Late && r.isQuorum(len(r.voters)) &&
		!r.bestIsIncomplete() &&
		(timedOut || len(r.silent) == 0)
}

func (v *Vote) persistRecord() error {
	return v.Save(Record{Service: v.Self.Service, Choice: v.Self.Choice, Veto: v.Self.Veto})
}

func (v *Vote) publishBallot() {
	s := &v.Self
	b := Ballot{
		Service: s.Service, Address: s.Address, Nodes: s.Nodes, Members: s.Members, Late: s.Late,
		Veto: s.Veto, Waiting: v.waiting,
	}
	if s.Veto == (Veto{}) { // else a node of a release that knows no vetoes would count the vote
		b.Choice = s.Choice
	}
	if !s.Reached.IsZero() {
		b.Reached = s.Reached.String()
	}
	v.Publish(b)
}

// reportWaiting logs and publishes why this node does not go on, once for each reason.
func (v *Vote) reportWaiting(r *pollRound) {
	why := reasonNoQuorum
	switch {
	case r.veto != Veto{}:
		why = r.veto.Advice()
	case v.Self.Late:
		why = reasonLate
	case r.bestIsIncomplete():
		why = reasonLedgerTooShort
	case r.isQuorum(len(r.voters)):
		why = reasonNoWinner
	}
	if v.waiting == why {
		return
	}
	v.waiting = why
	v.publishBallot()
	if r.veto != (Veto{}) {
		v.Log.Warn("recovery: this node does not go on with the service alone: " + why)
		return
	}
	v.Log.Warn("recovery: this node does not go on with the service alone: members open it, unless that changes",
		"because", why, "silent", r.silent, "nodes", v.Self.Nodes, "vote", v.Self.Choice)
}

// pollRound has the responses of all nodes at about the same time.
type pollRound struct {
	voters []Candidate // the nodes with a vote, each once, with this one
	late   []string    // addresses of the nodes without a vote
	silent []string    // addresses that did not answer
	veto   Veto
}

func (v *Vote) runRound(ctx context.Context) pollRound {
	responses := v.pollNodes(ctx, v.Others)
	r := pollRound{veto: v.computeVeto(responses)}
	r.addCandidate(v.Self)
	for _, address := range v.Others {
		c, ok := responses[address]
		if ok && (c.continuesLineage(v.Self.Services) || !c.Open && c.Service == v.Self.Service) {
			r.addCandidate(c)
		} else { // the node is off, or has another service
			r.silent = append(r.silent, address)
		}
	}
	return r
}

func (r *pollRound) addCandidate(c Candidate) {
	switch known := func(h Candidate) bool { return h.Address == c.Address }; {
	case c.Late && !c.Open:
		if !slices.Contains(r.late, c.Address) {
			r.late = append(r.late, c.Address)
		}
	case !slices.ContainsFunc(r.voters, known):
		r.voters = append(r.voters, c)
	}
}

// isQuorum reports whether some nodes are more than half of all nodes. It takes the largest number
// that any node knows, because one configured list may be shorter, and one ledger older, than the
// others. Late nodes do not count.
func (r *pollRound) isQuorum(some int) bool {
	all := 0
	for _, c := range r.voters {
		all = max(all, c.Nodes-len(r.late), c.Members)
	}
	return some > all/2
}

// bestCandidate returns the candidate with the longest ledger, a zero one if there is none.
func (r *pollRound) bestCandidate() Candidate {
	if len(r.voters) == 0 {
		return Candidate{}
	}
	return slices.MaxFunc(r.voters, func(a, b Candidate) int {
		if a.ranksBelow(b) {
			return -1
		}
		return 1
	})
}

// bestIsIncomplete reports whether a node had more of the ledger than the best one has. That may
// have been committed.
func (r *pollRound) bestIsIncomplete() bool {
	best := r.bestCandidate().Created
	return slices.ContainsFunc(r.voters, func(c Candidate) bool {
		return lineage.Later(c.Reached, best)
	})
}

// countVotes counts the votes for a node.
func (r *pollRound) countVotes(address string) (n int) {
	for _, c := range r.voters {
		if c.Choice == address {
			n++
		}
	}
	return n
}

// chooseCandidate returns the node to vote for: the best one that got a vote already, or else the
// best of all. The node that gave the earlier vote had heard more than half of the nodes, too. This
// keeps the votes together when another node starts while some have voted.
func (r *pollRound) chooseCandidate() Candidate {
	voted := pollRound{voters: slices.DeleteFunc(slices.Clone(r.voters), func(c Candidate) bool {
		return r.countVotes(c.Address) == 0
	})}
	if len(voted.voters) > 0 {
		return voted.bestCandidate()
	}
	return r.bestCandidate()
}
