// voter.go is the shell around Decide for a node that recovers without members. That node has begun
// a successor as command.type Recover does, so that members can open it at any time.

package boot

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/textfile"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/transfer/catchup"
)

// Candidacy is what a node has found on its disk, and the successor that it has begun.
type Candidacy struct {
	Node, Successor string // the ids of their keys
	// Services are those of its ledger, which ends with Last. Its other files show Leftovers.
	Services  lineage.Lineage
	Last      ledger.TxID
	Leftovers lineage.Leftovers
	// Trusted counts the trusted nodes of that ledger, and Published has their addresses.
	Trusted   int
	Published []string
	// Sealed: its machine has sealed the newest secret of that ledger.
	Sealed bool
	// Pledge is from before a restart.
	Pledge Pledge
}

// Voter is one node's part in a recovery without members. One goroutine at a time uses it.
type Voter struct {
	// Probe asks the node at an address.
	Probe func(ctx context.Context, address string) (Answer, error)
	// Store writes the pledge to the disk. Others see a vote only afterwards.
	Store func(Pledge) error
	// Publish gets what other nodes may see from now on.
	Publish func(Answer)
	// IsOver reports whether members opened the node's successor.
	IsOver func() bool
	Log    *slog.Logger

	rules  *Unattended
	self   Self
	stored Pledge
	others []string // addresses
}

// NewVoter returns a Voter that probes real nodes. The caller sets the other functions, and Log.
func (u *Unattended) NewVoter(c Candidacy) *Voter {
	e := &Voter{Probe: ProbeUnattended, rules: u, stored: c.Pledge}
	self, newest := &e.self, c.Services.Newest()
	for _, address := range slices.Compact(slices.Sorted(slices.Values(u.Addresses))) {
		self.Seats = append(self.Seats, Seat{Address: address, Voting: true})
		if address != u.Address {
			e.others = append(e.others, address)
		}
	}
	at := func(id ledger.TxID) Position {
		return Position{newest.Generation, newest.Key, id.View, id.Seqno}
	}
	self.Address, self.Lineage = u.Address, c.Services
	self.Answer = Answer{
		Node: c.Node, Phase: Waiting, Service: c.Successor, Sealed: c.Sealed,
		Position: at(c.Last), Floor: at(c.Last),
		Known: lineage.Known{Services: c.Leftovers.Extend(c.Services).Abridged()},
		Ballot: Ballot{
			Address: u.Address, Listed: len(e.others) + 1, Trusted: c.Trusted,
			Late: u.isLate(c.Published), Pledge: c.Pledge,
		},
	}
	if signed := at(c.Leftovers.Signed[newest.Key]); signed.After(self.Floor) {
		self.Floor = signed
	}
	if c.Leftovers.Supersedes(c.Services) {
		self.Ballot.Veto = Veto{Address: u.Address, Opened: true}
	}
	return e
}

// isLate reports whether a ledger names other nodes of the list, but not this one. If it names none
// of the list, all nodes have new addresses.
func (u *Unattended) isLate(published []string) bool {
	isPublished := func(address string) bool { return slices.Contains(published, address) }
	return !isPublished(u.Address) && slices.ContainsFunc(u.Addresses, isPublished)
}

// OutvotedError ends a node because another one goes on with the service.
type OutvotedError struct{ Address string }

func (e *OutvotedError) Error() string {
	return fmt.Sprintf("recovery: %s goes on with the service: start this node again with command Join and that node's service certificate", e.Address)
}

// ErrOver ends an election because members opened the node's successor.
var ErrOver = errors.New("members opened the service")

// Elect returns nil once this node may open its successor.
func (e *Voter) Elect(ctx context.Context) error {
	if err := e.keep(e.self.Ballot.Pledge); err != nil { // its own files may be a veto
		return err
	}
	return e.run(ctx)
}

// Confirm returns nil if no other node reopens the service too. The node must show its opening
// before the call, and that must have no effect before the return.
func (e *Voter) Confirm(ctx context.Context) error {
	e.self.Phase = Unsealing
	return e.run(ctx)
}

// voteSettleDelay is how long a node polls quickly after its vote.
const voteSettleDelay = 10 * time.Second

// run polls slowly while it has a veto, or once it has waited so long that the others may be off.
func (e *Voter) run(ctx context.Context) error {
	began := time.Now()
	slowFrom := began.Add(min(e.rules.Timeout, slowPollAfter))
	for polls := 1; ; polls++ {
		seen := e.poll(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		v := &View{Self: e.self, Seen: seen, Unattended: e.rules, Polls: polls}
		if v.Elapsed.Boot = time.Since(began); v.Self.Phase == Waiting && e.IsOver() {
			v.Self.Phase = Open
		}
		d := Decide(v)
		if err := e.carryOut(d); err != nil || d.Action == Reopen {
			return err
		}
		delay := e.rules.RetryDelay
		if d.Pledge.Vote != v.Self.Ballot.Vote {
			slowFrom = time.Now().Add(voteSettleDelay)
			continue // its own vote may be the last one that is needed
		} else if d.Pledge.Veto != (Veto{}) || time.Now().After(slowFrom) {
			delay = max(delay, slowPollInterval)
		}
		_ = retry.Sleep(ctx, delay) // the loop checks ctx
	}
}

func (e *Voter) poll(ctx context.Context) (seen []Seen) {
	ask := func(ctx context.Context, address string) (*response, error) {
		a, err := e.Probe(ctx, address)
		return &response{Address: address, Answer: a}, err
	}
	for _, r := range pollNodes(ctx, e.others, ask) {
		seen = append(seen, r.Seen)
	}
	return seen
}

func (e *Voter) carryOut(d Decision) error {
	isNews := d.Reason != e.self.WaitingFor
	e.self.WaitingFor = d.Reason
	err := e.keep(d.Pledge)
	switch d.Action {
	case Join:
		return errors.Join(&OutvotedError{d.Target.name()}, err)
	case GiveUp:
		return errors.Join(errors.New("recovery: "+d.Reason), err)
	case Stay:
		return errors.Join(ErrOver, err)
	}
	if isNews && d.Pledge.Veto != (Veto{}) {
		e.Log.Warn("recovery: this node does not go on with the service alone: " + d.Reason)
	} else if isNews {
		e.Log.Info("recovery without members: "+string(d.Action), "because", d.Reason,
			"vote", d.Pledge.Vote)
	}
	return err
}

// keep stores a pledge, and then shows it. A veto shows even if it cannot be stored.
func (e *Voter) keep(p Pledge) (err error) {
	if p != e.stored {
		if err = e.Store(p); err == nil {
			e.stored = p
		}
	}
	e.self.Ballot.Pledge = Pledge{Vote: e.stored.Vote, Veto: p.Veto}
	e.Publish(e.self.Answer)
	return err
}

// AwaitVetoes is for a node that cannot recover its ledger. It waits until no other node can reopen
// an older service unawares, or one has begun to open, or ctx ends.
func (e *Voter) AwaitVetoes(ctx context.Context) {
	warned := map[string]bool{}
	for {
		for _, s := range e.poll(ctx) {
			if s.hasBegunToOpen() {
				return
			}
			if s.knowsOf(e.self.Lineage) {
				warned[s.Address] = true
			}
		}
		if len(warned) == len(e.others) || retry.Sleep(ctx, slowPollInterval) != nil {
			return
		}
	}
}

// pledgeFile is stored data. It is in the ledger directory, because it is about that copy.
type pledgeFile struct {
	Service string `json:"service"`
	Pledge
}

const maxPledgeBytes = 4 << 10

// ReadPledge returns the pledge in a ledger directory, if it is for the recovery of this service.
func ReadPledge(dir, service string) (Pledge, error) {
	path := filepath.Join(dir, catchup.PledgeName)
	var f pledgeFile
	text, err := textfile.ReadBounded(path, maxPledgeBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return Pledge{}, nil
	} else if err == nil {
		err = json.Unmarshal(text, &f)
	}
	if err == nil && (f.Service == "" || !f.isValid()) {
		err = errors.New("it names no service, or no node")
	}
	if err != nil {
		return Pledge{}, fmt.Errorf("%s does not tell which node has the vote of this one (%w): let members open the service, or remove the file if no node went on with it", path, err)
	}
	if f.Service != service {
		return Pledge{}, nil
	}
	return f.Pledge, nil
}

// Write replaces the pledge in a ledger directory.
func (p Pledge) Write(dir, service string) error {
	text, _ := json.Marshal(pledgeFile{service, p}) // texts cannot fail
	return atomicfile.Write(filepath.Join(dir, catchup.PledgeName), bytes.NewReader(text),
		atomicfile.Options{})
}

func (p Pledge) isValid() bool {
	return (p.Vote == "" || isAddress(p.Vote)) && (p.Veto == Veto{} || isAddress(p.Veto.Address))
}
