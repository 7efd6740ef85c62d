package core

import (
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
	"concordat/ledger/prefix"
	"concordat/ledger/refusal"
)

// NodeChange says that a transaction gives a node a vote, or removes it.
type NodeChange struct {
	ID    uint64
	Voter bool
}

// deadAfterElectionTimeouts is the number of election timeouts without a message after which a node
// counts as dead.
const deadAfterElectionTimeouts = 2

// voterChanges returns the changes of a write set to the newest group that this node knows.
func (c *Core) voterChanges(ws ledger.WriteSet) []NodeChange {
	return c.voterChangesFrom(c.voters, ws)
}

func (c *Core) voterChangesFrom(voters []uint64, ws ledger.WriteSet) []NodeChange {
	if c.cfg.Nodes == nil {
		return nil
	}
	var list []NodeChange
	for _, n := range c.cfg.Nodes(ws) {
		if n.Voter != containsID(voters, n.ID) {
			list = append(list, n)
		}
	}
	slices.SortFunc(list, func(a, b NodeChange) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// votersAfter returns the group after some changes.
func votersAfter(voters []uint64, changes []NodeChange) []uint64 {
	after := slices.Clone(voters)
	for _, n := range changes {
		if n.Voter {
			after = append(after, n.ID)
		} else {
			after = slices.DeleteFunc(after, func(id uint64) bool { return id == n.ID })
		}
	}
	slices.Sort(after)
	return after
}

// isReconfiguring reports whether a change must wait. Raft would replace a second change by an
// empty entry without an error (S3). So none is sequenced until the change before it, and the entry
// of the own election, are applied and no configuration is joint.
func (c *Core) isReconfiguring() bool {
	return c.group.Joint() || c.hasUnappliedChange() ||
		slices.ContainsFunc(c.pipeline, func(s *segment) bool { return s.changes != nil })
}

// hasUnappliedChange reports whether raft would replace a configuration change now.
func (c *Core) hasUnappliedChange() bool {
	if c.applied < c.electionIndex {
		return true
	}
	for i := c.log.lastIndex(); i > c.applied; i-- {
		if c.log.entryAt(i).isConfChange {
			return true
		}
	}
	return false
}

// admitChange refuses a change that must wait, or that is not allowed.
func (c *Core) admitChange(changes []NodeChange, caughtUp func(uint64) bool) error {
	if c.isReconfiguring() {
		return refusal.ErrReconfiguring
	}
	after := votersAfter(c.voters, changes)
	live, counts := 0, c.isWorking
	if !c.isQuorum(c.isWorking) {
		counts = c.isAlive // the service depends on sick nodes now, and the change may be the cure
	}
	var missing []string
	for _, id := range after {
		if counts(id) || !slices.Contains(c.voters, id) && (caughtUp == nil || caughtUp(id)) {
			live++
		} else {
			missing = append(missing, fmt.Sprintf("%016x", id))
		}
	}
	switch need := len(after)/2 + 1; {
	case len(after) == 0:
		return fmt.Errorf("%w: it leaves no node; trust another node first", refusal.ErrWouldStall)
	case live < need:
		return fmt.Errorf("%w: it leaves %d nodes, of which %d must be alive and caught up, and only %d are (not: %v); wait until they have caught up and the primary reaches them, or replace them",
			refusal.ErrWouldStall, len(after), need, live, missing)
	}
	return nil
}

// isAlive reports whether a member of the group was heard from recently.
func (c *Core) isAlive(id uint64) bool {
	if id == c.cfg.ID {
		return true
	}
	at, ok := c.lastHeard[id]
	return ok && c.ticks-at <= deadAfterElectionTimeouts*uint64(c.cfg.ElectionTick)
}

// resetLastHeard resets the time since each member was heard from.
func (c *Core) resetLastHeard() {
	for _, list := range [][]uint64{c.group.Voters, c.group.Outgoing} {
		for _, id := range list {
			c.lastHeard[id] = c.ticks
		}
	}
}

// encodeConfChange wraps a segment that changes the group. All changes use a joint configuration,
// which raft leaves by itself. So entries after the change are committed by a majority of both
// groups.
func encodeConfChange(changes []NodeChange, data []byte) []byte {
	cc := &raftpb.ConfChangeV2{
		Transition: raftpb.ConfChangeTransitionJointImplicit.Enum(), Context: data,
	}
	for _, n := range changes {
		kind := raftpb.ConfChangeRemoveNode
		if n.Voter {
			kind = raftpb.ConfChangeAddNode
		}
		cc.Changes = append(cc.Changes, &raftpb.ConfChangeSingle{
			Type: kind.Enum(), NodeId: proto.Uint64(n.ID),
		})
	}
	b, err := proto.Marshal(cc)
	if err != nil {
		panicBroken("encode a configuration change: %v", err)
	}
	return b
}

// decodeRaftEntry splits a raft entry into its changes of the group and its segment. Both are empty
// for entries that raft makes itself.
func decodeRaftEntry(e *raftpb.Entry) (changes []NodeChange, data []byte, err error) {
	switch e.GetType() {
	case raftpb.EntryNormal:
		return nil, e.GetData(), nil
	case raftpb.EntryConfChangeV2:
	default:
		return nil, nil, prefix.Forgedf("raft entry %d is of type %v", e.GetIndex(), e.GetType())
	}
	var cc raftpb.ConfChangeV2
	if err := proto.Unmarshal(e.GetData(), &cc); err != nil {
		return nil, nil, prefix.Forgedf("raft entry %d is no configuration change: %v",
			e.GetIndex(), err)
	}
	for _, x := range cc.GetChanges() {
		if t := x.GetType(); t != raftpb.ConfChangeAddNode && t != raftpb.ConfChangeRemoveNode {
			return nil, nil, prefix.Forgedf("raft entry %d makes a change of kind %v",
				e.GetIndex(), t)
		}
		changes = append(changes, NodeChange{
			ID: x.GetNodeId(), Voter: x.GetType() == raftpb.ConfChangeAddNode,
		})
	}
	if len(changes) > 0 && cc.GetTransition() != raftpb.ConfChangeTransitionJointImplicit {
		return nil, nil, prefix.Forgedf("raft entry %d changes the group in the manner %v",
			e.GetIndex(), cc.GetTransition())
	}
	return changes, cc.GetContext(), nil
}

// applyConfChanges applies at once what raft gives out: only changes of the group. Raft holds no
// election while one waits (S16). Commits are published elsewhere.
func (c *Core) applyConfChanges(m *Message) {
	for _, e := range m.GetEntries() {
		if e.GetType() == raftpb.EntryConfChangeV2 {
			c.applyConfChange(e)
		}
		c.applied = e.GetIndex()
	}
	c.appliedMark = *c.log.markAfter(c.applied, &c.tip)
	if c.isRetiring() {
		// Raft leaves the joint configuration when it learns that the change is applied. If this
		// node is not in the new group, it then steps down and there is no leader. While it
		// transfers the leadership, raft does not leave; the next leader does it then.
		c.advanceCommit()
		c.advanceTransfer()
	}
	for _, r := range m.GetResponses() {
		_ = c.rawNode.Step(r)
	}
	c.pruneUndoData()
}

// proposeLeaveJoint ends the joint configuration on a leader that retires, after its transfer timed
// out. It steps down with that. Raft drops the proposal during a transfer. While the entry waits
// for its commit, a second one would become an empty entry (S3), so none is proposed then.
func (c *Core) proposeLeaveJoint() {
	if c.isRetiring() && c.group.Joint() && !c.hasUnappliedChange() {
		_ = c.rawNode.Step(&Message{
			Type: raftpb.MsgProp.Enum(), From: &c.cfg.ID,
			Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChangeV2.Enum()}},
		})
	}
}

func (c *Core) applyConfChange(e *raftpb.Entry) {
	var cc raftpb.ConfChangeV2
	if err := proto.Unmarshal(e.GetData(), &cc); err != nil {
		panicBroken("the configuration change at raft index %d cannot be read: %v", e.GetIndex(),
			err)
	}
	invariant(len(cc.GetChanges()) == 0 || !c.group.Joint(),
		"I16: a configuration is left before the next one is entered")
	was := c.group
	c.setGroup(c.rawNode.ApplyConfChange(&cc))
	if was.Has(c.cfg.ID) && !c.group.Has(c.cfg.ID) {
		c.removedBy = leaveJointEntry{e.GetIndex(), e.GetTerm()}
	}
}

func (c *Core) setGroup(s *raftpb.ConfState) {
	c.group = Group{
		Voters: slices.Clone(s.GetVoters()), Outgoing: slices.Clone(s.GetVotersOutgoing()),
	}
	slices.Sort(c.group.Voters)
	slices.Sort(c.group.Outgoing)
	for _, id := range c.group.Voters {
		if _, ok := c.lastHeard[id]; !ok {
			c.lastHeard[id] = c.ticks // it has not been heard from yet
		}
	}
	c.effects.GroupChanged, c.effects.RoleChanged = true, true
}

func confState(g Group) *raftpb.ConfState {
	return &raftpb.ConfState{
		Voters: g.Voters, VotersOutgoing: g.Outgoing, AutoLeave: proto.Bool(g.Joint()),
	}
}

// Group returns the applied group.
func (c *Core) Group() Group { return c.group }

// Descriptor returns the newest point from which a node can enter the group: one that is applied,
// committed and verified here. It returns false while there is none.
func (c *Core) Descriptor() (Descriptor, bool) {
	last := c.appliedMark.Last
	if last.IsZero() || c.applied == 0 || c.applied > c.commitIndex {
		return Descriptor{}, false
	}
	term, err := c.log.Term(c.applied)
	if err != nil {
		return Descriptor{}, false
	}
	return Descriptor{
		Index: c.applied, Term: term, Last: last, Root: c.appliedMark.Root(),
		Views: c.views.startsUpTo(last.Seqno), Group: c.group,
	}, true
}

// pointerSnapshot returns raft's message for a node that needs entries which are gone: the newest
// Descriptor instead of any state (S9: its configuration contains the node).
func (c *Core) pointerSnapshot() (*raftpb.Snapshot, error) {
	d, ok := c.Descriptor()
	if !ok {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{
		Data: d.Marshal(),
		Metadata: &raftpb.SnapshotMetadata{
			Index: &d.Index, Term: &d.Term, ConfState: confState(d.Group),
		},
	}, nil
}

// PeerStatus is a leader's knowledge of another voter.
type PeerStatus struct {
	ID    uint64
	Match ledger.Seqno // the node certainly has the ledger up to here
	// SilentTicks counts the ticks since the node was heard from.
	SilentTicks int
	// Fetching means that it gets missing entries from a peer, outside of raft.
	Fetching bool
}

// Peers lists the other voters; none unless this node leads.
func (c *Core) Peers() (list []PeerStatus) {
	if c.leadTerm == 0 {
		return nil
	}
	c.eachPeer(func(p PeerStatus, _ uint64) { list = append(list, p) })
	slices.SortFunc(list, func(a, b PeerStatus) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

func (c *Core) eachPeer(f func(p PeerStatus, match uint64)) {
	c.rawNode.WithProgress(func(id uint64, _ raft.ProgressType, pr raftProgress) {
		if id == c.cfg.ID {
			return
		}
		p := PeerStatus{
			ID: id, Match: c.log.endSeqno(pr.Match), SilentTicks: int(c.ticks - c.lastHeard[id]),
			Fetching: isFetching(pr),
		}
		f(p, pr.Match)
	})
}

// A node that has left the group may have more entries than its members, and never stands for
// election. A candidate may not know yet that the joint configuration is over. It would then need
// the vote of the node that left, which raft refuses for ever because of the candidate's shorter
// log. So a request for a vote names the entry that ends the joint configuration, if the
// candidate's log has one that is not committed there. A node that left with this very entry gives
// its vote.
//
// That is safe. A candidate with the entry knows that the joint configuration is in force: the
// leader proposed the entry only then, and sent both. So the candidate needs a majority of the new
// group, too. That majority has everything committed, and gives one vote in each view.

// leaveJointEntry is a raft entry that ends a joint configuration; zero for none.
type leaveJointEntry struct{ index, term uint64 }

// attachLeaveJointEntry adds the entry to a request for a vote, in fields that raft does not use
// there.
func (c *Core) attachLeaveJointEntry(m *Message) {
	if t := m.GetType(); t != raftpb.MsgVote && t != raftpb.MsgPreVote {
		return
	}
	if l := c.log.leaveJointAfter(c.applied); l.index != 0 {
		m.RejectHint, m.Vote = proto.Uint64(l.index), proto.Uint64(l.term)
	}
}

// grantVoteAsRemoved grants a vote to a candidate that names the entry with which this node left
// the group, and reports whether it did. In all other cases raft decides.
func (c *Core) grantVoteAsRemoved(m *Message) bool {
	response := raftpb.MsgPreVoteResp
	switch m.GetType() {
	case raftpb.MsgPreVote:
	case raftpb.MsgVote:
		response = raftpb.MsgVoteResp
	default:
		return false
	}
	if c.removedBy.index == 0 || c.removedBy != (leaveJointEntry{m.GetRejectHint(), m.GetVote()}) {
		return false
	}
	c.effects.Messages = append(c.effects.Messages,
		&Message{Type: response.Enum(), From: &c.cfg.ID, To: m.From, Term: m.Term})
	return true
}
