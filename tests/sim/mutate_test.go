package sim

import (
	"cmp"
	"maps"
	"slices"
	"testing"

	"concordat/tests/fixture/mutant"
)

const coreDir, simDir = "consensus/core/", "tests/sim/"

// mutations are realistic bugs. 200 seeds must find each of them; rare says which.
var mutations = []mutant.Bug{
	{"commit what the own disk has", coreDir + "status.go", "index := c.rn.BasicStatus().GetCommit()", "index := max(c.log.stableTo, c.rn.BasicStatus().GetCommit())"},
	{"commit without a majority of synced disks", coreDir + "disk.go", "if wrote && d.Mode == SyncCommit {", "if wrote && d.Mode == SyncAsync {"},
	{"call Invalid what a newer view does not know", coreDir + "status.go", "case c.commit.View > id.View:", "case c.rn.BasicStatus().GetTerm() > id.View:"},
	{"call Committed what is in the log", coreDir + "status.go", "case id.Seqno <= c.commit.Seqno && local == id.View:", "case id.Seqno <= c.tip.Last.Seqno && local == id.View:"},
	{"no gate for changes of the group", coreDir + "group.go",
		"return c.group.Joint() || c.unappliedChange() || slices", "return false && slices",
		coreDir + "sign.go", "seg.changes != nil && applied != c.log.last()",
		"seg.changes != nil && applied > c.log.last()"},
	{"forget a refused segment", coreDir + "sign.go", "c.to(seg, Held)\n\t\tc.heldAt = applied\n\t\treturn false", "c.pipeline = c.pipeline[1:]\n\t\treturn true"},
	{"start again under the same identity", simDir + "node.go", "n.host, n.machine = n.name, n.name", "n.host, n.machine = n.name, n.name\n\tfor _, o := range w.nodes {\n\t\tif o.dead && w.byID[o.id] == o {\n\t\t\tn.id, n.identity = o.id, o.identity\n\t\t}\n\t}"},
	{"acknowledge before the check", coreDir + "incoming.go", "if err := c.prepare(m); err != nil {\n\t\t\treturn err\n\t\t}", "_ = c.prepare(m)"},
	{"acknowledge before the disk has it", coreDir + "core.go", "job.responses = m.GetResponses()", "for _, r := range m.GetResponses() {\n\t\t\t\t\tif r.GetTo() == c.cfg.ID {\n\t\t\t\t\t\tjob.responses = append(job.responses, r)\n\t\t\t\t\t} else {\n\t\t\t\t\t\tc.out.Messages = append(c.out.Messages, r)\n\t\t\t\t\t}\n\t\t\t\t}"},
	{"start a view without a signature", coreDir + "core.go", "c.member && (o.SignFirst || o.Index > 0 || c.tip.Last != o.Last) {", "c.member && o.SignFirst {"},
	{"leave office without draining", coreDir + "lead.go", "if h == nil || h.asked || !c.quiet() {", "if h == nil || h.asked {"},
	{"sequence while retired", coreDir + "lead.go", "c.handover != nil || c.retiring() }",
		"c.handover != nil }",
		coreDir + "lead.go", "if c.retiring() && c.handover == nil && !c.stopping {",
		"if c.retiring() && c.stopping && c.handover == nil {"},
	{"forget to restore the frontier", coreDir + "core.go", "c.tip = *ref.start\n", ""},
	{"keep the state of what was dropped", coreDir + "core.go", "c.cfg.State.Rollback(to)", "_ = to"},
	{"the first group in each pointer snapshot", coreDir + "group.go", "Views: c.views.history(last.Seqno), Group: c.group,", "Views: c.views.history(last.Seqno), Group: Group{Voters: c.cfg.Voters},"},
	{"wait for ever for a pointer snapshot", coreDir + "lead.go", "c.retrySnapshots()\n\tc.expireReads()", "c.expireReads()"},
	{"install without rolling back", coreDir + "follow.go", "c.pop(job)\n\t}\n\tc.keepUnwritten()", "break\n\t}\n\tc.keepUnwritten()"},
	{"install without a look", coreDir + "follow.go", "run.Last() != f.To.Last || end.Last != f.To.Last || end.Root() != f.To.Root", "end.Last.IsZero()"},
	{"report a commit before its signature is verified", coreDir + "status.go", "if ref.unverified {\n\t\t\tbreak", "if ref.unverified && ref == nil {\n\t\t\tbreak"},
	{"read what this node knows", coreDir + "lead.go", "return r.index != 0 && r.index <= c.commitIndex })", "return true })"},
	{"read behind a question that was asked before", coreDir + "lead.go",
		"c.readers = append(c.readers, tell)",
		"if r := c.reads[c.lastRead]; r != nil && r.index == 0 {\n\t\tr.tell = append(r.tell, tell)\n\t\treturn\n\t}\n\tc.readers = append(c.readers, tell)"},
	{"forget where a follower's chunk began", coreDir + "incoming.go", "p.end = run.Mark()", "p.end = run.Mark()\n\tp.end.Rotation = p.start.Rotation"},
	{"tell what an election commits", coreDir + "status.go", "s.Lead == raft.None || s.GetTerm() != c.reached.View", "s.GetTerm() == 0",
		coreDir + "status.go", " || c.commitIndex == c.unconfirmed", ""},
	{"a vote for who does not know that the change is over", coreDir + "group.go",
		"c.left != (leaving{m.GetRejectHint(), m.GetVote()})",
		"m.GetLogTerm() < c.left.term || m.GetLogTerm() == c.left.term && m.GetIndex() < c.left.index"},
	{"let who waits wait for the bucket", coreDir + "sequence.go", "case c.spared(seg):", "case c.spared(seg) && c.bucket.take(now):"},
	{"do not look again when somebody begins to wait", coreDir + "sequence.go", "c.bucket.earn(1./SigAwaited), c.spared(seg)", "c.bucket.earn(1./SigAwaited), false"},
	{"wait for a token, and then for the crowd", coreDir + "sequence.go", "before := c.spared(seg)", "before := true"},
	{"sequence without looking at conflicts", coreDir + "sequence.go", "if r.Tx != nil && c.cfg.State.Conflicts(r.Tx) {", "if r.Tx == nil {"},
	{"commit before the disk has it", coreDir + "status.go", "index := c.rn.BasicStatus().GetCommit()", "index := c.log.last()"},
	{"ignore a disk error", coreDir + "disk.go", "if err := d.write(w.Append); err != nil {\n\t\t\treturn err\n\t\t}", "_ = d.write(w.Append)"},
	{"begin behind the refused signature", coreDir + "sign.go", "c.to(seg, Ready)\n\tc.drain()", "c.to(seg, Ready)\n\tc.tip = seg.end\n\tc.drain()"},
	{"give the seqnos of a refused segment again",
		coreDir + "sign.go", "c.to(seg, Held)\n\t\tc.heldAt = applied",
		"c.pipeline = nil\n\t\tc.rollback()\n\t\tc.open()\n\t\tc.pipeline[0].start = c.tip\n\t\tc.beginFold(c.pipeline[0])"},
	{"seal a signature twice, first to learn its size",
		coreDir + "sign.go", "j.entry, _, j.leaf, err = ledger.AppendEntry(",
		"_, _, _, _ = ledger.AppendEntry(nil, j.ID, 0, ledger.Digest{}, j.writes[:2], j.secret)\n\tj.entry, _, j.leaf, err = ledger.AppendEntry("},
	{"call Invalid what the own view does not know", coreDir + "status.go", "case c.commit.View > id.View:", "case c.leadTerm > id.View:"},
	{"forget what a signature writes", coreDir + "sign.go", "c.cfg.State.Fill(seg.sig, j.writes)", ""},
	{"never start the chunk's count again", coreDir + "sign.go", "seg.end.Rotation.Add(j.flags,", "seg.end.Rotation.Add(0,"},
	{"forget a forced chunk", coreDir + "sign.go", "if seg.roll.Due() || seg.chunk || seg.snapshotDue {", "if seg.roll.Due() || seg.snapshotDue {"},
	{"store the tree of the wrong peaks", coreDir + "sign.go", "peaks: &seg.start.Peaks", "peaks: &c.tip.Peaks"},
	{"tell a root before all is folded", coreDir + "core.go", "if t, ok := c.folded(); ok && t.Size() == c.next {", "if t, ok := c.folded(); ok {"},
	{"drop the segments of a lost view from the ledger only",
		coreDir + "core.go",
		"c.leadTerm, c.pipeline, c.proposed, c.holdUntil, c.handover = 0, nil, nil, 0, nil\n\tc.spare = nil",
		"c.leadTerm, c.proposed, c.holdUntil, c.handover = 0, nil, 0, nil\n\tc.spare = nil"},
	{"no new chunk for a recovered service", coreDir + "sequence.go", "if r.StartsChunk {", "if r.StartsChunk && r.Tx == nil {"},
}

const ruleDir = "node/cluster/membership/"

// ruleMutations drop the limits of the rule by which nodes take the places of dead ones. Unit tests
// in that package find the rest: those of operators, of code that members took back, and of the
// majority that must live. Seeds seldom come to a primary that has just lost its majority.
var ruleMutations = []mutant.Bug{
	{"the old node keeps its vote", ruleDir + "keeper.go", "c.out.Status = tables.NodeRetired", "c.out.RetiredCommitted = false"},
	{"a second change before the first is committed", ruleDir + "choice.go", "!Final(x.tx, id, x.Committed)", "!Final(x.tx, id, x.Committed) && len(id) == 0"},
	{"the place of another host", ruleDir + "choice.go", "host == newHost", "newHost != \"\"",
		"governance/tables/successor.go", "[]string{publishedHost(raw), ", "[]string{"},
	{"a node that is not where it says", ruleDir + "keeper.go", "AddressOf(&first.in)); err != nil {", "AddressOf(&first.in)); err != nil && first.Used == 0 {"},
	{"code that no living node runs", ruleDir + "choice.go", "x.lives(id) && x.runs(id, claims)", "x.lives(id)"},
	{"keys before the change is committed", ruleDir + "join.go", "row.Status == tables.NodeTrusted && !Final(c.tx, c.id, c.give.Committed):", "row.Status == tables.NodeTrusted && c.give == nil:"},
	{"while the service is recovered", ruleDir + "choice.go", "service.Status != tables.ServiceOpen", "service.Status == \"\""},
	{"one use too many", ruleDir + "choice.go", "x.next.Used > x.rule.Uses", "x.next.Used > x.rule.Uses+1"},
	{"a node that was just heard", ruleDir + "choice.go", "silent >= x.patience()", "silent > 0"},
	{"the ledger secret before a new one", ruleDir + "keeper.go", "tx.Map(tables.EncryptedSecretsTable).Has(tables.Z8)", "_ = tables.Z8"},
}

// rare names the first seed for bugs that the seeds 1 to 200 miss. A change of the simulator gives
// other runs: then look for a new one with -seeds 5000.
var rare = map[string]string{
	"read behind a question that was asked before": "229",
	"tell what an election commits":                "786",
}

// TestMutations proves that the seeds find bugs.
func TestMutations(t *testing.T) {
	byFirstSeed := map[string][]mutant.Bug{}
	for _, bug := range slices.Concat(mutations, ruleMutations) {
		seed := cmp.Or(rare[bug[0]], "1")
		byFirstSeed[seed] = append(byFirstSeed[seed], bug)
	}
	for _, seed := range slices.Sorted(maps.Keys(byFirstSeed)) {
		count := "10" // the unchanged code runs all of them
		if seed == "1" {
			count = "200"
		}
		mutant.Gate(t, byFirstSeed[seed], "-test.run", "TestSeeds",
			"-first", seed, "-seeds", count, "-enough", "1")
	}
}
