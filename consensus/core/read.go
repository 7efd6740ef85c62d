package core

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"concordat/ledger"
)

// This file brings entries that memory has dropped from the ledger files to a lagging peer. The
// core reads no file. Raft gets a stub in place of each such entry, and the append with the stubs
// waits in the peer's appendFlow until a ReadJob has filled it.

// SegmentReader reads the bytes of count entries from seqno first on from the ledger files. They
// are not authenticated.
type SegmentReader func(first ledger.Seqno, count int) ([]byte, error)

// stubOf returns the raft entry of a dropped segment, with only the segment's header.
func stubOf(r *segRef) *raftpb.Entry {
	e := &raftpb.Entry{
		Term: proto.Uint64(r.term), Index: proto.Uint64(r.index), Type: raftpb.EntryNormal.Enum(),
	}
	if r.count > 0 {
		e.Data = appendSegmentHeader(nil, r.first, r.count)
	}
	return e
}

func isStub(e *raftpb.Entry) bool {
	return len(e.GetData()) == segmentHeaderSize && e.GetType() == raftpb.EntryNormal
}

func hasStub(m *Message) bool { return slices.ContainsFunc(m.GetEntries(), isStub) }

// ReadJob asks for the entries of one append from the ledger files.
type ReadJob struct {
	flow    *appendFlow
	message *Message
	secrets Secrets
	entries []*raftpb.Entry // a copy of those of the message, which Run fills
	failed  uint64          // the index of an entry that cannot be read; 0 for none
}

// requestRead asks for the entries of the first held append, unless a read for that peer runs.
func (c *Core) requestRead(f *appendFlow) {
	if !f.reading {
		f.reading = true
		c.effects.Reads = append(c.effects.Reads, &ReadJob{
			flow: f, message: f.held[0], secrets: c.cfg.Secrets,
			entries: slices.Clone(f.held[0].GetEntries()),
		})
	}
}

// Run reads the entries, and checks their tags: a follower would refuse changed ones again and
// again. It runs outside the core. Core.Read takes the job afterwards, also after an error.
func (j *ReadJob) Run(read SegmentReader) error {
	for i, stub := range j.entries {
		if !isStub(stub) {
			continue
		}
		first, count := parseSegmentHeader(stub.GetData())
		b, err := read(first, count)
		if err == nil && !j.isAuthentic(b, ledger.TxID{View: stub.GetTerm(), Seqno: first}, count) {
			err = errors.New("the files have other bytes than were written")
		}
		if err != nil {
			j.failed = stub.GetIndex()
			return fmt.Errorf("read the entries from %d on: %w", first, err)
		}
		j.entries[i] = &raftpb.Entry{
			Term: stub.Term, Index: stub.Index, Type: stub.Type,
			Data: slices.Concat(stub.GetData(), b),
		}
	}
	return nil
}

// isAuthentic reports whether b has exactly count entries from id on, each with a valid tag.
func (j *ReadJob) isAuthentic(b []byte, id ledger.TxID, count int) bool {
	for ; count > 0; count, id.Seqno = count-1, id.Seqno+1 {
		raw, rest, err := ledger.Cut(b)
		if err != nil {
			return false
		}
		e, err := ledger.ParseEntry(raw)
		key, ok := j.secrets.At(id.Seqno)
		if err != nil || !ok || e.ID() != id {
			return false
		}
		if _, err := key.Open(e); err != nil {
			return false
		}
		b = rest
	}
	return len(b) == 0
}

// Read completes a job that has run. For raft, an entry that could not be read counts as dropped
// from then on: a peer that needs it gets a pointer snapshot instead.
func (c *Core) Read(j *ReadJob) {
	f, peer := j.flow, j.message.GetTo()
	f.reading = false
	if j.failed > c.log.baseIndex && j.failed <= c.log.lastIndex() {
		c.log.entryAt(j.failed).unreadable = true
	}
	if c.flows[peer] != f {
		return // this node has stepped down, or the peer has left
	}
	if len(f.held) > 0 && f.held[0] == j.message {
		if j.failed != 0 {
			f.held = nil
			c.Unreachable(peer) // raft goes back to what the peer has
			return
		}
		j.message.Entries = j.entries
	}
	c.releaseAppends(f)
}
