// Package guard checks a recovered service against the memory of a member's follower, before the
// member's commands help to open that service.
package guard

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/govern/attempts"
)

// ErrTurnedBack: a service does not continue what the organisation has seen.
var ErrTurnedBack = errors.New("this service does not continue the ledger that your follower verified")

// ErrUnsafe: to open a service has a risk that the member has not accepted.
var ErrUnsafe = errors.New("this recovered service gets no help")

// ErrNotYet: a recovered service has yet to show something, so a later try may pass.
var ErrNotYet = errors.New("this recovered service gets no help yet")

// NoMemory is the Guard.Memory of a member who decides without a follower.
const NoMemory = "none"

// Guard asks witness.Memory.DecideOpening before a member helps to open a recovered service.
type Guard struct {
	// Memory is a follower's folder or the file of a root. If it is "", the member's Registry
	// counts.
	Memory   string
	Registry memdir.Registry
	// Accept has the risks that the member accepts.
	Accept witness.Overrides
	// KnownURLs are addresses at which an earlier service may still run, and KnownCerts the PEM
	// certificates of such services or of their authority. Memories and the ledger add to both.
	KnownURLs  []string
	KnownCerts []byte
	// Founding is the member's folder while that takes part in a founding, else "".
	Founding attempts.Folder
	// HasBackup goes on without a follower on another machine that does not answer, since the
	// member has a copy of the ledger in its place.
	HasBackup bool
	// DryRun records nothing.
	DryRun bool
	// ServiceCert is the PEM certificate that the member trusts: of the service, or of its
	// authority.
	ServiceCert []byte
	Service     *client.Client
	// MemberID is whose act it is. Member signs a loss, unless it is nil or cannot sign.
	MemberID string
	Member   *client.Member
	// Notify tells the person what was found.
	Notify func(text string)
	// OnRisk, unless nil, gets the accepted risks other than losses, in the place of Notify.
	OnRisk func(risk string)
	// AcceptsSilence: the member has accepted SilentNodes.
	AcceptsSilence bool
	// OnSilent, unless nil, decides about the nodes that gave no answer, in the place of
	// AcceptsSilence. An error refuses the service.
	OnSilent func(ctx context.Context, nodes []string) error
}

// Memories returns the memories that the guard checks. A nil guard has none.
func (g *Guard) Memories() (list []*memdir.Memory, err error) {
	if g == nil || g.Memory == NoMemory {
		return nil, nil
	}
	paths := []string{g.Memory}
	if g.Memory == "" {
		paths, err = g.Registry.FollowerDirs(g.MemberID)
		if err != nil {
			return nil, err
		}
	}
	for _, path := range paths {
		m, err := memdir.At(path)
		if err != nil {
			return nil, fmt.Errorf("the memory of your follower: %w", err)
		}
		list = append(list, m)
	}
	return list, nil
}

// FetchMemories is Memories for a decision, which needs each memory as it is now.
func (g *Guard) FetchMemories(ctx context.Context) (list []*memdir.Memory, err error) {
	memories, err := g.Memories()
	for _, m := range memories {
		switch err := m.Refresh(ctx); {
		case err == nil:
			list = append(list, m)
		case !errors.Is(err, memdir.ErrSilent):
			return nil, fmt.Errorf("the memory of your follower: %w", err)
		case !g.HasBackup:
			return nil, fmt.Errorf("%w. Nothing was sent: start it; or, if its disk is lost, run `concordat recover approve BACKUP`", err)
		default:
			g.Notify("warning: your follower does not answer, so this check knows only the backup and the last root that you fetched")
			list = append(list, m.StandIns()...)
		}
	}
	return list, err
}

// Check returns an error unless the service is no recovery, or its opening has no risk but those
// that the member accepts. It returns where an accepted loss begins, or 0. Each memory then has a
// checkpoint of the service, which may open while no follower runs.
func (g *Guard) Check(ctx context.Context, info *client.ServiceInfo) (ledger.Seqno, error) {
	g = g.withCertifiedService(ctx)
	if !isRecovering(info) && g.checkSameService(info) == nil {
		return 0, nil
	}
	return g.checkMemories(ctx, info, !g.DryRun)
}

func isRecovering(info *client.ServiceInfo) bool {
	status := tables.ServiceStatus(info.Status)
	return status != tables.ServiceOpen && status != tables.ServiceOpening
}

// withCertifiedService returns the guard with the service that an authority has certified, if the
// member trusts only that. An authority certifies no service before it opens, so no request of the
// member can reach one.
func (g *Guard) withCertifiedService(ctx context.Context) *Guard {
	if !hasOnlyAuthorities(g.ServiceCert) {
		return g
	}
	with := *g
	if cert, err := g.Service.ServiceCertificate(ctx); err == nil { // else checkSameService refuses
		with.ServiceCert = cert
	}
	return &with
}

// hasOnlyAuthorities reports whether a PEM file has one or more authorities, and no service.
func hasOnlyAuthorities(text []byte) bool {
	certs, err := keys.ParseCertsPEM(text)
	isService := func(cert *x509.Certificate) bool { return !keys.IsAuthority(cert) }
	return err == nil && !slices.ContainsFunc(certs, isService)
}

// hasOneKey reports whether all certificates in a PEM file have the same key.
func hasOneKey(certs []byte) bool {
	for _, cert := range keys.SplitCertsPEM(certs) {
		if verified.KeyID(cert) != verified.KeyID(certs) {
			return false
		}
	}
	return true
}

// checkSameService returns an error unless a response is about the only service that can get the
// member's request. A node that has just joined a recovery shows the old service, and forwards to
// the new.
func (g *Guard) checkSameService(info *client.ServiceInfo) error {
	if !hasOneKey(g.ServiceCert) {
		return errors.New("--service-cert has the certificates of several services, so one could pass the check for another: name only the one that you mean")
	}
	if verified.KeyID([]byte(info.Certificate)) != verified.KeyID(g.ServiceCert) {
		return fmt.Errorf("%w: the node shows another service than --service-cert: wait until it has read the whole ledger, or ask another", witness.ErrUnproven)
	}
	return nil
}

// CheckReadOnly does the same as Check, also for a service that is open. It is for a member who
// sends nothing, so it leaves no checkpoint, and only names silent nodes.
func (g *Guard) CheckReadOnly(ctx context.Context, info *client.ServiceInfo) (ledger.Seqno, error) {
	looking := *g.withCertifiedService(ctx)
	looking.AcceptsSilence, looking.OnSilent = true, nil
	return looking.checkMemories(ctx, info, false)
}

func (g *Guard) checkMemories(ctx context.Context, info *client.ServiceInfo,
	leaveCheckpoint bool) (lost ledger.Seqno, err error) {
	memories, err := g.FetchMemories(ctx)
	if err != nil {
		return 0, err
	}
	if len(memories) == 0 {
		return 0, g.checkWithoutMemory(ctx, info)
	}
	s := new(Examined)
	if s.Successor, s.Service, err = g.fetchSuccessor(ctx, info); err != nil {
		return 0, err
	}
	var silent []string
	if s.found, silent, err = g.Examine(ctx, info, s.Service, memories); err != nil {
		return 0, err
	}
	// The member is asked only about a service that passes, and before a loss is recorded.
	for _, m := range memories {
		if _, _, err := decide(m, s, &g.Accept); err != nil {
			return 0, err
		}
	}
	if err := g.checkSilent(ctx, silent); err != nil {
		return 0, err
	}
	for _, m := range memories {
		from, err := g.CheckMemory(ctx, m, s)
		if err != nil {
			return 0, err
		}
		lost = max(lost, from)
	}
	for i := 0; leaveCheckpoint && i < len(memories); i++ {
		if err := g.NoteHelp(memories[i], s); err != nil {
			return 0, err
		}
	}
	return lost, nil
}

// Examined is a successor with what a guard found out about it.
type Examined struct {
	*witness.Successor
	Service string           // id of its key
	found   witness.Findings // without a candidate, which depends on the memory
}

// checkWithoutMemory decides for a member who has no follower.
func (g *Guard) checkWithoutMemory(ctx context.Context, info *client.ServiceInfo) error {
	if g.Accept.Loss > 0 {
		g.Notify("warning: --accept-loss has no effect, since no follower's memory is known; --memory names one")
	}
	if !isRecovering(info) {
		return g.checkNotJoining(ctx)
	}
	found, silent, err := g.Examine(ctx, info, verified.KeyID([]byte(info.Certificate)), nil)
	if err != nil {
		return err
	}
	var none *witness.Memory
	r := none.DecideOpening(&found, &g.Accept)
	if r.Refusal != nil {
		return newUnsafeError(r.Refusal)
	}
	g.warnOfRisks(&r)
	return g.checkSilent(ctx, silent)
}

// checkNotJoining refuses a node that may show the old service open, and forward to a new one.
// Without a memory another certificate proves nothing: the member may trust that of a gateway.
func (g *Guard) checkNotJoining(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, running.ContactTimeout)
	defer cancel()
	var node struct{ State string }
	_ = g.Service.GetJSON(ctx, "/node/state", &node) // a gateway may lack the route
	if node.State == "Pending" || node.State == "PartOfPublicNetwork" {
		return fmt.Errorf("%w: the node is still joining: wait until it has read the whole ledger, or ask another", witness.ErrUnproven)
	}
	return nil
}

// newUnsafeError names the harmless remedy first, and then the override with its price.
func newUnsafeError(r *witness.Refusal) error {
	kind := ErrUnsafe
	if r.Objection == witness.NotYet {
		kind = ErrNotYet
	}
	return fmt.Errorf("%w: %s. Nothing was sent: %s. If you go on with %s, %s", kind,
		escape.Line(r.Reason), r.Remedy, escape.Line(r.Override), escape.Line(r.Risk))
}

func (g *Guard) warnOfRisks(r *witness.Ruling) {
	for _, o := range r.Overridden {
		risk := escape.Line(fmt.Sprintf("%s (%s)", o.Risk, o.Reason))
		if g.OnRisk != nil {
			g.OnRisk(risk)
		} else {
			g.Notify("warning: you accept that " + risk)
		}
	}
}

// NoteHelp leaves a checkpoint of a service, and refuses it if the follower has approved another
// one since the check. The follower too reads after it writes, so at least one of the two sees the
// other's checkpoint.
func (g *Guard) NoteHelp(m *memdir.Memory, s *Examined) error {
	// a member may have no right to write there, and must still be able to vote
	if err := m.AddCheckpoint(s.VotedCheckpoint(s.Service)); err != nil {
		g.Notify(fmt.Sprintf("warning: your memory cannot note that you help to open this service, so keep your follower running: %v", err))
	}
	accept := g.Accept
	accept.Loss = 0 // the memory has the accepted one by now
	_, _, err := decide(m, s, &accept)
	return err
}

// decide rules on a successor with the memory as it is now. A refusal is an error.
func decide(m *memdir.Memory, s *Examined,
	accept *witness.Overrides) (*witness.Root, *witness.Ruling, error) {
	root, errRoot := m.RootWithCheckpoints()
	losses, err := m.Losses()
	if err := errors.Join(errRoot, err); err != nil {
		return nil, nil, fmt.Errorf("the memory of your follower: %w", err)
	}
	found := s.found
	found.Candidate = s.Candidate(s.Service, root, m.Edges())
	switch r := root.Memory(losses).DecideOpening(&found, accept); {
	case r.Refusal == nil:
		return root, &r, nil
	case r.Refusal.Override != "":
		return nil, nil, newUnsafeError(r.Refusal)
	case r.Continuity.Err != nil:
		return nil, nil, fmt.Errorf("%w: ask a node that has the ledger files from %d on, or decide without your follower, and so without a check for lost transactions: --memory none", r.Continuity.Err, root.ID.Seqno-1)
	default:
		return nil, nil, newRefusal(m, root, &r.Continuity)
	}
}

// receiptTimeout is how long a service may take for the receipt of its first transaction.
const receiptTimeout = time.Minute

// fetchSuccessor returns what the service proves about its beginning, and the id of its key.
func (g *Guard) fetchSuccessor(ctx context.Context,
	info *client.ServiceInfo) (*witness.Successor, string, error) {
	if err := g.checkSameService(info); err != nil {
		return nil, "", err
	}
	created, err := ledger.ParseTxID(info.Created)
	if err != nil {
		return nil, "", fmt.Errorf("%w: it names no first transaction", witness.ErrUnproven)
	}
	limited, cancel := context.WithTimeout(ctx, receiptTimeout)
	defer cancel()
	text, err := g.Service.OwnReceipt(limited, created)
	if err != nil {
		return nil, "", fmt.Errorf("%w: %w", witness.ErrUnproven, err)
	}
	successor, err := witness.NewSuccessor(text, g.ServiceCert, g.Service.Edges(ctx))
	return successor, verified.KeyID(g.ServiceCert), err
}

// CheckMemory checks the service against one memory.
func (g *Guard) CheckMemory(ctx context.Context, m *memdir.Memory,
	s *Examined) (lost ledger.Seqno, err error) {
	root, r, err := decide(m, s, &g.Accept)
	if err != nil {
		return 0, err
	}
	g.warnOfRisks(r)
	d := &r.Continuity
	if d.Outcome == witness.Continues && len(d.Accepted) == 0 {
		g.Notify(describeAgreement(root, s.Service))
	}
	lost = d.From
	for _, t := range d.Accepted {
		g.Notify(fmt.Sprintf("you accepted the loss of the transactions from %d to %d", t.From,
			t.To))
		lost = min(cmp.Or(lost, t.From), t.From)
	}
	for _, t := range d.Losses {
		t.At = cose.UnixSeconds(time.Now())
		if t.Of == root.Service {
			t.Earlier = root.Earlier(t.From, m.Walk())
		}
		if err := g.recordLoss(ctx, m, t); err != nil {
			return 0, err
		}
	}
	return lost, nil
}

// describeAgreement returns the sentence for a service that lacks nothing. It tells the age of the
// root, because a follower that was stopped or cut off knows nothing of what came later.
func describeAgreement(root *witness.Root, service string) string {
	if root.Service == service {
		return fmt.Sprintf("your follower verified this service up to %s", root.ID)
	}
	return fmt.Sprintf("the service continues the ledger that your follower verified up to %s, signed at %s; if the service ran after that, ask other members",
		root.ID, time.Unix(int64(root.SignedAt), 0).UTC().Format(time.RFC3339))
}

// refusalError is an ErrTurnedBack that has words of its own.
type refusalError string

func (r refusalError) Error() string { return string(r) }
func (refusalError) Unwrap() error   { return ErrTurnedBack }

// newRefusal returns the error that says what is missing, and how to go on.
func newRefusal(m *memdir.Memory, root *witness.Root, d *witness.Decision) error {
	first, title := fmt.Sprint(d.From), "this service does not continue all that your follower knows of"
	advice := "Have the operator recover from a copy of that service, or give its transactions up"
	var reasons []string
	if d.Gap != nil {
		id, text := describeGap(m, root, d.Gap)
		if d.Gap.From == d.From {
			first = id
		}
		title, reasons = ErrTurnedBack.Error(), append(reasons, text)
	}
	for _, c := range d.Lacks {
		reasons = append(reasons, c.String()+", and this service does not show that it has that")
	}
	switch {
	case len(d.Lacks) == 0:
		advice = "Have the operator recover from a whole copy, such as your follower's, or give them up"
	case d.Outcome == witness.Undetermined:
		title = "your follower cannot tell whether this service drops committed transactions"
		advice = "Ask other members whether that service opened. If it did, have the operator recover from a copy of it. If it did not, nothing is lost: go on"
	}
	return refusalError(fmt.Sprintf("%s (%s): %s. Nothing was sent. %s with --accept-loss %s",
		title, m.File(), strings.Join(reasons, "; "), advice, first))
}

// errFirst ends a walk at its first entry.
var errFirst = errors.New("the first entry")

// describeGap returns the name of the first missing transaction, and the words for all of them.
func describeGap(m *memdir.Memory, root *witness.Root, gap *witness.Gap) (first, text string) {
	first = fmt.Sprint(gap.From)
	if !gap.Exact {
		return first, fmt.Sprintf("transactions from %s to %s are missing or changed (only your follower's folder, with its ledger, tells exactly which)", first, root.ID)
	}
	_ = m.Walk()(gap.From, func(e *ledger.Entry) error { // else the seqno alone names it
		first = e.ID().String()
		return errFirst
	})
	return first, fmt.Sprintf("the transactions from %s to %s are missing", first, root.ID)
}

// recordLoss signs and stores a loss, before anything is sent.
func (g *Guard) recordLoss(ctx context.Context, m *memdir.Memory, t witness.Terms) (err error) {
	if g.DryRun {
		return nil
	}
	var seal *witness.Seal
	if g.Member != nil && g.Member.Signs() {
		seal, err = g.Member.Seal(ctx, cose.TypeLoss, t.Marshal())
		if err != nil {
			return err
		}
	}
	l, err := witness.NewLoss(t, seal)
	if err != nil {
		return err
	}
	file, err := m.WriteLoss(l)
	if err != nil {
		return fmt.Errorf("the loss cannot be recorded, so nothing was sent: %w", err)
	}
	g.Notify(fmt.Sprintf("you accept the loss of the transactions from %d to %d: recorded in %s",
		t.From, t.To, file))
	return nil
}

// CheckBallot checks the service before a ballot is signed, or a proposal with "". It returns the
// ballot, with a remark if the member accepts a loss. A nil guard checks nothing.
func (g *Guard) CheckBallot(ctx context.Context, ballot string) (string, error) {
	lost, err := g.checkBallot(ctx, ballot)
	if lost > 0 {
		ballot = client.AcceptingLoss(ballot, lost)
	}
	return ballot, err
}

// PreviewRisks returns what CheckBallot would accept, each as the object of "accept". It leaves no
// trace.
func (g *Guard) PreviewRisks(ctx context.Context, ballot string) (risks []string, err error) {
	if g == nil {
		return nil, nil
	}
	dry := *g
	dry.DryRun, dry.Notify = true, func(string) {}
	dry.OnRisk = func(risk string) { risks = append(risks, "that "+risk) }
	lost, err := dry.checkBallot(ctx, ballot)
	if lost > 0 {
		risks = append(risks, fmt.Sprintf("the loss of the transactions from %d on", lost))
	}
	return risks, err
}

// checkBallot does the same as Check for a ballot. A plain no needs no check.
func (g *Guard) checkBallot(ctx context.Context, ballot string) (ledger.Seqno, error) {
	if g == nil || client.ReadBallot(ballot) == client.VoteNo {
		return 0, nil
	}
	info, err := g.Service.ServiceInfo(ctx)
	mayOpen := err != nil || info.Status == string(tables.ServiceOpening)
	if g.Founding != "" && mayOpen && !g.DryRun {
		if err := g.Founding.Vote(ctx, verified.KeyID(g.ServiceCert)); err != nil {
			return 0, err
		}
	}
	memories, errMemories := g.Memories()
	if err != nil && errMemories == nil && len(memories) == 0 {
		return 0, g.skipClosedRoute(err) // a gateway may pass on only proposals and ballots
	}
	if err != nil {
		return 0, err
	}
	return g.Check(ctx, info)
}
