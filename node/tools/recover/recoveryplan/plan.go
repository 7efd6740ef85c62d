// Package recoveryplan helps an operator to prepare the recovery of a service. Survey examines
// copies of the ledger. It says which copy to recover from, what would be lost and what is needed.
// Rehearse tries a whole recovery on a copy.
//
// Neither changes anything in the folders. A survey reads a copy with the same code as a recovery
// (node/cluster/recovery/public), so it finds the same faults.
package recoveryplan

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
)

// Options has what the operator knows besides the copies.
type Options struct {
	// Service is the certificate that clients have of the service or its authority. If it is nil, a
	// survey takes the service that each copy names. ServiceText is its PEM.
	Service     *x509.Certificate
	ServiceText string
	// Archives are further folders with committed files, which belong to every copy.
	Archives []string
	// Snapshots are further folders with snapshots, which belong to every copy.
	Snapshots []string
	// Models are further folders with files of models, likewise.
	Models []string
	// Keyrings are further folders with files of the keyring.
	Keyrings []string
	// AcceptKeyringLoss accepts a ledger whose keyring no copy has.
	AcceptKeyringLoss bool
	// AtLeast, unless zero, is a transaction that was surely committed, as a receipt shows.
	AtLeast ledger.TxID
	// Roots are what followers verified. The best copy must have each.
	Roots []*witness.Root
	// NodeSignatures accepts a copy whose last signature is by a node alone, as in CCF before 6.
	NodeSignatures bool
	// Progress, if set, is called now and then with the copy that is read and the last seqno.
	Progress func(copy string, done, target ledger.Seqno)
	Log      *slog.Logger
	Now      func() time.Time
}

// Relation is the result of comparing a copy with the best one.
type Relation string

// Relations of copies.
const (
	Best     Relation = "best"
	Same     Relation = "same"     // both end with the same signature
	Behind   Relation = "behind"   // it lacks the last transactions of the best one
	Diverged Relation = "diverged" // both have transactions that the other lacks
	Unknown  Relation = "unknown"  // it cannot be compared
)

// Plan is the result of a survey.
type Plan struct {
	Copies []*Copy `json:"copies"`
	// Best is the copy to recover from, nil if none is usable.
	Best *Copy `json:"-"`
	// Warnings has what the operator must check before a recovery.
	Warnings []string `json:"warnings"`
	// Safe is false if a recovery now could lose committed transactions, or needs a decision first.
	Safe bool `json:"safe"`

	// whyUnsafe is the first of the warnings that are more than a note.
	whyUnsafe string
}

// Survey reads and compares all copies. Faults of a copy are in the plan, and not in the error.
func Survey(ctx context.Context, dirs []string, o Options) (*Plan, error) {
	if len(dirs) == 0 {
		return nil, errors.New("no copy was named: name the folders that hold ledger files")
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	var scratch scratchDir
	defer scratch.remove()
	var copies []*Copy
	seen := map[string]bool{}
	for _, dir := range dirs {
		c, err := surveyCopy(ctx, dir, &o, &scratch)
		if err != nil {
			return nil, err
		}
		if seen[c.Ledger] {
			return nil, fmt.Errorf("%s is named twice: name each copy once", c.Ledger)
		}
		seen[c.Ledger] = true
		copies = append(copies, c)
	}
	p := Choose(copies)
	if err := p.compareWithBest(); err != nil {
		return nil, err
	}
	p.suggestRepairs()
	p.addWarnings(&o)
	p.checkKeyring(&o)
	return p, nil
}

// Choose returns a plan with the best of some copies that were read, and with the warnings that
// follow from their services. Survey goes on from there, with the files.
func Choose(copies []*Copy) *Plan {
	p := &Plan{Copies: copies, Warnings: []string{}, Safe: true}
	for _, c := range copies {
		if c.Usable && (p.Best == nil || c.isBetterThan(p.Best)) {
			p.Best = c
		}
	}
	for _, c := range copies {
		if p.Best != nil {
			p.warnOfServices(c)
		}
	}
	return p
}

// isBetterThan reports whether a copy is better than another one. Any ledger is better than a
// snapshot alone, and a later service than an earlier one. Then the newest last signature decides.
func (c *Copy) isBetterThan(than *Copy) bool {
	if c.SnapshotOnly != than.SnapshotOnly {
		return than.SnapshotOnly
	}
	if a, b := c.Services.Newest().Generation, than.Services.Newest().Generation; a != b {
		return a > b
	}
	if c.LastSigned == than.LastSigned && (c.Damage == "") != (than.Damage == "") {
		return c.Damage == ""
	}
	return lineage.Later(c.LastSigned, than.LastSigned) ||
		c.LastSigned == than.LastSigned && c.First < than.First
}

// warnOfServices warns of what a copy shows beyond the best one, usable or not.
func (p *Plan) warnOfServices(c *Copy) {
	best := p.Best
	if best.Services.Lacks(c.Services) {
		p.warnUnsafe("%s has a service that was opened by a recovery, and the best copy lacks it: recover from a copy of that service, with its certificate, or members have to accept the loss", c.Ledger)
	}
	if c.Leftovers.Supersedes(best.Services) {
		p.warnUnsafe("%s shows that a later service was opened, and the best copy lacks it: look for a copy of that service, or members have to accept the loss", c.Leftovers.File)
	}
	if at := c.Leftovers.Signed[best.Services.Newest().Key]; lineage.Later(at, best.LastSigned) {
		p.warnUnsafe("files that %s has set aside are signed up to %s, and the best copy up to %s: look for a copy that goes further, with transaction %d and those after it",
			c.Ledger, at, best.LastSigned, min(best.LastSigned.Seqno+1, at.Seqno))
	}
}

// addWarnings adds the warnings that follow from all copies together.
func (p *Plan) addWarnings(o *Options) {
	switch {
	case p.Best != nil:
	case !slices.ContainsFunc(p.Copies, func(c *Copy) bool { return !c.IsForeign() }):
		p.warnUnsafe("the certificate given is that of another service: name the newest one of the service that wrote this ledger; its fingerprint is %s", p.Copies[0].Service.KeyID)
	default:
		p.warnUnsafe("no copy can be used as it is: bring more copies, or repair one with files of another")
	}
	for _, c := range p.Copies {
		p.warnOfCopy(c)
	}
	if p.Best == nil {
		return
	}
	b := p.Best
	if o.AtLeast != (ledger.TxID{}) && !b.hasSignedTx(o.AtLeast) {
		p.warnUnsafe("%s was committed, and the best copy does not hold it under a signature: look for a copy that does", o.AtLeast)
	}
	for _, r := range o.Roots {
		p.warnOfRoot(b, r)
	}
	if b.Damage != "" {
		p.addNote("the best copy is damaged before its snapshot: a recovery keeps the whole state, but lacks the receipts and history of the damaged files")
	}
	if b.SnapshotOnly {
		p.warnUnsafe("%s has no ledger: a recovery continues from the snapshot of %d, and everything after it is lost, with the history before it: look for any copy of the ledger; if there is none, recover from this snapshot", b.Dir, b.LastSigned.Seqno)
	}
	if s := b.Service; s != nil {
		p.warnOfService(s, o)
	}
	if b.NodeSigned {
		p.warnOfNodeSignature(b, o.NodeSignatures)
	}
	if b.needsSnapshot() && b.newestSnapshot() == nil {
		p.warnUnsafe("the best copy begins with %d and there is no usable snapshot to begin from: bring the files from 1 on, or a snapshot of %d or later", b.First, b.First-1)
	}
}

// warnOfRoot compares the best copy with what a follower verified.
func (p *Plan) warnOfRoot(c *Copy, r *witness.Root) {
	who := "a follower"
	if r.Member != "" {
		who = fmt.Sprintf("member %.8s", r.Member)
	}
	edges := witness.LedgerEdges(func(from ledger.Seqno, f func(*ledger.Entry) error) error {
		return c.files.WalkParsed(from, func(e *ledger.Entry, _ chunk.Item) error { return f(e) })
	})
	on, err := r.On(edges)
	switch {
	case r.ID.Seqno > c.LastSigned.Seqno:
		p.warnUnsafe("%s verified the ledger up to %s, and the best copy lacks the transactions from %d on: take that follower's copy, or members have to accept the loss", who, r.ID, c.LastSigned.Seqno+1)
	case err != nil:
		p.warnUnsafe("%s verified the ledger up to %s, and the best copy lacks the file to compare with: bring it (--archive)", who, r.ID)
	case !on:
		p.warnUnsafe("%s verified the ledger up to %s, and the best copy has another history: take that follower's copy", who, r.ID)
	}
	for _, seen := range r.Checkpoints() {
		if on, _ := seen.On(edges); !on || seen.ID.Seqno > c.LastSigned.Seqno {
			p.warnUnsafe("%s knows more than it verified: %s, and the best copy lacks that: take a copy of that service, or members have to accept the loss", who, seen)
		}
	}
}

func (p *Plan) warnUnsafe(format string, args ...any) {
	if p.Safe {
		p.Safe, p.whyUnsafe = false, fmt.Sprintf(format, args...)
	}
	p.addNote(format, args...)
}

func (p *Plan) addNote(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *Plan) warnOfCopy(c *Copy) {
	if c.TailFault != "" && c == p.Best {
		p.warnUnsafe("%s has lost its newest transactions: %s", c.Dir, c.TailFault)
	}
	if d := c.Divergence; d != nil {
		p.warnOfFork(c, d)
	}
	if c != p.Best && p.Best != nil && c.Relation != Diverged &&
		c.Committed > p.Best.LastSigned.Seqno {
		p.warnUnsafe("%s names files that are committed up to %d, and the best copy is signed up to %s: repair that copy first, since what lies between would be lost", c.Ledger, c.Committed, p.Best.LastSigned)
	}
	for _, s := range c.Snapshots {
		if s.proven && p.Best != nil && !p.Best.SnapshotOnly && s.Evidence >
			p.Best.LastSigned.Seqno {
			p.warnUnsafe("%s proves that transactions up to %d were committed, and the best copy is signed up to %s: look for a copy that goes further", s.Path, s.Evidence, p.Best.LastSigned)
		}
	}
}

func (p *Plan) warnOfFork(c *Copy, d *Divergence) {
	committed := func(c *Copy) bool { return c.Committed >= d.Seqno }
	switch best := p.Best; {
	case d.Seqno == 1:
		p.warnUnsafe("%s and %s are ledgers of different services: name the certificate of the one that is to be recovered, or leave the other out", c.Ledger, best.Ledger)
	case committed(c) && committed(best):
		p.warnUnsafe("%s and %s both call entries from %d on committed, and they differ: one of them is not what the service committed; find out by receipts which (--at-least), before anybody recovers", c.Ledger, best.Ledger, d.Seqno)
	case committed(c):
		p.warnUnsafe("%s calls entries from %d on committed, and the best copy has others there: compare with receipts (--at-least) before anybody recovers", c.Ledger, d.Seqno)
	default:
		p.addNote("%s went another way from %d on, which was never committed there: a primary wrote this part before another one was elected", c.Ledger, d.Seqno)
	}
}

// warnOfNodeSignature warns that the last signature of a copy is by a node alone, which proves
// less.
func (p *Plan) warnOfNodeSignature(c *Copy, accepted bool) {
	text := "the service did not sign the best copy itself, as CCF before 6 never did"
	if !c.OwnSigned.IsZero() {
		text = fmt.Sprintf("the service itself signed the best copy up to %s only", c.OwnSigned)
	}
	text += ": a node did, and whoever had that node's key could have written it; compare with receipts that clients hold (--at-least)"
	if accepted {
		p.addNote("%s", text)
	} else {
		p.warnUnsafe("%s, and accept it with --accept-node-signatures", text)
	}
}

func (p *Plan) warnOfService(s *Service, o *Options) {
	switch s.Status {
	case "Opening":
		p.addNote("the service was never opened: its members hold no shares, and its private state cannot be recovered")
	case "Recovering", "WaitingForRecoveryShares":
		p.addNote("the ledger ends in a recovery that did not end (status %s); it can be recovered from here all the same", s.Status)
	}
	if o.ServiceText != "" && o.ServiceText != s.Certificate && !s.Other &&
		!keys.IsAuthority(o.Service) {
		p.addNote("the certificate given is of the same key as the ledger's newest one and is not the same text: members must name the newest as previous_service_identity")
	}
}
