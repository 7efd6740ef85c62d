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
	"concordat/node/http/frontend"
	"concordat/node/http/server"
)

const (
	// maxPreviews is the number of previews that run at a time, for each member and for all other
	// callers together. Each runs scripts.
	maxPreviews = 2
	// keptPreviews is the number of previews that are kept, each for keepPreview: the answers of
	// nodes change without a change of the tables.
	keptPreviews = 16
	keepPreview  = 10 * time.Second
	// ballotsTime is for all ballots of one preview, and leastBallot for each.
	ballotsTime = 4 * time.Second
	leastBallot = 50 * time.Millisecond
)

// Codes of refusals that CCF does not have.
const (
	codeTooManyPreviews = "TooManyPreviews"
	codePreviewTooLong  = "PreviewTooLong"
)

// LookAtNodes sets the function that gives previews this node's knowledge of others. It is called
// before the first request.
func (h *Handlers) LookAtNodes(look func() preview.Nodes) { h.look = look }

// previewEndpoints are Concordat's own. They change nothing and run on any node.
func (h *Handlers) previewEndpoints() []frontend.Endpoint {
	const proposals = "/members/proposals"
	ask := write(proposals+":preview", active(cose.TypePreview), h.previewText)
	ask.Mode, ask.Forwarding = frontend.ReadOnly, frontend.ForwardNever
	stored := read(proposals+"/{proposalId}/preview", h.previewStored)
	stored.Forwarding = frontend.ForwardNever
	signature := read(proposals+"/{proposalId}/signature", h.getSignature)
	signature.Forwarding = frontend.ForwardNever
	history := read(proposals+"/{proposalId}/history", getHistory)
	return []frontend.Endpoint{ask, stored, signature, history}
}

// previewText previews a proposal that is not submitted yet.
func (h *Handlers) previewText(c *frontend.Context) error {
	req := request(c)
	leave, err := h.previews.enter(req.MemberID)
	if err != nil {
		return err
	}
	defer leave()
	tx := beginPreview(c)
	defer tx.Release()
	r, err := h.preview(c.Ctx, tx, preview.Subject{
		Text: string(req.Payload), ProposerID: req.MemberID,
	})
	return answerPreview(c, r, err)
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
	subject, err := openProposal(tx, id)
	if err != nil {
		return failure(c, err)
	}
	state, member := governed(tx), memberOf(c, tx)
	for {
		s, leave, err := h.previews.find(id, state, member, h.engine.Node.Now())
		if err != nil {
			return err
		}
		if leave != nil {
			s.make(func() (*preview.Result, error) {
				defer leave()
				return h.preview(c.Ctx, tx, subject)
			})
			return answerPreview(c, s.result, s.err)
		}
		select {
		case <-s.done:
		case <-c.Ctx.Done():
			return c.Ctx.Err()
		}
		if !errors.Is(s.err, context.Canceled) { // otherwise its client disconnected
			return answerPreview(c, s.result, s.err)
		}
	}
}

func openProposal(tx *kv.Tx, id string) (s preview.Subject, err error) {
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
	c.Tx().Map(tables.ProposalsInfoTable) // the answer's header then names the state that was read
	return c.Ledger().Begin()
}

func (h *Handlers) preview(ctx context.Context, tx *kv.Tx,
	s preview.Subject) (*preview.Result, error) {
	nodes := preview.Nodes{Now: h.engine.Node.Now()}
	if h.look != nil {
		nodes = h.look()
	}
	engine := *h.engine
	engine.Scripts = &hurried{h.engine.Scripts, ballotsTime}
	return preview.Run(ctx, &engine, tx, s, nodes)
}

func answerPreview(c *frontend.Context, r *preview.Result, err error) error {
	if errors.Is(err, preview.ErrTooLong) {
		return frontend.Errorf(http.StatusBadRequest, codePreviewTooLong, "%s", err)
	}
	if err != nil {
		return failure(c, err)
	}
	return answer(c, r)
}

// previews has the running previews, and the last ones of stored proposals. Callers with the same
// question share one answer, so that many callers do not keep others out.
type previews struct {
	sync.Mutex
	running map[string]int    // by member, "" for all other callers
	last    map[string]*shown // by proposal
}

// shown is the preview of a stored proposal.
type shown struct {
	state  string // identifies the state of governance; "" when nothing does
	at     time.Time
	done   chan struct{} // closed when the result is there
	result *preview.Result
	err    error
}

// enter takes a place for a preview.
func (p *previews) enter(member string) (leave func(), err error) {
	p.Lock()
	defer p.Unlock()
	return p.place(member)
}

func (p *previews) place(member string) (leave func(), err error) {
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

// find returns the preview of a proposal in this state. If there is none yet, the caller gets a
// place and must run it.
func (p *previews) find(id, state, member string, now time.Time) (s *shown,
	leave func(), err error) {
	p.Lock()
	defer p.Unlock()
	if s = p.last[id]; s != nil && state != "" && s.state == state && s.fresh(now) {
		return s, nil, nil
	}
	if leave, err = p.place(member); err != nil {
		return nil, nil, err
	}
	s = &shown{state: state, at: now, done: make(chan struct{})}
	if p.last == nil {
		p.last = map[string]*shown{}
	}
	p.last[id] = s
	p.forget()
	return s, leave, nil
}

// make runs the preview for all callers that wait for it.
func (s *shown) make(run func() (*preview.Result, error)) {
	defer close(s.done)
	s.err = errors.New("the preview was interrupted: ask again") // replaced when run returns
	s.result, s.err = run()
}

func (s *shown) fresh(now time.Time) bool {
	select {
	case <-s.done:
		age := now.Sub(s.at)
		return age >= 0 && age < keepPreview && !errors.Is(s.err, context.Canceled)
	default:
		return true
	}
}

// forget drops the oldest preview when there are too many. Callers that wait for it still get it.
func (p *previews) forget() {
	if len(p.last) <= keptPreviews {
		return
	}
	oldest := ""
	for id, s := range p.last {
		if oldest == "" || s.at.Before(p.last[oldest].at) {
			oldest = id
		}
	}
	delete(p.last, oldest)
}

// governed returns a text that identifies the content of all tables of governance, "" when it
// cannot.
func governed(tx *kv.Tx) string {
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

// memberOf returns the active member with the client's TLS certificate, "" for other callers.
func memberOf(c *frontend.Context, tx *kv.Tx) string {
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

// hurried runs the scripts of one preview. Ballots share their time, and each gets at most half of
// the rest. A ballot that does not end is reported as failed, and the preview goes on.
type hurried struct {
	governance.Scripts
	left time.Duration
}

// Run implements governance.Scripts.
func (h *hurried) Run(ctx context.Context, s api.Script, args []any, host *api.Host,
	l api.Limits) (api.Value, error) {
	if s.Export != "vote" {
		return h.Scripts.Run(ctx, s, args, host, l)
	}
	began := time.Now()
	defer func() { h.left -= time.Since(began) }()
	// never less than governance allows
	short, cancel := context.WithTimeout(ctx, max(h.left/2, leastBallot))
	defer cancel()
	v, err := h.Scripts.Run(short, s, args, host, l)
	if err != nil && short.Err() != nil && ctx.Err() == nil {
		return v, &api.ScriptError{TimedOut: true}
	}
	return v, err
}

// event is something that happened to a proposal.
type event struct {
	What          string `json:"what"`
	MemberID      string `json:"memberId,omitempty"`
	TransactionID string `json:"transactionId"`
	// CreatedAt is the time of signing in seconds, as the member stated it.
	CreatedAt *uint64 `json:"createdAt,omitempty"`
	seqno     ledger.Seqno
}

// getHistory returns when a proposal was made and voted on, as far as the newest state says. A
// ballot is listed until its member signs something else.
func getHistory(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	tx := c.Tx()
	p, err := governance.FindProposal(tx, id)
	if err != nil {
		return failure(c, err)
	}
	var events []event
	note := func(table, key string, e event) {
		if seqno, ok := tx.Map(table).Version([]byte(key)); ok {
			e.seqno, e.TransactionID = seqno, ledger.TxID{View: viewAt(c.Ledger().ViewHistory(),
				seqno), Seqno: seqno}.String()
			events = append(events, e)
		}
	}
	note(tables.ProposalsTable, id, event{
		What: "proposed", MemberID: p.Info.ProposerID, CreatedAt: proposedAt(tx, id),
	})
	for voter := range p.Info.Ballots {
		if at, ok := votedAt(tx, voter, id); ok {
			note(tables.CoseHistoryTable, voter,
				event{What: "voted", MemberID: voter, CreatedAt: &at})
		}
	}
	if p.Info.State != tables.Open {
		note(tables.ProposalsInfoTable, id, event{What: strings.ToLower(string(p.Info.State))})
	}
	sort.SliceStable(events, func(i, j int) bool {
		a, b := events[i], events[j]
		// a decision comes last
		return a.seqno < b.seqno || a.seqno == b.seqno && a.MemberID > b.MemberID
	})
	return answer(c, map[string]any{"proposalId": id, "events": events})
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

// votedAt returns when a member signed its ballot, if it signed nothing since.
func votedAt(tx *kv.Tx, voter, id string) (uint64, bool) {
	envelope, ok, err := tables.CoseHistory.Get(tx, voter)
	if err != nil || !ok {
		return 0, false
	}
	m, err := cose.ParseGov(envelope)
	if err != nil || m.Type != cose.TypeBallot || m.ProposalID != id {
		return 0, false
	}
	return m.CreatedAt, true
}
