// boot.go is the shell around Decide: it observes, and carries decisions out.

package boot

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
)

// Node is the node that boots.
type Node interface {
	// BeginTx returns a transaction on its state, nil until it takes part in consensus.
	BeginTx() *kv.Tx
	HasPrimary() bool
	// IsStuck returns Answer.Stuck.
	IsStuck() bool
	// HasLeft reports whether it is retired, and its service needs its vote no more.
	HasLeft() bool
	// IsTrusted reports whether the service that it joins has given it the secrets.
	IsTrusted() bool
	// Fetched returns Self.Fetched.
	Fetched() int
	// OtherNodes returns the addresses that the service that it joins has told it.
	OtherNodes() []string
	// VouchesForOrigin reports whether it may offer its successor: see Offer.
	VouchesForOrigin() bool
	// HasSealed reports whether its machine can open the newest secret of a state.
	HasSealed(*kv.Tx) bool
	// NamedCertificates reads command.service_certificate_file, nil if there is none.
	// KeepCertificate keeps that file current.
	NamedCertificates() []*x509.Certificate
	KeepCertificate(pem string)
	// ShowServices tells nodes that recover without members which services the disk has.
	ShowServices(lineage.Lineage)
	// JoinService and BeginSuccessor return at once, and go on in the background. BeginSuccessor
	// returns the id of the new service's key.
	JoinService(target string, service *x509.Certificate) error
	BeginSuccessor(d *Disk, previous *x509.Certificate) (string, error)
	// RecoverService carries out the instruction, and returns when the new service is open.
	RecoverService(ctx context.Context, previous *x509.Certificate) error
	// EndInstruction leaves no task in the node's folder.
	EndInstruction()
	// InstructFounding leaves that task there.
	InstructFounding(attempt uint64) error
}

// Setback is what a process remembers of the attempts before its last restart.
type Setback struct {
	Refusal Refusal
	// Failure is why its own successor ended. From then on it begins no other.
	Failure string
}

// Config has what a Boot needs.
type Config struct {
	Node    Node
	Folders Folders
	Target  string // command.join.target_rpc_address, "" if that is the node itself
	Setback Setback
	// Instruction is what the node's folder had when the node started.
	Instruction Instruction
	// IsFounder: `init service` has written that folder.
	IsFounder bool

	// About the node: its row, its key, and the evidence about that key.
	Row      *tables.NodeInfo
	SPKI     []byte
	Evidence *attest.Evidence
	Claims   *attest.Claims
	// Verifier verifies the evidence of other nodes.
	Verifier attest.Verifier

	ElectionTimeout time.Duration
	// Now is the clock by which the node dates certificates.
	Now func() time.Time
	Log *slog.Logger
}

// Boot is the boot of one node. Any goroutine may call Answer and Setback.
type Boot struct {
	cfg Config
	// base is what the node knows about itself beside its state. Only Run replaces it.
	base atomic.Pointer[Self]

	// The rest is owned by Run. disk is nil once the node has decided.
	disk      *Disk
	trust     trust
	addresses []string // of the disk's seats
	retired   []string // ids of the nodes that the disk's ledger has retired

	savedHints string // what saveHints last wrote
	memo       memo   // as the boot has found it
	keeper     memoKeeper
	unresolved error // about a name of the last poll
}

// New returns the Boot of a node that has not read its disk.
func New(c Config) *Boot {
	b := &Boot{cfg: c}
	b.base.Store(&Self{
		Answer:  Answer{Node: keys.NodeID(c.SPKI), Phase: Reading},
		Address: answerAddress(c.Row), Refusal: c.Setback.Refusal, IsFounder: c.IsFounder,
	})
	return b
}

func (b *Boot) update(change func(*Self)) {
	self := *b.base.Load()
	change(&self)
	b.base.Store(&self)
}

// Answer returns what the node says about itself now.
func (b *Boot) Answer() Answer {
	self := b.base.Load()
	base := self.Answer
	base.Time, base.Stuck = b.cfg.Now().Unix(), b.cfg.Node.IsStuck()
	return self.hideRecovery(base, b.addService(base))
}

// hideRecovery chooses between a node's answers without and with its service. One that must recover
// shows no ledger and no service, so that no seat counts on it or joins it. That ends at the
// opening, or else another node with that instruction would begin a second recovery.
func (s *Self) hideRecovery(base, full Answer) Answer {
	if !s.MustRecover || full.isServing() && full.Recoveries > s.Ledger.Recoveries {
		return full
	}
	base.Position, base.Floor, base.Sealed = Position{}, Position{}, false
	return base
}

// addService completes an answer by the node's state, if it has one.
func (b *Boot) addService(base Answer) Answer {
	tx := b.cfg.Node.BeginTx()
	if tx == nil {
		// Such a node starts again and again, and would mostly say that it reads or waits.
		if why := b.cfg.Setback.Refusal.Reason; strings.Contains(why, RefusedCode) &&
			!strings.Contains(base.WaitingFor, why) {
			base.WaitingFor = strings.TrimPrefix(
				base.WaitingFor+"; its last attempt to join failed: "+why, "; ")
		}
		return base
	}
	defer tx.Release()
	a := Answer{
		Node: base.Node, WaitingFor: base.WaitingFor, Time: base.Time, Hears: base.Hears,
		HasPrimary: b.cfg.Node.HasPrimary(), Stuck: base.Stuck, Retired: b.cfg.Node.HasLeft(),
	}
	if readService(tx, &a) != nil {
		return base
	}
	if a.isSuccessor() && b.cfg.Node.VouchesForOrigin() {
		evidence, _ := attest.MarshalExtension(b.cfg.Evidence) // the channels have it already
		authority, _, _ := tables.Authority.Get(tx)            // without it fewer nodes join
		a.Offer = &Offer{Evidence: evidence, Endorsement: authority.Endorsements(b.cfg.Now())}
	}
	return a
}

// RefusedCode is in Answer.WaitingFor if the service has refused the node's code or machine.
const RefusedCode = "InvalidQuote"

// GaveUpError is why a node has to boot again.
type GaveUpError struct {
	Reason  string
	refusal Refusal
}

func (e *GaveUpError) Error() string { return e.Reason }

// pollInterval is the delay between two decisions. A node that has waited for slowPollAfter uses
// slowPollInterval: the other machines are probably off.
const (
	pollInterval     = 200 * time.Millisecond
	slowPollInterval = time.Second
	slowPollAfter    = time.Minute
)

// Run decides until ctx ends, or the node has to restart. It always returns an error.
func (b *Boot) Run(ctx context.Context) error {
	if tx := b.cfg.Node.BeginTx(); tx != nil { // it has founded the service
		tx.Release()
		b.trust = trust{begin: b.cfg.Node.BeginTx, evidence: b.cfg.Verifier}
	} else {
		b.surveyDisk(ctx)
		defer b.dropDisk()
	}
	var timers Timers
	for {
		v := b.observe(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		timers.Advance(time.Now(), v)
		b.update(func(s *Self) { v.Report(&s.Answer) })
		if err := b.carryOut(ctx, Decide(v)); err != nil {
			return err
		}
		delay := pollInterval
		if v.Elapsed.Boot > slowPollAfter {
			delay = slowPollInterval
		}
		_ = retry.Sleep(ctx, delay) // the loop checks ctx
	}
}

func (b *Boot) dropDisk() {
	if b.disk != nil {
		b.disk.close()
		b.disk, b.trust.begin = nil, b.cfg.Node.BeginTx
	}
}

// observe returns the view without its times. A node of an open service with a primary asks no
// other node.
func (b *Boot) observe(ctx context.Context) *View {
	v := &View{Self: *b.base.Load(), ElectionTimeout: b.cfg.ElectionTimeout}
	self := &v.Self
	self.Answer, self.Trusted = b.Answer(), b.cfg.Node.IsTrusted()
	self.Fetched = b.cfg.Node.Fetched()
	if self.ServiceCert != "" {
		b.cfg.Node.KeepCertificate(self.ServiceCert)
	}
	if self.isServing() {
		b.remember(self)
		return v
	}
	addresses := slices.Concat([]string{self.Target, b.cfg.Target}, b.addresses,
		b.cfg.Node.OtherNodes())
	if tx := b.cfg.Node.BeginTx(); tx != nil {
		if readGroup(tx, self) != nil {
			self.Seats = nil // so it never gives up
		}
		tx.Release()
	}
	for _, seat := range self.Seats {
		addresses = append(addresses, seat.Address)
	}
	slices.Sort(addresses)
	addresses = slices.DeleteFunc(slices.Compact(addresses), func(a string) bool {
		return a == "" || a == self.Address
	})
	b.unresolved = findUnresolved(addresses)
	for _, r := range pollNodes(ctx, addresses, probeNode) {
		// A retired node may not tell, or have been cut off before it learnt of that.
		r.Retired = r.Retired || slices.Contains(b.retired, r.Node)
		if r.Node != self.Node {
			v.Add(b.verified(r, self))
		}
	}
	return v
}

// verified adds to an answer whether it comes from a service of this ledger.
func (b *Boot) verified(r *response, self *Self) Seen {
	if r.ServiceCert == "" {
		r.Doubt = errNoDescent.Error()
		return r.Seen
	}
	b.trust.own, b.trust.previous = self.Service, self.Position.Service
	b.trust.named = b.cfg.Node.NamedCertificates() // the operator may bring it at any time
	if !self.hasOpenedLedger() {                   // which would have the authority
		b.trust.named = append(b.trust.named, b.memo.authoritiesFor(b.trust.named)...)
	}
	if err := b.trust.verify(r); err != nil {
		r.Doubt = err.Error()
	} else {
		r.Verified = true
	}
	return r.Seen
}

func (b *Boot) carryOut(ctx context.Context, d Decision) error {
	if d.Action == Wait && b.unresolved != nil {
		d.Reason += "; " + b.unresolved.Error()
	}
	reason := escape.Line(d.Reason)
	if d.Action == GiveUp {
		return &GaveUpError{reason, d.Refusal}
	}
	if reason != b.base.Load().WaitingFor {
		b.update(func(s *Self) { s.WaitingFor = reason })
		b.cfg.Log.Info("boot: "+string(d.Action), "because",
			cmp.Or(reason, "its service is open, and has a primary"))
	}
	switch d.Action {
	case FoundAgain:
		return cmp.Or(b.prepareNextAttempt(), error(&GaveUpError{Reason: reason}))
	case Recover:
		b.dropDisk()
		b.update(func(s *Self) { s.Phase, s.Floor, s.Seats = Successor, Position{}, nil })
		if err := b.cfg.Node.RecoverService(ctx, b.cfg.Instruction.Previous); err != nil {
			return err
		}
		b.endInstruction()
	case Join:
		defer b.dropDisk()
		b.endInstruction() // the service has come back in another way
		service, err := keys.ParseCertPEM([]byte(d.Target.ServiceCert))
		if err != nil {
			return err
		}
		if b.disk.isUnopened() && d.Target.isOtherAttempt(b.disk.position.Service) {
			if err := b.cfg.Folders.discard(); err != nil {
				return err
			}
		}
		b.update(func(s *Self) {
			s.Phase, s.Service, s.Target = Joining, d.Target.Service, d.Target.Address
			s.Position, s.Floor, s.Unopened = Position{}, Position{}, Unopened{}
		})
		b.cfg.Node.KeepCertificate(d.Target.ServiceCert)
		return b.cfg.Node.JoinService(d.Target.Address, service)
	case Begin:
		defer b.dropDisk()
		// Until its first entry the successor has no voters that could end.
		b.update(func(s *Self) { s.Phase, s.Floor, s.Seats = Successor, Position{}, nil })
		service, err := b.cfg.Node.BeginSuccessor(b.disk, b.disk.service)
		b.update(func(s *Self) { s.Service = service })
		return err
	}
	return nil
}

func (b *Boot) endInstruction() {
	b.cfg.Node.EndInstruction()
	b.update(func(s *Self) { s.MustRecover = false })
}

// Bounds of the delay before a node asks a service again after a failure.
const (
	minBackoff = time.Second
	maxBackoff = 30 * time.Second
)

// Setback returns what the next node of this process has to know after this one ended. ok is false
// if it should not try: the node failed in a service that had opened, or was just founded.
func (b *Boot) Setback(cause error) (next Setback, ok bool) {
	base, phase := b.base.Load(), b.Answer().Phase
	decision, gaveUp := errors.AsType[*GaveUpError](cause)
	next = b.cfg.Setback
	switch reason := escape.Line(cause.Error()); {
	case base.MustRecover:
		return next, false
	case phase == Open || phase == Founded:
		return Setback{}, gaveUp
	case gaveUp:
		next.Refusal = decision.refusal
	case base.Phase == Joining:
		backoff := min(max(2*next.Refusal.Backoff, minBackoff), maxBackoff)
		next.Refusal = Refusal{base.Service, reason, backoff, base.Target}
	case base.Phase == Successor:
		next.Failure = reason
	default:
		return next, false
	}
	return next, true
}

// surveyDisk reads the disk, and makes the node one that waits.
func (b *Boot) surveyDisk(ctx context.Context) {
	began := time.Now()
	d := readDisk(ctx, &b.cfg.Folders, b.cfg.Log)
	tx := d.state.Begin()
	defer tx.Release()
	b.disk, b.trust = d, trust{service: d.service, begin: d.state.Begin, evidence: b.cfg.Verifier}
	if row, ok, err := tables.Authority.Get(tx); ok && err == nil {
		b.trust.authority, _ = keys.ParseCertPEM([]byte(row.Cert)) // nil if it is none
	}
	seats, err := tables.InheritedSeats(tx)
	b.memo, b.retired = b.cfg.Folders.readMemo(), listRetired(tx)
	b.addresses = slices.DeleteFunc(append(b.cfg.Folders.readHints(), b.memo.Addresses...),
		func(address string) bool { return address == b.base.Load().Address })
	if d.err = cmp.Or(d.err, err); d.err != nil {
		b.addresses = append(b.addresses, d.files.salvageAddresses(ctx)...)
	}
	self := *b.base.Load()
	self.Phase, self.Seats, self.Ledger = Waiting, listSeats(seats), cmp.Or(d.floor, d.position)
	for _, seat := range self.Seats {
		b.addresses = append(b.addresses, seat.Address)
	}
	if self.Obstacle = b.ledgerObstacle(d); self.Obstacle == "" {
		bar := b.seatObstacle(tx, seats)
		self.Floor, self.Barred, self.Obstacle = d.floor, bar != "", cmp.Or(bar, b.ownObstacle(d))
	}
	if self.Obstacle == "" {
		self.Position = d.position
		self.Sealed = b.cfg.Node.HasSealed(tx) && (d.mayUnseal() || d.isWhole())
	}
	if !self.Ledger.IsZero() && d.dir != nil {
		b.cfg.Node.ShowServices(lineage.ReadLedger(d.dir).With(lineage.Service{
			Generation: self.Ledger.Recoveries, Key: self.Ledger.Service,
		}))
	}
	if d.isUnopened() {
		self.SetUnopened(len(tables.ReadVacantSeats(tx)) == 0)
	}
	self.ReadTime, self.MustRecover = time.Since(began), b.isDueForRecovery(d)
	b.base.Store(&self)
}

// isDueForRecovery ends an instruction to recover if the ledger has gone on to another service, as
// when the power failed just after the opening. The recovery reports a ledger that does not replay.
func (b *Boot) isDueForRecovery(d *Disk) bool {
	i := b.cfg.Instruction
	if i.Task != RecoverTask {
		return false
	}
	if d.err == nil && d.position.Service != keys.CertKeyID(i.Previous) {
		b.cfg.Node.EndInstruction()
		return false
	}
	return true
}

// ledgerObstacle says why a node takes no part in a successor, "" if it may.
func (b *Boot) ledgerObstacle(d *Disk) string {
	isAlone := errors.Is(d.err, errNoLedger) && b.cfg.Target == "" && len(b.addresses) == 0
	switch {
	case d.err != nil && d.unusableSnapshot != "":
		return fmt.Sprintf("it waits for an open service, because it cannot use %s, and its ledger does not replay (%v): start the other nodes, or bring those files from `concordat backup restore` and start this one again", d.unusableSnapshot, d.err)
	case isAlone && !b.cfg.Instruction.AllowsFounding():
		return "it has no ledger, knows no other node, and founds no second service: remove its folder, and run `concordat join` with the URL of another node; if all disks are lost, run `concordat recover start`"
	case isAlone:
		return "it has no ledger, and knows no other node: name one as command.join.target_rpc_address, or to found a service, name command.start.members, empty ledger.directory and remove command.service_certificate_file"
	case errors.Is(d.err, errNoLedger):
		known := slices.Compact(slices.Sorted(slices.Values(b.addresses)))
		return "it has no ledger, and waits for an open service at " +
			cmp.Or(b.cfg.Target, strings.Join(known, ", "))
	case d.isUnopened() && b.cfg.IsFounder:
		return "its service was never opened: it goes on with the other nodes, or founds the service again once they wait too: start them"
	case d.isUnopened():
		return "its service was never opened, and has no primary: start the founder's node, and `concordat up` or `concordat join` here, which put the new service's certificate into command.service_certificate_file; without an invitation, empty ledger.directory and remove that file on all machines"
	case d.err != nil:
		return fmt.Sprintf("it waits for an open service, because its ledger does not replay: %v", d.err)
	}
	return ""
}

// seatObstacle says why the ledger here would not let this node into a successor.
func (b *Boot) seatObstacle(tx *kv.Tx, seats tables.Seats) string {
	if _, why := seats.Find(b.cfg.Row); why != "" {
		return "it has no seat in its ledger, and waits for the other nodes, because " + why
	}
	if err := membership.CheckPolicy(tx, b.cfg.Claims, b.cfg.SPKI); err != nil {
		return fmt.Sprintf("its ledger does not list its code or machine (%v): start the program that ran before, or let members accept this one with command.type Recover", err)
	}
	return ""
}

// ownObstacle says why a node with a seat leaves the beginning of a successor to others.
func (b *Boot) ownObstacle(d *Disk) string {
	if failure := b.cfg.Setback.Failure; failure != "" {
		return "it waits for another seat to begin a successor, until its process is started again, because its own failed: " + failure
	}
	if d.floor != d.position {
		return fmt.Sprintf("it waits for a seat whose ledger reaches %d.%d: a file here has that signature, and those before it are missing or damaged", d.floor.View, d.floor.Seqno)
	}
	return ""
}
