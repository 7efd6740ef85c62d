package gov

import (
	"context"
	"encoding/binary"
	"errors"
	"net/http"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"concordat/governance"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

const (
	// maxPreviews is the number of previews that run at a time, for each member and for all other
	// callers together. Each runs scripts.
	maxPreviews = 2
	// maxCachedPreviews is the number of previews that are cached, each for previewTTL: the
	// responses of nodes change without a change of the tables.
	maxCachedPreviews = 16
	previewTTL        = 10 * time.Second
	// totalBallotTimeout is for all ballots of one preview, and minBallotTimeout for each.
	totalBallotTimeout = 4 * time.Second
	minBallotTimeout   = 50 * time.Millisecond
)

// Codes of refusals that CCF does not have.
const (
	codeTooManyPreviews = "TooManyPreviews"
	codePreviewTooLong  = "PreviewTooLong"
)

// SetNodeObserver sets the function that gives previews this node's knowledge of others. It is
// called before the first request.
func (h *Handlers) SetNodeObserver(observe func() preview.Nodes) { h.observeNodes = observe }

// previewEndpoints are Concordat's own. They change nothing and run on any node.
func (h *Handlers) previewEndpoints() []frontend.Endpoint {
	const proposals = "/members/proposals"
	draft := writeEndpoint(proposals+":preview", signedByActiveMember(cose.TypePreview),
		h.previewDraft)
	draft.Mode, draft.Forwarding = frontend.ReadOnly, frontend.ForwardNever
	stored := readEndpoint(proposals+"/{proposalId}/preview", h.previewStored)
	stored.Forwarding = frontend.ForwardNever
	signature := readEndpoint(proposals+"/{proposalId}/signature", h.getSignature)
	signature.Forwarding = frontend.ForwardNever
	history := readEndpoint(proposals+"/{proposalId}/history", h.getHistory)
	return []frontend.Endpoint{draft, stored, signature, history}
}

// previewDraft previews a proposal that is not submitted yet.
func (h *Handlers) previewDraft(c *frontend.Context) error {
	req := signedRequest(c)
	release, err := h.previews.acquireSlot(req.MemberID)
	if err != nil {
		return err
	}
	defer release()
	tx := beginPreview(c)
	defer tx.Release()
	r, err := h.runPreview(c.Ctx, tx, req.MemberID, preview.Subject{
		Text: string(req.Payload), ProposerID: req.MemberID,
	})
	return respondWithPreview(c, r, err)
}

// previewStored previews an open proposal. All callers share one run while the state of governance
// does not change.
func (h *Handlers) previewStored(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	tx := beginPreview(c)
	defer tx.Release()
	subject, err := loadOpenProposal(tx, id)
	if err != nil {
		return toHTTPError(c, err)
	}
	state, member := governanceStateKey(tx), activeMemberID(c, tx)
	for {
		s, release, err := h.previews.findOrStart(id, state, member, h.engine.Node.Now())
		if err != nil {
			return err
		}
		if release != nil {
			s.computeResult(func() (*preview.Result, error) {
				defer release()
				return h.runPreview(c.Ctx, tx, member, subject)
			})
			return respondWithPreview(c, s.result, s.err)
		}
		select {
		case <-s.done:
		case <-c.Ctx.Done():
			return c.Ctx.Err()
		}
		if !errors.Is(s.err, context.Canceled) { // otherwise its client disconnected
			return respondWithPreview(c, s.result, s.err)
		}
	}
}

func loadOpenProposal(tx *kv.Tx, id string) (s preview.Subject, err error) {
	if s.Stored, err = governance.FindProposal(tx, id); err != nil {
		return s, err
	}
	if state := s.Stored.Info.State; state != tables.Open {
		return s, &governance.Error{Code: governance.ProposalNotOpen,
			Message: "Proposal " + id + " is " + strings.ToLower(string(state)) +
				": only what an open proposal would do can be previewed."}
	}
	text, _ := tables.Proposals.Get(tx, id)
	s.Text = string(text)
	return s, nil
}

// beginPreview opens a separate transaction, since the request's own must not write.
func beginPreview(c *frontend.Context) *kv.Tx {
	// the response's header then names the state that was read
	c.Tx().Map(tables.ProposalsInfoTable)
	return c.SeparateTx()
}

func (h *Handlers) runPreview(ctx context.Context, tx *kv.Tx, member string,
	s preview.Subject) (*preview.Result, error) {
	nodes := preview.Nodes{Now: h.engine.Node.Now()}
	if h.observeNodes != nil {
		nodes = h.observeNodes()
	}
	engine := *h.engine
	engine.Scripts = &ballotTimeLimiter{h.scriptsOf(member, false), totalBallotTimeout}
	return preview.Run(ctx, &engine, tx, s, nodes)
}

func respondWithPreview(c *frontend.Context, r *preview.Result, err error) error {
	if errors.Is(err, preview.ErrTimeout) {
		return frontend.Errorf(http.StatusBadRequest, codePreviewTooLong, "%s", err)
	}
	if err != nil {
		return toHTTPError(c, err)
	}
	return respondJSON(c, r)
}

// previewCache has the running previews, and the last ones of stored proposals. Callers that
// request the same preview share one result, so that many callers do not keep others out.
type previewCache struct {
	sync.Mutex
	running    map[string]int           // by member, "" for all other callers
	byProposal map[string]*previewEntry // by proposal
}

// previewEntry is the preview of a stored proposal.
type previewEntry struct {
	state     string // identifies the state of governance; "" when nothing does
	startedAt time.Time
	done      chan struct{} // closed when the result is there
	result    *preview.Result
	err       error
}

// acquireSlot takes one of the member's maxPreviews slots, or returns a 503.
func (p *previewCache) acquireSlot(member string) (release func(), err error) {
	p.Lock()
	defer p.Unlock()
	return p.acquireSlotLocked(member)
}

func (p *previewCache) acquireSlotLocked(member string) (release func(), err error) {
	if p.running[member] >= maxPreviews {
		e := frontend.Errorf(http.StatusServiceUnavailable, codeTooManyPreviews,
			"This node already runs %d previews: ask again in a moment, or ask another node.",
			maxPreviews)
		e.Header = append(e.Header, server.Field{Name: "retry-after", Value: "1"})
		return nil, e
	}
	if p.running == nil {
		p.running = map[string]int{}
	}
	p.running[member]++
	return func() {
		p.Lock()
		defer p.Unlock()
		if p.running[member]--; p.running[member] == 0 {
			delete(p.running, member)
		}
	}, nil
}

// findOrStart returns the preview of a proposal in this state. If there is none yet, the caller
// gets a slot and must run it.
func (p *previewCache) findOrStart(id, state, member string, now time.Time) (s *previewEntry,
	release func(), err error) {
	p.Lock()
	defer p.Unlock()
	if s = p.byProposal[id]; s != nil && state != "" && s.state == state && s.isFresh(now) {
		return s, nil, nil
	}
	if release, err = p.acquireSlotLocked(member); err != nil {
		return nil, nil, err
	}
	s = &previewEntry{state: state, startedAt: now, done: make(chan struct{})}
	if p.byProposal == nil {
		p.byProposal = map[string]*previewEntry{}
	}
	p.byProposal[id] = s
	p.evictOldest()
	return s, release, nil
}

// computeResult runs the preview for all callers that wait for it.
func (s *previewEntry) computeResult(run func() (*preview.Result, error)) {
	defer close(s.done)
	s.err = errors.New("the preview was interrupted: ask again") // replaced when run returns
	s.result, s.err = run()
}

func (s *previewEntry) isFresh(now time.Time) bool {
	select {
	case <-s.done:
		age := now.Sub(s.startedAt)
		return age >= 0 && age < previewTTL && !errors.Is(s.err, context.Canceled)
	default:
		return true
	}
}

// evictOldest drops the oldest preview when there are too many. Callers that wait for it still get
// it.
func (p *previewCache) evictOldest() {
	if len(p.byProposal) <= maxCachedPreviews {
		return
	}
	oldest := ""
	for id, s := range p.byProposal {
		if oldest == "" || s.startedAt.Before(p.byProposal[oldest].startedAt) {
			oldest = id
		}
	}
	delete(p.byProposal, oldest)
}

// governanceStateKey returns a text that identifies the content of all tables of governance, ""
// when it cannot.
func governanceStateKey(tx *kv.Tx) string {
	b := binary.BigEndian.AppendUint64(nil, uint64(tx.SnapshotID().View))
	for _, t := range tables.All {
		if !strings.HasPrefix(t.Name, "public:ccf.gov.") {
			continue
		}
		at, ok := tx.Map(t.Name).Modified()
		if !ok {
			return ""
		}
		b = binary.BigEndian.AppendUint64(b, uint64(at))
	}
	return string(b)
}

// activeMemberID returns the active member with the client's TLS certificate, "" for other callers.
func activeMemberID(c *frontend.Context, tx *kv.Tx) string {
	id := c.Session.PeerID()
	if id == "" || !tables.MemberCerts.Has(tx, id) {
		return ""
	}
	if info, _, err := tables.Members.Get(tx, id); err != nil ||
		info.Status != tables.MemberActive {
		return ""
	}
	return id
}

// ballotTimeLimiter runs the scripts of one preview. Ballots share their time, and each gets at
// most half of the rest. A ballot that does not end is reported as failed, and the preview goes on.
type ballotTimeLimiter struct {
	governance.Scripts
	remaining time.Duration
}

// Run implements governance.Scripts.
func (h *ballotTimeLimiter) Run(ctx context.Context, s api.Script, args []any, host *api.Host,
	l api.Limits) (api.Value, error) {
	if s.Export != "vote" {
		return h.Scripts.Run(ctx, s, args, host, l)
	}
	began := time.Now()
	defer func() { h.remaining -= time.Since(began) }()
	// never less than governance allows
	limited, cancel := context.WithTimeout(ctx, max(h.remaining/2, minBallotTimeout))
	defer cancel()
	v, err := h.Scripts.Run(limited, s, args, host, l)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return v, &api.ScriptError{TimedOut: true}
	}
	return v, err
}

// proposalEvent is something that happened to a proposal.
type proposalEvent struct {
	What          string `json:"what"`
	MemberID      string `json:"memberId,omitempty"`
	TransactionID string `json:"transactionId"`
	// CreatedAt is the time of signing in seconds, as the member stated it.
	CreatedAt *uint64 `json:"createdAt,omitempty"`
	seqno     ledger.Seqno
}

// getHistory returns when a proposal was made and voted on. The newest state has a ballot's time
// until its member signs something else. Then it is listed if findBallots finds it.
func (h *Handlers) getHistory(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	tx := c.Tx()
	p, err := governance.FindProposal(tx, id)
	if err != nil {
		return toHTTPError(c, err)
	}
	var events []proposalEvent
	note := func(table, key string, e proposalEvent) {
		if seqno, ok := tx.Map(table).Version([]byte(key)); ok {
			e.seqno, e.TransactionID = seqno, ledger.TxID{View: viewAt(c.Ledger().ViewHistory(),
				seqno), Seqno: seqno}.String()
			events = append(events, e)
		}
	}
	note(tables.ProposalsTable, id, proposalEvent{
		What: "proposed", MemberID: p.Info.ProposerID, CreatedAt: proposedAt(tx, id),
	})
	var earlier []string
	for voter := range p.Info.Ballots {
		envelope, _, _ := tables.CoseHistory.Get(tx, voter) // without a row there is no time
		if at, ok := votedAt(envelope, id); ok {
			note(tables.CoseHistoryTable, voter,
				proposalEvent{What: "voted", MemberID: voter, CreatedAt: &at})
		} else {
			earlier = append(earlier, voter)
		}
	}
	events = append(events, h.findBallots(c, id, earlier)...)
	if p.Info.State != tables.Open {
		note(tables.ProposalsInfoTable, id, proposalEvent{
			What: strings.ToLower(string(p.Info.State)),
		})
	}
	sort.SliceStable(events, func(i, j int) bool {
		a, b := events[i], events[j]
		// a decision comes last
		return a.seqno < b.seqno || a.seqno == b.seqno && a.MemberID > b.MemberID
	})
	return respondJSON(c, map[string]any{"proposalId": id, "events": events})
}

// proposedAt returns when the proposer signed, while the replay window still has it.
func proposedAt(tx *kv.Tx, id string) (at *uint64) {
	_ = tables.RecentProposals.Each(tx, func(key, of string) bool {
		if of != id {
			return true
		}
		digits, _, _ := strings.Cut(key, ":")
		if n, err := strconv.ParseUint(digits, 10, 64); err == nil {
			at = &n
		}
		return false
	})
	return at
}

// votedAt returns when a request was signed, if it is a ballot for a proposal.
func votedAt(envelope []byte, id string) (uint64, bool) {
	m, err := cose.ParseGov(envelope)
	if err != nil || m.Type != cose.TypeBallot || m.ProposalID != id {
		return 0, false
	}
	return m.CreatedAt, true
}
