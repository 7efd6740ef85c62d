package gov

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"sync"

	"concordat/governance"
	"concordat/governance/auth"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

type proposalView struct {
	BallotCount      int                             `json:"ballotCount"`
	BallotSubmitters []string                        `json:"ballotSubmitters"`
	Failure          *tables.ScriptFailure           `json:"failure,omitempty"`
	FinalVotes       map[string]bool                 `json:"finalVotes,omitzero"`
	ProposalID       string                          `json:"proposalId"`
	ProposalState    tables.ProposalState            `json:"proposalState"`
	ProposerID       string                          `json:"proposerId"`
	VoteFailures     map[string]tables.ScriptFailure `json:"voteFailures,omitzero"`
}

func viewProposal(p *governance.Proposal) proposalView {
	voters := slices.AppendSeq([]string{}, maps.Keys(p.Info.Ballots)) // not null, in JSON
	slices.Sort(voters)
	return proposalView{
		BallotCount: len(voters), BallotSubmitters: voters, Failure: p.Info.Failure,
		FinalVotes: p.Info.FinalVotes, ProposalID: p.ID,
		ProposalState: p.Info.State, ProposerID: p.Info.ProposerID,
		VoteFailures: p.Info.VoteFailures,
	}
}

func respondWithProposal(c *frontend.Context, p *governance.Proposal, err error) error {
	if err != nil {
		return toHTTPError(c, err)
	}
	return respondJSON(c, viewProposal(p))
}

// detachedContext returns the context of members' scripts. They run to their end or to their own
// limit, even if the client disconnects, as in CCF. A backup waits three seconds for the primary,
// while an endless ballot takes five and runs again with every further ballot. Otherwise a proposal
// with such a ballot could never be decided through a backup.
func detachedContext(c *frontend.Context) context.Context { return context.WithoutCancel(c.Ctx) }

// retryState has what one request keeps while it runs again after conflicts.
type retryState struct {
	scripts     *governance.ScriptCache
	ticket      *LockTicket
	beginsLarge bool // see meteredScripts
}

// Done is called when the request has any response.
func (k *retryState) Done() {
	if k.ticket != nil {
		k.ticket.Done()
	}
}

func (h *Handlers) ensureRetryState(c *frontend.Context) *retryState {
	k, again := c.Kept.(*retryState)
	if !again {
		k = &retryState{}
		c.Kept = k
	}
	return k
}

// engineForRequest returns the engine for one request. When the request runs again, scripts with
// the same input are not run again.
func (h *Handlers) engineForRequest(c *frontend.Context) *governance.Engine {
	e := *h.engine
	k := h.ensureRetryState(c)
	if k.scripts == nil {
		k.scripts = governance.NewScriptCache(h.scriptsOf(signedRequest(c).MemberID, k.beginsLarge))
	}
	e.Scripts = k.scripts
	return &e
}

// maxUnlockedAttempts is the number of conflicts after which a request acquires the write lock.
const maxUnlockedAttempts = 2

// withWriteLock keeps requests from causing each other conflicts for ever: see writelock.go. After
// a wait the request's state is old, and it starts again.
func (h *Handlers) withWriteLock(handler handlerFunc) handlerFunc {
	return func(c *frontend.Context) error {
		k, waited := h.ensureRetryState(c), false
		switch {
		case k.ticket.HoldsLock():
		case c.Attempt > maxUnlockedAttempts:
			k.ticket, waited = h.writeLock.Acquire(signedRequest(c).MemberID)
		default:
			waited = h.writeLock.WaitForHolder()
		}
		if waited {
			return refusal.ErrConflict
		}
		err := handler(c)
		if errors.Is(err, errNoRoomToGrow) {
			k.scripts, k.beginsLarge = nil, true
			return refusal.ErrConflict
		}
		if !k.ticket.HoldsLock() {
			h.writeLock.WaitForHolder()
		}
		return err
	}
}

// maxRunningPerMember bounds the proposals and ballots of one member that run scripts, or wait for
// their turn. They go on even if their clients disconnect.
const maxRunningPerMember = 8

const codeTooManyRequests = "TooManyRequests"

// memberLimiter counts the running requests by member.
type memberLimiter struct {
	sync.Mutex
	running map[string]int
}

// acquireSlot takes one of a member's maxRunningPerMember slots, or returns a 503; done frees it.
func (t *memberLimiter) acquireSlot(member string) (done func(), err error) {
	t.Lock()
	defer t.Unlock()
	if t.running[member] >= maxRunningPerMember {
		e := frontend.Errorf(http.StatusServiceUnavailable, codeTooManyRequests,
			"This node already runs %d proposals and ballots of member m[%s]: ask again in a moment.", maxRunningPerMember, member)
		e.Header = append(e.Header, server.Field{Name: "retry-after", Value: "1"})
		return nil, e
	}
	if t.running == nil {
		t.running = map[string]int{}
	}
	t.running[member]++
	return func() {
		t.Lock()
		defer t.Unlock()
		if t.running[member]--; t.running[member] == 0 {
			delete(t.running, member)
		}
	}, nil
}

func (h *Handlers) createProposal(c *frontend.Context) error {
	req := signedRequest(c)
	done, err := h.memberLimiter.acquireSlot(req.MemberID)
	if err != nil {
		return err
	}
	defer done()
	if err := governance.CheckNotFutureDated(c.Tx(), req.CreatedAt, h.engine.Node.Now()); err !=
		nil {
		return toHTTPError(c, err)
	}
	p, err := h.engineForRequest(c).Propose(detachedContext(c), c.Tx(), c.Root(), req, c)
	if err == nil {
		err = h.checkQuorumStays(c.Tx(), p)
	}
	return respondWithProposal(c, p, err)
}

// signedProposalID returns the proposal in the path. The signer must have named the same one:
// otherwise a ballot could be moved to another proposal.
func signedProposalID(c *frontend.Context, req *auth.Request) (string, error) {
	id, err := proposalParam(c)
	if err != nil {
		return "", err
	}
	if req.ProposalID == nil || *req.ProposalID != id {
		return "", frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidResourceName,
			"Authenticated proposal id does not match URL")
	}
	return id, nil
}

func (h *Handlers) withdrawProposal(c *frontend.Context) error {
	req := signedRequest(c)
	id, err := signedProposalID(c, req)
	if err != nil {
		return err
	}
	p, err := h.engine.Withdraw(c.Tx(), req, id)
	if err == nil && p == nil {
		return c.Raw(http.StatusNoContent, "", nil)
	}
	return respondWithProposal(c, p, err)
}

func (h *Handlers) submitBallot(c *frontend.Context) error {
	req := signedRequest(c)
	id, err := signedProposalID(c, req)
	if err != nil {
		return err
	}
	voter, err := memberParam(c)
	if err != nil {
		return err
	}
	if voter != req.MemberID {
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidResourceName,
			"Authenticated member id does not match URL")
	}
	done, err := h.memberLimiter.acquireSlot(req.MemberID)
	if err != nil {
		return err
	}
	defer done()
	p, err := h.engineForRequest(c).Vote(detachedContext(c), c.Tx(), req, id, c)
	if err == nil {
		err = h.checkQuorumStays(c.Tx(), p)
	}
	return respondWithProposal(c, p, err)
}

// listProposals responds with all proposals, as CCF does. Ballots can be large and the list does
// not show them, so each row is freed after use. A row that cannot be read counts as closed, and
// the next decision removes it.
func listProposals(c *frontend.Context) error {
	return respondWithList(c, tables.ProposalsInfoTable,
		func(_ *kv.Tx, id string, row []byte) (any, error) {
			var info tables.ProposalInfo
			if jsondoc.Unmarshal(bytes.Clone(row), &info) != nil {
				return nil, nil
			}
			return viewProposal(&governance.Proposal{ID: id, Info: info}), nil
		})
}

func getProposal(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	p, err := governance.FindProposal(c.Tx(), id)
	return respondWithProposal(c, p, err)
}

func getActions(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	text, ok := tables.Proposals.Get(c.Tx(), id)
	if !ok {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeProposalNotFound,
			"Could not find proposal %s.", id)
	}
	return c.Raw(http.StatusOK, "", text)
}

func getBallot(c *frontend.Context) error {
	id, err := proposalParam(c)
	if err != nil {
		return err
	}
	voter, err := memberParam(c)
	if err != nil {
		return err
	}
	info, ok, err := tables.ProposalsInfo.Get(c.Tx(), id)
	if err != nil {
		return err
	}
	if !ok {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeProposalNotFound,
			"Proposal %s does not exist.", id)
	}
	ballot, ok := info.Ballots[voter]
	if !ok {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeVoteNotFound,
			"Member m[%s] has not voted for proposal %s.", voter, id)
	}
	return c.Raw(http.StatusOK, typeJS, []byte(ballot))
}
