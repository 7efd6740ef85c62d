package follow

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/node/client"
)

// ErrTurnedBack: a service does not continue what the organisation has seen.
var ErrTurnedBack = errors.New("this service does not continue the ledger that your follower verified")

// Guard asks an organisation's memory before its member helps to open a recovered service.
type Guard struct {
	// Memory is a follower's folder or the file of a root. If it is "", the member's Places count.
	Memory string
	Places Places
	// Accept, unless zero, is the first transaction of a loss that the member accepts.
	Accept ledger.Seqno
	// DryRun records nothing.
	DryRun bool
	// ServiceCert is the PEM certificate that the member trusts.
	ServiceCert []byte
	Service     *client.Client
	// MemberID is whose act it is. Member signs a loss, unless it is nil or cannot sign.
	MemberID string
	Member   *client.Member
	// Say tells the person what was found.
	Say func(text string)
}

// Memories returns the memories that the guard asks. A nil guard has none.
func (g *Guard) Memories() (list []*Memory, err error) {
	if g == nil {
		return nil, nil
	}
	paths := []string{g.Memory}
	if g.Memory == "" {
		if paths, err = g.Places.Of(g.MemberID); err != nil {
			return nil, err
		}
	}
	for _, path := range paths {
		m, err := MemoryAt(path)
		if err != nil {
			return nil, fmt.Errorf("the memory of your follower: %w", err)
		}
		list = append(list, m)
	}
	return list, nil
}

// Check returns an error unless the service is no recovery, proves that it continues each memory,
// or lacks only what the member accepts to lose. It returns where that loss begins, or 0.
func (g *Guard) Check(ctx context.Context, info *client.ServiceInfo) (ledger.Seqno, error) {
	status := tables.ServiceStatus(info.Status)
	if (status == tables.ServiceOpen || status == tables.ServiceOpening) && g.about(info) == nil {
		return 0, nil
	}
	return g.Hold(ctx, info)
}

// about returns an error unless an answer is about the only service that can get the member's
// request. A node that has just joined a recovery shows the old service, and forwards to the new.
func (g *Guard) about(info *client.ServiceInfo) error {
	service := keyID(g.ServiceCert)
	for b, rest := pem.Decode(g.ServiceCert); b != nil; b, rest = pem.Decode(rest) {
		if keyID(pem.EncodeToMemory(b)) != service {
			return errors.New("--service-cert has the certificates of several services, so one could pass the check for another: name only the one that you mean")
		}
	}
	if keyID([]byte(info.Certificate)) != service {
		return fmt.Errorf("%w: the node shows another service than --service-cert: wait until it has read the whole ledger, or ask another", witness.ErrUnproven)
	}
	return nil
}

// Hold does the same as Check, also for a service that is open.
func (g *Guard) Hold(ctx context.Context, info *client.ServiceInfo) (lost ledger.Seqno, err error) {
	memories, err := g.Memories()
	if err != nil {
		return 0, err
	}
	if len(memories) == 0 {
		if g.Accept > 0 {
			g.Say("warning: --accept-loss has no effect, since no follower's memory is known; --memory names one")
		}
		return 0, nil
	}
	heir, service, err := g.heir(ctx, info)
	if err != nil {
		return 0, err
	}
	for _, m := range memories {
		from, err := g.ask(ctx, m, heir, service)
		if err != nil {
			return 0, err
		}
		lost = max(lost, from)
	}
	return lost, nil
}

// proofLimit is how long a service may take for the receipt of its first transaction.
const proofLimit = time.Minute

// heir returns what the service proves about its beginning, and the id of its key.
func (g *Guard) heir(ctx context.Context, info *client.ServiceInfo) (*witness.Heir, string, error) {
	if err := g.about(info); err != nil {
		return nil, "", err
	}
	created, err := ledger.ParseTxID(info.Created)
	if err != nil {
		return nil, "", fmt.Errorf("%w: it names no first transaction", witness.ErrUnproven)
	}
	soon, cancel := context.WithTimeout(ctx, proofLimit)
	defer cancel()
	text, err := g.Service.OwnReceipt(soon, created)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", witness.ErrUnproven, err)
	}
	heir, err := witness.NewHeir(text, g.ServiceCert, g.Service.Edges(ctx))
	return heir, keyID(g.ServiceCert), err
}

// ask holds the service against one memory.
func (g *Guard) ask(ctx context.Context, m *Memory, heir *witness.Heir,
	service string) (lost ledger.Seqno, err error) {
	root, errRoot := m.Root()
	losses, err := m.Losses()
	if err := errors.Join(errRoot, err); err != nil {
		return 0, fmt.Errorf("the memory of your follower: %w", err)
	}
	if root.Service == service {
		g.Say(fmt.Sprintf("your follower verified this service up to %s", root.ID))
		return 0, nil
	}
	gap, err := root.Missing(heir, m.Edges())
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: ask a node that has the ledger files from %d on, or decide without your follower: --memory none", err, root.ID.Seqno-1)
	case gap == nil:
		g.Say(fmt.Sprintf("the service continues the ledger that your follower verified up to %s",
			root.ID))
		return 0, nil
	}
	if l := accepted(losses, root, service); l != nil && l.From <= gap.From {
		g.Say(fmt.Sprintf("you accepted the loss of the transactions from %d to %d", l.From, l.To))
		return l.From, nil
	}
	if g.Accept != gap.From {
		return 0, turnedBack(m, root, gap)
	}
	return gap.From, g.record(ctx, m, witness.Terms{
		At: cose.SecondsOf(time.Now()), From: gap.From, Of: root.Service, Service: service,
		To: root.ID.Seqno, Earlier: root.Earlier(gap.From, m.Walk()),
	})
}

// errFirst ends a walk at its first entry.
var errFirst = errors.New("the first entry")

// turnedBack returns the sentence that says what is missing.
func turnedBack(m *Memory, root *witness.Root, gap *witness.Gap) error {
	first := fmt.Sprint(gap.From)
	what := fmt.Sprintf("transactions from %s to %s are missing or changed (only your follower's folder, with its ledger, tells exactly which)", first, root.ID)
	if gap.Exact {
		_ = m.Walk()(gap.From, func(e *ledger.Entry) error { // else the seqno alone names it
			first = e.ID().String()
			return errFirst
		})
		what = fmt.Sprintf("the transactions from %s to %s are missing", first, root.ID)
	}
	return fmt.Errorf("%w (%s): %s. Nothing was sent. Have the operator recover from a whole copy, such as your follower's, or give them up with --accept-loss %s", ErrTurnedBack, m.File(), what, first)
}

// record signs and keeps a loss, before anything is sent.
func (g *Guard) record(ctx context.Context, m *Memory, t witness.Terms) (err error) {
	if g.DryRun {
		return nil
	}
	var seal *witness.Seal
	if g.Member != nil && g.Member.Signs() {
		if seal, err = g.Member.Seal(ctx, cose.TypeLoss, t.Marshal()); err != nil {
			return err
		}
	}
	l, err := witness.NewLoss(t, seal)
	if err != nil {
		return err
	}
	file, err := m.accept(l)
	if err != nil {
		return fmt.Errorf("the loss cannot be recorded, so nothing was sent: %w", err)
	}
	g.Say(fmt.Sprintf("you accept the loss of the transactions from %d to %d: recorded in %s",
		t.From, t.To, file))
	return nil
}

// Ballot checks the service before a ballot is signed, or a proposal with "". It returns the
// ballot, with a remark if the member accepts a loss. A nil guard checks nothing.
func (g *Guard) Ballot(ctx context.Context, ballot string) (string, error) {
	lost, err := g.before(ctx, ballot)
	if lost > 0 {
		ballot = client.AcceptingLoss(ballot, lost)
	}
	return ballot, err
}

// Foresee returns where the loss begins that Ballot would accept, or 0. It leaves no trace.
func (g *Guard) Foresee(ctx context.Context, ballot string) (ledger.Seqno, error) {
	if g == nil {
		return 0, nil
	}
	dry := *g
	dry.DryRun, dry.Say = true, func(string) {}
	return dry.before(ctx, ballot)
}

// before does the same as Check for a ballot. A plain no needs no check.
func (g *Guard) before(ctx context.Context, ballot string) (ledger.Seqno, error) {
	if g == nil || client.ReadBallot(ballot) == client.VoteNo {
		return 0, nil
	}
	if memories, err := g.Memories(); err == nil && len(memories) == 0 && g.Accept == 0 {
		return 0, nil
	}
	info, err := g.Service.ServiceInfo(ctx)
	if err != nil {
		return 0, err
	}
	return g.Check(ctx, info)
}
