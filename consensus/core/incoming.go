package core

import (
	"errors"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
	"concordat/ledger/prefix"
)

// ErrUnknownPeer refuses a message of a node outside the known group: it was removed, or this node
// does not know yet that it was added. The message is dropped.
var ErrUnknownPeer = errors.New("the sender is no member of the group")

// maxContext bounds the context in raft's heartbeats and reads.
const maxContext = 64

// Step handles a message from a peer. It checks everything before raft gets it, since raft trusts
// its peers and panics on messages that no honest one sends. For such a message it returns a
// *Forged. Nothing has changed then, and the channel must be closed.
func (c *Core) Step(m *Message) error {
	if err := c.validateMessage(m); err != nil {
		return err
	}
	if m.GetType() == raftpb.MsgTimeoutNow && m.GetFrom() != c.rawNode.BasicStatus().Lead {
		return nil // of a former leader
	}
	if m.GetType() == raftpb.MsgTimeoutNow && c.health.own.Stall.Disables() {
		return nil // the leader has not heard of the stall yet
	}
	if m.GetType() == raftpb.MsgTimeoutNow {
		c.lead.received = c.pairWith(m.GetFrom())
	}
	if c.ignores(m) {
		c.observePace(m) // a leader that is back at its pace may win its followers back
		return nil
	}
	if m.GetType() == raftpb.MsgSnap {
		return c.handleSnapshotOffer(m)
	}
	if m.GetType() == raftpb.MsgApp {
		if err := c.prepareAppend(m); err != nil {
			return err
		}
	}
	c.lastHeard[m.GetFrom()] = c.ticks
	if c.grantVoteAsRemoved(m) {
		return nil
	}
	if m.GetType() == raftpb.MsgAppResp && !c.observeAppendResponse(m) {
		return nil
	}
	c.confirmOrigin(m)
	c.observePace(m)
	c.admitCandidate(m)
	err := c.rawNode.Step(m)
	c.outbidSuccessor(m)
	c.standInForShorterLog(m)
	c.processReady()
	c.prepared = nil
	if errors.Is(err, raft.ErrStepPeerNotFound) {
		return ErrUnknownPeer
	}
	return nil // messages that raft refuses are late, not wrong
}

// validateMessage checks everything but the entries.
func (c *Core) validateMessage(m *Message) error {
	s := c.rawNode.BasicStatus()
	term := m.GetTerm()
	switch {
	case m.GetTo() != c.cfg.ID || m.GetFrom() == c.cfg.ID || m.GetFrom() == 0 ||
		raft.IsLocalMsgTarget(m.GetFrom()):
		return prefix.Forgedf("a message from %016x to %016x came to %016x", m.GetFrom(),
			m.GetTo(), c.cfg.ID)
	case term > ledger.MaxView:
		return prefix.Forgedf("a message is of view %d, which no entry can carry", term)
	case len(m.GetContext()) > maxContext || len(m.GetResponses()) > 0:
		return prefix.Forgedf("a message carries what peers do not exchange")
	// raft panics when it forwards one with a view
	case (term == 0) != (m.GetType() == raftpb.MsgReadIndex):
		return prefix.Forgedf("a message of type %v is of view %d", m.GetType(), term)
	}
	current := term == s.GetTerm()
	switch t := m.GetType(); t {
	case raftpb.MsgApp, raftpb.MsgSnap, raftpb.MsgHeartbeat:
		if current && (s.RaftState == raft.StateLeader ||
			s.Lead != raft.None && s.Lead != m.GetFrom()) {
			return prefix.Forgedf("I2: %016x leads view %d, which has another leader",
				m.GetFrom(), term)
		}
		if t == raftpb.MsgHeartbeat && term >= s.GetTerm() && m.GetCommit() > c.log.lastIndex() {
			return prefix.Forgedf("a heartbeat commits raft index %d, and %d is the last one here",
				m.GetCommit(), c.log.lastIndex())
		}
	case raftpb.MsgAppResp:
		if current && s.RaftState == raft.StateLeader && !m.GetReject() &&
			m.GetIndex() > c.log.lastIndex() {
			return prefix.Forgedf("%016x acknowledges raft index %d of %d", m.GetFrom(),
				m.GetIndex(), c.log.lastIndex())
		}
	case raftpb.MsgReadIndex, raftpb.MsgReadIndexResp:
		if e := m.GetEntries(); len(e) != 1 || len(e[0].GetData()) > maxContext {
			return prefix.Forgedf("a read carries %d entries", len(e))
		}
	case raftpb.MsgVote, raftpb.MsgVoteResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp,
		raftpb.MsgHeartbeatResp, raftpb.MsgTimeoutNow:
	default:
		return prefix.Forgedf("peers send no message of type %v", t)
	}
	return nil
}

// preparedEntry is a checked entry that waits for raft to append it.
type preparedEntry struct {
	index, term uint64
	ref         *segRef
	checked     []prefix.VerifiedEntry
	start, end  ledgerMark
	changes     []NodeChange
	voters      []uint64 // after it
}

// prepareAppend checks the entries of an append message that raft will append: every byte, the
// position, the view, the signed root (I4, I11). Accepted entries are appended unchanged.
func (c *Core) prepareAppend(m *Message) error {
	s := c.rawNode.BasicStatus()
	prev, prevTerm := m.GetIndex(), m.GetLogTerm()
	if prevTerm > m.GetTerm() {
		return prefix.Forgedf("an entry of view %d comes from the leader of view %d",
			prevTerm, m.GetTerm())
	}
	last := prevTerm
	for i, e := range m.GetEntries() {
		if e.GetIndex() != prev+1+uint64(i) || e.GetTerm() < last || e.GetTerm() > m.GetTerm() {
			return prefix.Forgedf("I9: raft entries do not follow each other at index %d",
				prev+1+uint64(i))
		}
		last = e.GetTerm()
	}
	known := prev <= c.log.lastIndex()
	if m.GetTerm() < s.GetTerm() || prev < s.GetCommit() || !known {
		return nil // raft appends none of them
	}
	if t, err := c.log.Term(prev); err != nil || t != prevTerm {
		return nil // none of these either: raft asks for the entries before
	}
	fresh := m.GetEntries()
	for len(fresh) > 0 && fresh[0].GetIndex() <= c.log.lastIndex() &&
		c.log.entryAt(fresh[0].GetIndex()).term == fresh[0].GetTerm() {
		fresh = fresh[1:]
	}
	if len(fresh) == 0 {
		return nil
	}
	if i := fresh[0].GetIndex(); i <= s.GetCommit() {
		return prefix.Forgedf("I5: raft index %d is committed, and another entry comes for it", i)
	}
	return c.prepareEntries(fresh)
}

func (c *Core) prepareEntries(fresh []*raftpb.Entry) error {
	at := *c.log.markAfter(fresh[0].GetIndex()-1, &c.tip)
	voters := c.log.votersAt(fresh[0].GetIndex()-1, c.logVoters())
	joint := c.isJointAfter(fresh[0].GetIndex() - 1)
	list := make([]preparedEntry, 0, len(fresh))
	secrets := c.secretsAfter(fresh[0].GetIndex() - 1)
	before, err := c.log.Term(fresh[0].GetIndex() - 1)
	if err != nil {
		return nil // raft does not know it either
	}
	for _, e := range fresh {
		if first := e.GetType() == raftpb.EntryNormal &&
			len(e.GetData()) == 0; first != (e.GetTerm() > before) {
			return prefix.Forgedf("I9: raft entry %d is not what begins view %d, or something else does", e.GetIndex(), e.GetTerm())
		}
		before = e.GetTerm()
		p := preparedEntry{index: e.GetIndex(), term: e.GetTerm(), start: at, voters: voters}
		if err := c.prepareEntry(&p, e, &secrets); err != nil {
			return err
		}
		if p.ref.isConfChange {
			if len(p.changes) > 0 == joint {
				return prefix.Forgedf("I16: raft entry %d changes the group out of turn", p.index)
			}
			joint = !joint
		}
		at, voters = p.end, p.voters
		list = append(list, p)
	}
	c.prepared = list
	return nil
}

// isJointAfter reports whether the configuration after a raft index is joint. The index is applied,
// or later than that. Each change enters a joint configuration or leaves it.
func (c *Core) isJointAfter(index uint64) bool {
	joint := c.group.Joint()
	for i := c.applied + 1; i <= index; i++ {
		if c.log.entryAt(i).isConfChange {
			joint = !joint
		}
	}
	return joint
}

// prepareEntry checks one raft entry: its segment, and that it changes the group exactly as the
// segment says.
func (c *Core) prepareEntry(p *preparedEntry, e *raftpb.Entry, secrets *announcedSecrets) error {
	changes, data, err := decodeRaftEntry(e)
	if err != nil {
		return err
	}
	p.end, p.changes = p.start, changes
	p.ref = &segRef{
		entry: e, data: data, index: p.index, term: p.term, phase: InLog,
		isConfChange: e.GetType() != raftpb.EntryNormal,
	}
	if len(data) == 0 {
		if len(changes) > 0 {
			return prefix.Forgedf("raft entry %d changes the group and no transaction says so",
				p.index)
		}
		return nil // the entry of an election, or the end of a joint configuration
	}
	if p.ref.isConfChange && len(changes) == 0 {
		return prefix.Forgedf("raft entry %d leaves a joint configuration, and has a segment",
			p.index)
	}
	seg, ok := parseSegment(data)
	if !ok || seg.first != p.start.Last.Seqno+1 {
		return prefix.Forgedf("I4: raft entry %d is not the segment from %d on", p.index,
			p.start.Last.Seqno+1)
	}
	run := prefix.NewAfter(p.start, secrets, c.cfg.SnapshotTxCount, func(ledger.Seqno) ledger.View {
		return p.term
	})
	p.checked = make([]prefix.VerifiedEntry, 0, len(seg.entries))
	for i, raw := range seg.entries {
		x, err := run.VerifyNext(raw)
		if err != nil {
			return err
		}
		if signs := i == len(seg.entries)-1; x.Signature != signs {
			return prefix.Forgedf("I4: the segment at raft index %d does not end with its only signature", p.index)
		}
		if s, ok := secrets.addAnnounced(&x); ok && p.ref.rekey == 0 {
			p.ref.rekey = s
		}
		p.checked = append(p.checked, x)
	}
	p.end = run.Mark()
	p.ref.first, p.ref.count, p.ref.size = seg.first, len(seg.entries), len(data)
	p.ref.snapshotDue = p.checked[len(p.checked)-1].SnapshotDue
	return c.prepareChanges(p, changes)
}

func (c *Core) prepareChanges(p *preparedEntry, changes []NodeChange) error {
	before := p.voters
	for i := range p.checked {
		if declared := c.voterChangesFrom(before, p.checked[i].Writes); len(declared) > 0 {
			if !equalChanges(declared, changes) {
				return prefix.Forgedf("raft entry %d changes the group otherwise than %v says",
					p.index, p.checked[i].Entry.ID())
			}
			p.ref.votersBefore, p.voters = before, votersAfter(before, changes)
			changes = nil
			before = p.voters
		}
	}
	if len(changes) > 0 {
		return prefix.Forgedf("raft entry %d changes the group and no transaction says so", p.index)
	}
	return nil
}

func equalChanges(a, b []NodeChange) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

// announcedSecrets also knows the ledger secrets announced in earlier entries of the message,
// although nothing is applied yet. It does not know the secrets of entries that these overwrite,
// although nothing is rolled back yet.
type announcedSecrets struct {
	Secrets
	from       []ledger.Seqno
	secret     []Secret
	ignoreFrom ledger.Seqno // applied entries from here on do not count; 0: all do
}

// secretsAfter returns the secrets for entries after a raft index. Transactions that a leader has
// sequenced but not yet put into the log do not count: entries of another leader drop them.
func (c *Core) secretsAfter(index uint64) announcedSecrets {
	undone := c.log.rekeyAfter(index)
	for i := 0; undone == 0 && i < len(c.pipeline); i++ {
		undone = c.pipeline[i].rekey
	}
	return announcedSecrets{Secrets: c.cfg.Secrets, ignoreFrom: undone}
}

// addAnnounced adds the secrets of an entry. It returns the seqno from which a secret in it is
// valid.
func (a *announcedSecrets) addAnnounced(x *prefix.VerifiedEntry) (from ledger.Seqno, ok bool) {
	id := x.Entry.ID()
	s, ok := a.Secrets.Announced(id, x.Writes)
	if ok {
		a.from, a.secret = append(a.from, id.Seqno+1), append(a.secret, s)
	}
	return id.Seqno + 1, ok
}

// At implements Secrets.
func (a *announcedSecrets) At(s ledger.Seqno) (Secret, bool) {
	for i := len(a.from) - 1; i >= 0; i-- {
		if a.from[i] <= s {
			return a.secret[i], true
		}
	}
	if a.ignoreFrom != 0 && s >= a.ignoreFrom {
		s = a.ignoreFrom - 1
	}
	return a.Secrets.At(s)
}
