package core

import (
	"fmt"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
)

func isHeartbeat(m *Message) bool {
	t := m.GetType()
	return (t == raftpb.MsgHeartbeat || t == raftpb.MsgHeartbeatResp) && len(m.GetContext()) == 0
}

// describeMessage returns a message in one line. Raft's entry i of view v is written i/v.
func describeMessage(m *Message) string {
	who := fmt.Sprintf("%d -> %d, view %d: ", m.GetFrom(), m.GetTo(), m.GetTerm())
	if m.GetTerm() == 0 {
		who = fmt.Sprintf("%d -> %d: ", m.GetFrom(), m.GetTo())
	}
	reads := ""
	if len(m.GetContext()) > 0 {
		reads = ", for a read"
	}
	switch m.GetType() {
	case raftpb.MsgPreVote:
		return who + fmt.Sprintf("would you vote for me? my log ends at %d/%d",
			m.GetIndex(), m.GetLogTerm())
	case raftpb.MsgVote:
		if reads != "" {
			reads = ", and I was told to stand"
		}
		return who + fmt.Sprintf("vote for me, my log ends at %d/%d%s", m.GetIndex(),
			m.GetLogTerm(), reads)
	case raftpb.MsgPreVoteResp:
		return who + yes(m, "I would", "I would not")
	case raftpb.MsgVoteResp:
		return who + yes(m, "you have my vote", "not my vote")
	case raftpb.MsgHeartbeat:
		return who + fmt.Sprintf("heartbeat, committed %d%s", m.GetCommit(), reads)
	case raftpb.MsgHeartbeatResp:
		return who + "still here" + reads
	case raftpb.MsgApp:
		return who + describeAppend(m)
	case raftpb.MsgAppResp:
		if m.GetReject() {
			return who + fmt.Sprintf("I lack what is behind %d/%d",
				m.GetRejectHint(), m.GetLogTerm())
		}
		if m.GetIndex() == 0 {
			return who + "I have nothing, or there is a newer view"
		}
		return who + fmt.Sprintf("I have up to %d", m.GetIndex())
	case raftpb.MsgSnap:
		meta := m.GetSnapshot().GetMetadata()
		return who + fmt.Sprintf("start at %d/%d, the group is %s", meta.GetIndex(), meta.GetTerm(),
			show(meta.GetConfState().GetVoters()))
	case raftpb.MsgTimeoutNow:
		return who + "stand for election now"
	case raftpb.MsgReadIndex:
		return who + "what is committed?"
	case raftpb.MsgReadIndexResp:
		return who + fmt.Sprintf("%d is", m.GetIndex())
	}
	return who + m.GetType().String()
}

func yes(m *Message, yes, no string) string {
	if m.GetReject() {
		return no
	}
	return yes
}

func describeAppend(m *Message) string {
	var list []string
	for _, e := range m.GetEntries() {
		list = append(list, fmt.Sprintf("%d/%d %s", e.GetIndex(), e.GetTerm(), describeEntry(e)))
	}
	if len(list) == 0 {
		list = []string{"nothing"}
	}
	return fmt.Sprintf("behind %d/%d comes %s; committed %d", m.GetIndex(), m.GetLogTerm(),
		strings.Join(list, ", "), m.GetCommit())
}

func describeEntry(e *raftpb.Entry) string {
	changes, data, err := decodeRaftEntry(e)
	if err != nil {
		return err.Error()
	}
	p, ok := parseSegment(data)
	switch {
	case len(data) == 0 && e.GetType() == raftpb.EntryNormal:
		return "(election)"
	case len(data) == 0:
		return "(the change is over)"
	case !ok:
		return "(no segment)"
	}
	s := fmt.Sprintf("segment %d-%d", p.first, p.first+uint64(len(p.entries))-1)
	for _, c := range changes {
		if c.Voter {
			s += fmt.Sprintf(" +%d", c.ID)
		} else {
			s += fmt.Sprintf(" -%d", c.ID)
		}
	}
	return s
}
