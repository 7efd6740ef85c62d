package sim

import (
	"slices"
	"strconv"
	"testing"

	"concordat/tests/fixture/mutant"
)

const coreDir, simDir = "consensus/core/", "tests/sim/"

// mutations are realistic bugs. A seed must find each of them.
var mutations = []mutant.Bug{
	{"commit what the own disk has", coreDir + "status.go", "index := c.rawNode.BasicStatus().GetCommit()", "index := max(c.log.stableTo, c.rawNode.BasicStatus().GetCommit())"},
	{"commit without a majority of synced disks", coreDir + "disk.go", "if wrote && d.Mode == SyncCommit {", "if wrote && d.Mode == SyncAsync {"},
	{"call Invalid what a newer view does not know", coreDir + "status.go", "case c.clientCommit.View > id.View:", "case c.rawNode.BasicStatus().GetTerm() > id.View:"},
	{"call Committed what is in the log", coreDir + "status.go", "case id.Seqno <= c.clientCommit.Seqno && local == id.View:", "case id.Seqno <= c.tip.Last.Seqno && local == id.View:"},
	{"no gate for changes of the group", coreDir + "group.go",
		"return c.group.Joint() || c.hasUnappliedChange() || slices", "return false && slices",
		coreDir + "sign.go", "seg.changes != nil && applied != c.log.lastIndex()",
		"seg.changes != nil && applied > c.log.lastIndex()"},
	{"forget a refused segment", coreDir + "sign.go", "c.setSegmentPhase(seg, Held)\n\t\tc.heldAtApplied = applied\n\t\treturn false", "c.pipeline = c.pipeline[1:]\n\t\treturn true"},
	{"start again under the same identity", simDir + "node.go", "n.host, n.machine = n.name, n.name", "n.host, n.machine = n.name, n.name\n\tfor _, o := range w.nodes {\n\t\tif o.dead && w.byID[o.id] == o {\n\t\t\tn.id, n.nodeIdentity = o.id, o.nodeIdentity\n\t\t}\n\t}"},
	{"acknowledge before the check", coreDir + "incoming.go", "if err := c.prepareAppend(m); err != nil {\n\t\t\treturn err\n\t\t}", "_ = c.prepareAppend(m)"},
	{"acknowledge before the disk has it", coreDir + "core.go", "job.responses = m.GetResponses()", "for _, r := range m.GetResponses() {\n\t\t\t\t\tif r.GetTo() == c.cfg.ID {\n\t\t\t\t\t\tjob.responses = append(job.responses, r)\n\t\t\t\t\t} else {\n\t\t\t\t\t\tc.effects.Messages = append(c.effects.Messages, r)\n\t\t\t\t\t}\n\t\t\t\t}"},
	{"start a view without a signature", coreDir + "core.go", "c.isMember && (o.SignFirst || o.Index > 0 || c.tip.Last != o.Last) {", "c.isMember && o.SignFirst {"},
	{"leave office without draining", coreDir + "leader.go", "if h == nil || h.requested || !c.isFullyCommitted() {", "if h == nil || h.requested {"},
	{"sequence while retired", coreDir + "leader.go", "c.transfer != nil || c.isRetiring() }",
		"c.transfer != nil }",
		coreDir + "leader.go", "if c.isRetiring() && c.transfer == nil && !c.stopping {",
		"if c.isRetiring() && c.stopping && c.transfer == nil {"},
	{"forget to restore the frontier", coreDir + "core.go", "c.tip = *ref.start\n", ""},
	{"keep the state of what was dropped", coreDir + "core.go", "c.cfg.State.Rollback(to)", "_ = to"},
	{"the first group in each pointer snapshot", coreDir + "group.go", "Views: c.views.startsUpTo(last.Seqno), Group: c.group,", "Views: c.views.startsUpTo(last.Seqno), Group: Group{Voters: c.cfg.Voters},"},
	{"wait for ever for a pointer snapshot", coreDir + "leader.go", "c.retrySnapshots()\n\tc.expireReads()", "c.expireReads()"},
	{"install without rolling back", coreDir + "follower.go", "c.popLogEntry(job)\n\t}\n\tc.retainUnwritten()", "break\n\t}\n\tc.retainUnwritten()"},
	{"install without a look", coreDir + "follower.go", "run.Last() != f.To.Last || end.Last != f.To.Last || end.Root() != f.To.Root", "end.Last.IsZero()"},
	{"report a commit before its signature is verified", coreDir + "status.go", "if ref.unverified {\n\t\t\tbreak", "if ref.unverified && ref == nil {\n\t\t\tbreak"},
	{"read what this node knows", coreDir + "leader.go", "return r.index != 0 && r.index <= c.commitIndex })", "return true })"},
	{"read behind a question that was asked before", coreDir + "leader.go",
		"c.queuedReaders = append(c.queuedReaders, callback)",
		"if r := c.reads[c.lastRead]; r != nil && r.index == 0 {\n\t\tr.callbacks = append(r.callbacks, callback)\n\t\treturn\n\t}\n\tc.queuedReaders = append(c.queuedReaders, callback)"},
	{"forget where a follower's chunk began", coreDir + "incoming.go", "p.end = run.Mark()", "p.end = run.Mark()\n\tp.end.Rotation = p.start.Rotation"},
	{"a vote for who does not know that the change is over", coreDir + "group.go",
		"c.removedBy != (leaveJointEntry{m.GetRejectHint(), m.GetVote()})",
		"m.GetLogTerm() < c.removedBy.term || m.GetLogTerm() == c.removedBy.term && m.GetIndex() < c.removedBy.index"},
	{"let who waits wait for the bucket", coreDir + "sequence.go", "case c.isTokenExempt(seg):", "case c.isTokenExempt(seg) && c.bucket.tryTake(now):"},
	{"do not look again when somebody begins to wait", coreDir + "sequence.go", "c.bucket.addFraction(1./SigAwaited), c.isTokenExempt(seg)", "c.bucket.addFraction(1./SigAwaited), false"},
	{"wait for a token, and then for the crowd", coreDir + "sequence.go", "wasExempt := c.isTokenExempt(seg)", "wasExempt := true"},
	{"sequence without looking at conflicts", coreDir + "sequence.go", "if r.Tx != nil && c.cfg.State.Conflicts(r.Tx) {", "if r.Tx == nil {"},
	{"commit before the disk has it", coreDir + "status.go", "index := c.rawNode.BasicStatus().GetCommit()", "index := c.log.lastIndex()"},
	{"ignore a disk error", coreDir + "disk.go", "if err := d.applyAppend(w.Append); err != nil {\n\t\t\treturn err\n\t\t}", "_ = d.applyAppend(w.Append)"},
	{"begin behind the refused signature", coreDir + "sign.go", "c.setSegmentPhase(seg, Ready)\n\tc.processReady()", "c.setSegmentPhase(seg, Ready)\n\tc.tip = seg.end\n\tc.processReady()"},
	{"give the seqnos of a refused segment again",
		coreDir + "sign.go", "c.setSegmentPhase(seg, Held)\n\t\tc.heldAtApplied = applied",
		"c.pipeline = nil\n\t\tc.rollbackToTip()\n\t\tc.openSegment()\n\t\tc.pipeline[0].start = c.tip\n\t\tc.beginFold(c.pipeline[0])"},
	{"seal a signature twice, first to learn its size",
		coreDir + "sign.go", "j.entry, _, j.leaf, err = ledger.AppendEntry(",
		"_, _, _, _ = ledger.AppendEntry(nil, j.ID, 0, ledger.Digest{}, j.writes[:2], j.secret)\n\tj.entry, _, j.leaf, err = ledger.AppendEntry("},
	{"call Invalid what the own view does not know", coreDir + "status.go", "case c.clientCommit.View > id.View:", "case c.leadTerm > id.View:"},
	{"forget what a signature writes", coreDir + "sign.go", "c.cfg.State.Fill(seg.sig, j.writes)", ""},
	{"never start the chunk's count again", coreDir + "sign.go", "seg.end.Rotation.Add(j.flags,", "seg.end.Rotation.Add(0,"},
	{"forget a forced chunk", coreDir + "sign.go", "if seg.rotation.Due() || seg.forceChunk || seg.snapshotDue {", "if seg.rotation.Due() || seg.snapshotDue {"},
	{"store the tree of the wrong peaks", coreDir + "sign.go", "peaks: &seg.start.Peaks", "peaks: &c.tip.Peaks"},
	{"tell a root before all is folded", coreDir + "core.go", "if t, ok := c.foldedTree(); ok && t.Size() == c.nextSeqno {", "if t, ok := c.foldedTree(); ok {"},
	{"drop the segments of a lost view from the ledger only",
		coreDir + "core.go",
		"c.leadTerm, c.pipeline, c.proposed, c.holdUntil, c.transfer = 0, nil, nil, 0, nil\n\tc.freeSegments = nil",
		"c.leadTerm, c.proposed, c.holdUntil, c.transfer = 0, nil, 0, nil\n\tc.freeSegments = nil"},
	{"let an empty append overtake the others", coreDir + "flow.go", "return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgSnap", "return len(m.GetEntries()) > 0"},
	{"put entries into a probe", coreDir + "flow.go", "c.sendEmptyAppend(peer, f, m.GetIndex())", "c.emitAppend(f, m)"},
	{"take any acknowledgement for that of the probe", coreDir + "flow.go", "return m.GetIndex() >= f.sent", "return true"},
	{"forget what was sent when a peer refuses", coreDir + "flow.go", "f.rewind(max(end, p.Match))", "f.rewind(min(end, p.Match))"},
	{"no new chunk for a recovered service", coreDir + "sequence.go", "if r.StartsChunk {", "if r.StartsChunk && r.Tx == nil {"},
}

const ruleDir = "node/cluster/membership/"

// ruleMutations drop the limits of the rule by which nodes take the seats of dead ones. Unit tests
// in that package find the rest: those of operators, of code that members took back, and of the
// majority that must live. Seeds seldom come to a primary that has just lost its majority.
var ruleMutations = []mutant.Bug{
	{"the old node keeps its vote", ruleDir + "replacer.go", "c.deadRow.Status = tables.NodeRetired", "c.deadRow.RetiredCommitted = false"},
	{"a second change before the first is committed", ruleDir + "replacement.go", "(x.tx, id, x.Committed)", "(x.tx, id, x.Committed) && len(id) == 0"},
	{"the place of another host", ruleDir + "replacement.go", "host == newHost", "newHost != \"\"",
		"governance/tables/successor.go", "publishedHost(raw), string(", "string("},
	{"a node that is not where it says", ruleDir + "replacer.go", "AddressOf(&first.newRow)); err != nil {", "AddressOf(&first.newRow)); err != nil && first.Used == 0 {"},
	{"code that no living node runs", ruleDir + "replacement.go", "x.isAlive(id) && x.runsSameCode(id, claims)", "x.isAlive(id)"},
	{"keys before the change is committed", ruleDir + "join.go", "(c.tx, c.id, c.local.Committed):", "(c.tx, c.id, c.local.Committed) && c.local == nil:"},
	{"while the service is recovered", ruleDir + "replacement.go", "service.Status != tables.ServiceOpen", "service.Status == \"\""},
	{"one use too many", ruleDir + "replacement.go", "x.next.Used > x.rule.Uses", "x.next.Used > x.rule.Uses+1"},
	{"a node that was just heard", ruleDir + "replacement.go", "silent >= x.silenceTimeout()", "silent > 0"},
	{"the ledger secret before a new one", ruleDir + "replacer.go", "tx.Map(tables.EncryptedSecretsTable).Has(tables.Z8)", "_ = tables.Z8"},
}

// knownSeeds has a seed that finds a bug, which saves the search. A change of the simulator gives
// other runs: then -v prints new lines for this table. For a bug that the seeds 1 to 200 miss, look
// for one with a larger Count.
var knownSeeds = map[string]int{
	"wait for ever for a pointer snapshot":                 66,
	"install without rolling back":                         1,
	"install without a look":                               17,
	"read behind a question that was asked before":         82,
	"a vote for who does not know that the change is over": 59,
	"let who waits wait for the bucket":                    5,
	"do not look again when somebody begins to wait":       8,
	"wait for a token, and then for the crowd":             40,
	"let an empty append overtake the others":              8,
	"put entries into a probe":                             8,
	"a node that is not where it says":                     88,
	"code that no living node runs":                        120,
	"while the service is recovered":                       6,
	"one use too many":                                     84,
	"a second change before the first is committed":        20,
}

// TestMutations proves that the seeds find bugs.
func TestMutations(t *testing.T) {
	mutant.GateSeeds(t, slices.Concat(mutations, ruleMutations), mutant.Seeds{
		Count: 200, Known: knownSeeds,
		Args: func(seed int) []string {
			return []string{"-test.run", "TestSeeds", "-first", strconv.Itoa(seed), "-seeds", "1"}
		},
	})
}

// healthMutations are bugs of the rule of health, and of giving way.
var healthMutations = []mutant.Bug{
	{"a disk is well while heartbeats pass", coreDir + "health.go", "h.appends.Observe(now, h.appendsRequested, h.appendsDone)", "h.appends.Observe(now, h.appendsDone, h.appendsDone)"},
	{"a backup's word on itself is not heard", coreDir + "health.go", "p.report, p.work, p.objections = n.Own,", "p.report.Standby, p.work, p.objections = n.Own.Standby,"},
	{"a sick primary waits for its transfer", coreDir + "giveway.go", "c.leadTerm != 0 && now >= l.stepDownAt", "c.leadTerm != 0 && now < 0"},
	{"a signer is well once its segment is dropped", coreDir + "giveway.go", "c.lead = leadState{}", "c.lead, c.health.signsDone, c.health.probation = leadState{}, c.health.signsRequested, wellness.Probation{}"},
}

func TestMutationsOfHealth(t *testing.T) {
	mutant.GateSeeds(t, healthMutations, mutant.Seeds{
		Count: 4,
		Args: func(seed int) []string {
			return []string{"-test.run", "TestSickNodes", "-first", strconv.Itoa(seed), "-seeds", "1"}
		},
	})
}

// The oracle fails if only the primary judges its commits, as in release 0.5.0.
func TestMutationsOfSupport(t *testing.T) {
	mutant.Gate(t, []mutant.Bug{
		{"backups stay while nothing commits", coreDir + "objections.go", "c.isLeaderLate() || h.commitStall.isOverdue", "c.isLeaderLate()"},
	}, "-test.run", "TestASickMinority")
}
