package keyrings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
	"concordat/tests/fixture"
	"concordat/tests/sim/simfs"
)

func (w *world) keysError() error {
	tx := w.leader().Begin()
	defer tx.Release()
	_, _, err := w.leader().Keys(tx)
	return err
}

func (w *world) status() keyring.Status {
	w.now = w.now.Add(statusTTL)
	return fixture.Must(w.leader().Status(w.Context(), false))(w)
}

func (w *world) acceptLoss() {
	w.vote(tables.ErasureRule{GraceSeconds: testGrace, AcceptedLoss: w.status().Record.LossID()})
	w.settle()
}

func (w *world) report(member string, files ...keyring.Name) {
	report := keyring.Report{Current: w.currentFile().name, Files: files}
	w.write(func(tx *kv.Tx) { fixture.Check(w, RecordReport(tx, member, report.Marshal())) })
	w.settle()
}

func (w *world) reportBackup(member string, files ...keyring.Name) {
	report := keyring.Report{Current: w.currentFile().name, Files: files}
	w.write(func(tx *kv.Tx) { fixture.Must(RecordBackup(tx, member, "s3", report.Marshal()))(w) })
	w.settle()
}

func TestWithoutTheVoteNothingHappens(t *testing.T) {
	w := newWorld(t, 1)
	fixture.Fails(t, w.keysError(), erasure.ErrDisabled)
	fixture.Equal(t, len(w.log), 1)
	fixture.Equal(t, w.leader().disk.Ops, 0)
	fixture.Equal(t, w.leader().IsFetching(), false)
	fixture.DeepEqual(t, w.status(), keyring.Status{})
}

func TestNothingIsSealedBeforeAQuorumHasStoredTheKeyring(t *testing.T) {
	w := newWorld(t, 1)
	w.nodes[1].disk.FreeSpace, w.nodes[2].disk.FreeSpace = 0, 0
	w.vote(tables.ErasureRule{GraceSeconds: testGrace})
	w.settle()
	fixture.Fails(t, w.keysError(), refusal.ErrNoKeyring)
	w.nodes[1].disk.FreeSpace = -1
	w.settle()
	fixture.Check(t, w.keysError())
	fixture.Equal(t, w.status().Nodes[2].DiskError, true)
	fixture.Equal(t, w.nodes[1].IsFetching(), false)
	fixture.Equal(t, w.nodes[2].IsFetching(), true, "retired nodes must stay for it")
}

func TestANodeWithoutAPrimaryOpensNothing(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.settle()
	w.nodes[2].isCutOff = true
	w.erase("ann")
	w.settle()
	fixture.Equal(t, w.nodes[2].open(ann), unavailable)
}

func TestALostKeyringWaitsForACopy(t *testing.T) {
	w := newEnabledWorld(t)
	first, ann, bob := w.currentFile(), w.seal("ann"), w.seal("bob")
	w.erase("bob")
	w.recover(w.log)
	w.settle()
	w.expect(ann, unavailable)
	fixture.Fails(t, w.leader().lastErr, errLost)
	w.nodes[2].putFile(first)
	w.outwait()
	w.expect(ann, "ann")
	w.expect(bob, erased)
	w.storedRings()
}

func TestMembersAcceptALossOnce(t *testing.T) {
	w := newEnabledWorld(t)
	before := w.seal("ann")
	w.recover(w.log)
	w.nodes[2].isCutOff = true
	w.acceptLoss()
	w.now = w.now.Add(time.Hour)
	w.settle()
	fixture.Fails(t, w.leader().lastErr, errIncomplete, "that node may have the keyring")
	w.nodes[2].isCutOff = false
	w.settle()
	w.expect(before, erased)
	after := w.seal("ann")
	w.settle()
	w.expect(after, "ann")
	fixture.SlicesEqual(t, after.sealed[:18], before.sealed[:18], "the subject's id")

	w.recover(w.log)
	w.settle()
	w.expect(after, unavailable)
}

func TestAnAcceptedLossDestroysNothingThatANodeHas(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.settle()
	w.restart(0, simfs.New())
	w.acceptLoss()
	w.expect(ann, "ann")
}

// A rehearsal, or a recovery that members gave up, punctures leaves that the real ledger has used.
func TestTheKeyringOfAnotherBranchIsTheLastResort(t *testing.T) {
	w := newEnabledWorld(t)
	first, ann := w.currentFile(), w.seal("ann")
	short := w.log
	bob := w.seal("bob")
	long := w.log
	w.recover(short, diskWith(first))
	w.settle()
	branch := w.currentFile()

	w.recover(long, diskWith(branch), diskWith(first))
	w.settle()
	w.expect(bob, "bob")
	w.storedRings()

	w.recover(long, diskWith(branch))
	w.outwait()
	w.expect(bob, unavailable)
	fixture.Fails(t, w.leader().lastErr, errDropped)
	fixture.Equal(t, w.status().Nodes[0].MissingKeys, 1)
	w.nodes[2].putFile(first)
	w.outwait()
	w.expect(bob, "bob")
	fixture.Equal(t, w.status().Nodes[0].MissingKeys, 0)

	w.recover(long, diskWith(branch))
	w.outwait()
	w.acceptLoss()
	w.outwait()
	fixture.Equal(t, w.status().ErasedByRecoveries, 1)
	w.expect(ann, "ann")
	w.expect(bob, erased)
}

func TestAnEraBeginsAfterPuncturedLeavesWhateverTheClockSays(t *testing.T) {
	w := newEnabledWorld(t)
	short := w.log
	w.view += 3 * blindEraStep
	w.seal("ann")
	w.settle()
	w.now = w.now.Add(-time.Hour)
	w.recover(short, diskWith(w.currentFile()))
	w.settle()
	ann := w.seal("ann")
	w.settle()
	w.expect(ann, "ann")
}

func TestAnErasureIsCompleteWhenTheLastOlderFileIsGone(t *testing.T) {
	// Each holder retains the older file until its result is called.
	for name, hold := range map[string]func(w *world, older keyring.Name) (release func()){
		"a member without a report": func(w *world, _ keyring.Name) func() {
			w.write(func(tx *kv.Tx) {
				fixture.Check(w, tables.Members.Put(tx, "carol", tables.MemberInfo{Status: tables.MemberActive}))
			})
			return func() {
				fixture.Equal(w, w.status().Members[2].RetainsSince, w.currentFile().name.Time)
				w.report("carol")
			}
		},
		"a backup": func(w *world, older keyring.Name) func() {
			w.reportBackup("bob", older)
			return func() {
				fixture.Equal(w, w.status().Members[1].Backups[0].RetainsSince,
					w.currentFile().name.Time)
				w.reportBackup("bob", w.currentFile().name)
			}
		},
		"a silent node": func(w *world, _ keyring.Name) func() {
			w.nodes[2].isCutOff = true
			return func() { w.nodes[2].isCutOff = false }
		},
		"a full disk": func(w *world, _ keyring.Name) func() {
			w.nodes[2].disk.FreeSpace = 0
			return func() { w.nodes[2].disk.FreeSpace = -1 }
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newEnabledWorld(t)
			release := hold(w, w.currentFile().name)
			w.seal("ann")
			w.erase("ann")
			w.settle()
			w.report("alice", w.currentFile().name)
			w.report("bob")
			fixture.Equal(t, w.status().Completed, 0)
			fixture.Equal(t, w.status().Members[0].RetainsSince, 0)
			release()
			w.settle()
			fixture.Equal(t, w.status().Completed, 1)

			w.seal("bob")
			w.erase("bob")
			w.settle()
			fixture.Equal(t, w.status().Completed, 1, "the reports are older than this erasure")
		})
	}
}

// The numbers of generations that a recovery has lost are used again.
func TestAFileOfALostEndCompletesNothing(t *testing.T) {
	w := newEnabledWorld(t)
	first := w.currentFile()
	w.seal("ann")
	short := w.log
	for range 5 {
		w.seal("bob")
		w.erase("bob")
	}
	w.settle()
	lost := w.currentFile().name
	w.recover(short, diskWith(first))
	w.settle()
	w.erase("ann")
	w.settle()
	fixture.Equal(t, lost.Generation > w.currentFile().name.Generation, true)
	w.report("alice")
	w.report("bob", lost)
	fixture.Equal(t, w.status().Completed, 0)
	w.report("bob")
	fixture.Equal(t, w.status().Completed, 1)
}

func TestBadReportsAreRefused(t *testing.T) {
	w := newEnabledWorld(t)
	tx := w.leader().Begin()
	defer tx.Release()
	for _, change := range []func(*keyring.Name){
		func(n *keyring.Name) { n.Generation++ }, func(n *keyring.Name) { n.Era-- },
		func(n *keyring.Name) { n.ID = keyring.IDOf(keyring.Secret{}) },
	} {
		report := keyring.Report{Current: w.currentFile().name}
		change(&report.Current)
		fixture.Fails(t, RecordReport(tx, "alice", report.Marshal()), "not one of this service")
	}
	name := w.currentFile().name
	report := keyring.Report{Current: name, Files: []keyring.Name{name}}.Marshal()
	for _, label := range []string{"", "\xff", "a\nb", strings.Repeat("a", 65)} {
		fixture.Fails(t, fixture.Err(RecordBackup(tx, "alice", label, report)), "the label")
	}
	for i := range maxBackups {
		fixture.Must(RecordBackup(tx, "alice", fmt.Sprint(i), report))(t)
	}
	fixture.Fails(t, fixture.Err(RecordBackup(tx, "alice", "one more", report)), "other backups")
	fixture.Must(RecordBackup(tx, "bob", "one more", report))(t)
}

func TestTheCensusCountsSubjectsWithAKey(t *testing.T) {
	w := newEnabledWorld(t)
	for i := range 40 {
		w.seal(fmt.Sprint(i))
		if i%2 == 1 {
			w.erase(fmt.Sprint(i))
		}
		w.leader().round() // before the commit
		fixture.Equal(t, int(w.leader().keys.Load().Census.Load().Subjects), i/2+1)
		if w.settle(); i%7 == 0 {
			w.elect(i % len(w.nodes))
		}
	}
}

func TestANodeReadsManyGenerationsInOneRound(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.write(func(tx *kv.Tx) {
		for range generationsPerStep {
			erasure.AppendPuncture(tx, 0, nil)
		}
	})
	w.erase("ann")
	w.replicate(w.nodes[1])
	w.leader().round()
	_, hasKey := w.leader().keys.Load().Ring.Seed(ann.leaf())
	fixture.Equal(t, hasKey, false)
}

func TestAnErasureThatARecoveryHonoursHasAStatus(t *testing.T) {
	w := newEnabledWorld(t)
	first, ann := w.currentFile(), w.seal("ann")
	short := w.log
	w.erase("ann")
	w.settle()
	newest := w.currentFile()
	w.recover(short, diskWith(first))
	w.settle()
	rehearsal := w.currentFile()
	w.recover(short, diskWith(rehearsal), diskWith(newest))
	w.settle()
	w.recover(short, diskWith(first), diskWith(w.currentFile())) // that attempt is repeated
	w.settle()
	w.expect(ann, erased)
	expect := func(state erasure.State, hasKey bool) {
		tx := w.leader().Begin()
		defer tx.Release()
		s := w.leader().session(tx)
		status := fixture.Must(s.Status(fixture.Must(s.SubjectID("ann"))(t)))(t)
		fixture.Equal(t, status.State, state)
		fixture.Equal(t, status.HasKey, hasKey)
	}
	expect(erasure.Committed, false)
	w.erase("ann")
	fixture.Equal(t, w.status().Erasures, 1)
	w.report("alice")
	w.report("bob")
	expect(erasure.Complete, false)
	w.seal("ann")
	expect(erasure.Complete, true)
}

func TestANewGracePeriodMakesANewFile(t *testing.T) {
	w := newEnabledWorld(t)
	before := w.currentFile().name
	w.vote(tables.ErasureRule{GraceSeconds: 7})
	w.settle()
	fixture.Equal(t, w.currentFile().name.Grace, 7)
	fixture.Equal(t, w.currentFile().name.Compare(before), 1)
	fixture.Equal(t, w.leader().ServedFile(before) == nil, true, "the older file is served")
}
