package core

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/prefix"
)

// The tables of a signature transaction.
const (
	SignaturesTable     = prefix.SignaturesTable
	CoseSignaturesTable = prefix.CoseSignaturesTable
	TreeTable           = prefix.TreeTable
)

// SignJob asks for the signatures over a root. While the job is under way, everything in it is
// constant.
type SignJob struct {
	ID   ledger.TxID // of the signature transaction
	Root ledger.Digest

	flags  ledger.Flags
	secret Secret
	leaves []ledger.Digest
	peaks  *merkle.Frontier
	seg    *segment
	number uint64 // counts from 1

	entry  []byte
	leaf   ledger.Digest
	writes ledger.WriteSet
}

// primarySignature is the row of the signatures table. Its fields are in the order of the encoding.
// The three constant fields are CCF's.
type primarySignature struct {
	Cert        string `json:"cert"`
	CommitSeqno uint64 `json:"commit_seqno"`
	CommitView  uint64 `json:"commit_view"`
	HashedNonce string `json:"hashed_nonce"`
	Node        string `json:"node"`
	Root        string `json:"root"`
	Seqno       uint64 `json:"seqno"`
	Sig         []byte `json:"sig"`
	View        uint64 `json:"view"`
}

var noNonce = hex.EncodeToString(make([]byte, 32))

// Seal makes the sealed entry of the signature transaction from the two signatures. It is a pure
// function and runs on a signer's goroutine.
func (j *SignJob) Seal(node NodeSignature, cose []byte) error {
	row, err := encodeJSON(primarySignature{
		Cert: node.CertPEM, HashedNonce: noNonce, Node: node.NodeID, Root: j.Root.Hex(),
		Seqno: j.ID.Seqno, Sig: node.DER, View: j.ID.View,
	})
	if err != nil {
		return fmt.Errorf("encode the signature at %v: %w", j.ID, err)
	}
	from := j.ID.Seqno - uint64(len(j.leaves))
	j.writes = ledger.WriteSet{
		singletonWrite(CoseSignaturesTable,
			[]byte(`"`+base64.StdEncoding.EncodeToString(cose)+`"`)),
		singletonWrite(SignaturesTable, row),
		singletonWrite(TreeTable, merkle.MarshalTable(from, *j.peaks, j.leaves)),
	}
	j.entry, _, j.leaf, err = ledger.AppendEntry(nil, j.ID, j.flags, ledger.Digest{},
		j.writes, j.secret)
	if err != nil {
		return fmt.Errorf("write the signature at %v: %w", j.ID, err)
	}
	return nil
}

// encodeJSON returns JSON without the escapes that only HTML needs.
func encodeJSON(v any) ([]byte, error) {
	return jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
}

func singletonWrite(table string, value []byte) ledger.MapWrites {
	return ledger.MapWrites{Name: table, Writes: []ledger.Write{{
		Key: prefix.SingletonKey, Value: value,
	}}}
}

// signNextSegment requests the next signature, if a root is ready and no signature is under way.
func (c *Core) signNextSegment() {
	for _, seg := range c.pipeline {
		switch seg.phase {
		case Ready, Held:
			continue
		case Closed:
			if seg.foldBegun && seg.folded == seg.count {
				c.requestSignature(seg)
			}
		}
		return
	}
}

// requestSignature moves a closed and fully folded segment to Signing, decides whether it ends a
// chunk or makes a snapshot due, and emits its SignJob.
func (c *Core) requestSignature(seg *segment) {
	c.setSegmentPhase(seg, Signing)
	invariant(seg.tree.Size() == seg.sig.Seqno, "I4: a signature covers every leaf before it")
	secret, ok := c.cfg.Secrets.At(seg.sig.Seqno)
	if !ok {
		panicBroken("no ledger secret is valid at %v", seg.sig)
	}
	j := &SignJob{
		ID: seg.sig, Root: seg.tree.Root(), secret: secret, leaves: seg.leaves,
		peaks: &seg.start.Peaks, seg: seg,
	}
	seg.end = ledgerMark{
		Last: seg.sig, Peaks: seg.tree, Rotation: seg.rotation,
		LastSnapshot: seg.start.LastSnapshot,
	}
	if n := c.cfg.SnapshotTxCount; n > 0 && seg.sig.Seqno-seg.end.LastSnapshot >= n {
		seg.end.LastSnapshot, seg.snapshotDue = seg.sig.Seqno, true
	}
	seg.snapshotDue = seg.snapshotDue || seg.forceSnapshot
	if seg.rotation.Due() || seg.forceChunk || seg.snapshotDue {
		j.flags = ledger.FlagChunkAfter
	}
	c.health.signsRequested++
	c.effects.Sign, j.number = j, c.health.signsRequested
}

// Signed completes a sealed job, and proposes its segment. It ignores one whose segment was dropped
// meanwhile.
func (c *Core) Signed(j *SignJob) {
	seg := j.seg
	c.health.signsDone = max(c.health.signsDone, j.number)
	if seg.phase != Signing {
		return
	}
	seg.data = append(seg.data, j.entry...)
	copy(seg.data, appendSegmentHeader(nil, seg.first, seg.count+1))
	seg.end.Leaf = j.leaf
	seg.end.Rotation.Add(j.flags, uint64(len(j.entry)))
	c.cfg.State.Fill(seg.sig, j.writes)
	c.setSegmentPhase(seg, Ready)
	c.processReady() // it also proposes the segment
	if next := c.firstUnfolded(); next != nil {
		next.start = seg.end
		c.beginFold(next)
	}
	c.signNextSegment()
}

// firstUnfolded returns the first segment whose start is not known yet.
func (c *Core) firstUnfolded() *segment {
	for _, seg := range c.pipeline {
		if !seg.foldBegun {
			return seg
		}
	}
	return nil
}

// proposeNextSegment proposes the first segment of the pipeline to raft, if it is signed, and
// reports whether raft took it. A segment that raft refuses is held unchanged, and all later ones
// wait (S5): its seqnos are sealed and may not be used twice.
func (c *Core) proposeNextSegment() bool {
	if c.leadTerm == 0 || len(c.pipeline) == 0 {
		return false
	}
	seg := c.pipeline[0]
	applied := c.rawNode.BasicStatus().Applied
	if seg.phase == Held && applied != c.heldAtApplied {
		c.setSegmentPhase(seg, Ready)
	}
	if seg.phase != Ready || seg.changes != nil && applied != c.log.lastIndex() {
		// A change of the group is proposed when everything before it is applied. Raft then cannot
		// refuse it for its size, which would also block the next change (S6).
		return false
	}
	e := &raftpb.Entry{Data: seg.data}
	if seg.changes != nil {
		e.Type, e.Data = raftpb.EntryConfChangeV2.Enum(), encodeConfChange(seg.changes, seg.data)
	}
	kind := e.GetType()
	m := &Message{Type: raftpb.MsgProp.Enum(), From: &c.cfg.ID, Entries: []*raftpb.Entry{e}}
	err := c.rawNode.Step(m)
	if errors.Is(err, raft.ErrProposalDropped) {
		c.setSegmentPhase(seg, Held)
		c.heldAtApplied = applied
		return false
	}
	if err != nil {
		panicBroken("raft refused a segment: %v", err)
	}
	invariant(m.Entries[0].GetType() == kind, "I9: raft does not change what is proposed")
	c.pipeline, c.proposed = c.pipeline[1:], seg
	return true
}

// appendProposed matches the proposed segment with its entry in the log.
func (c *Core) appendProposed(e *raftpb.Entry, job *Append) {
	seg := c.proposed
	changes, data, err := decodeRaftEntry(e)
	invariant(seg != nil && err == nil && bytes.Equal(seg.data, data) &&
		equalChanges(changes, seg.changes),
		"I9: the log holds the bytes that were proposed")
	invariant(seg.view == e.GetTerm(), "I2: a segment's view is its raft term")
	c.proposed = nil
	c.setSegmentPhase(seg, InLog)
	start := seg.start
	c.log.appendEntry(&segRef{
		entry: e, data: data, index: e.GetIndex(), term: e.GetTerm(), appendSeq: job.seq,
		phase: InLog, first: seg.first, count: seg.count + 1, size: seg.bytes,
		isConfChange: seg.changes != nil, votersBefore: seg.votersBefore, rekey: seg.rekey,
		awaited: seg.awaited, start: &start, done: seg.done, snapshotDue: seg.snapshotDue,
		snapshotForced: seg.forceSnapshot,
	})
	job.Segments = append(job.Segments, data[segmentHeaderSize:])
	c.tip = seg.end
	if len(c.freeSegments) < 2*c.cfg.InFlight {
		c.freeSegments = append(c.freeSegments, seg.recycle())
	}
}
