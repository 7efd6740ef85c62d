package keyrings

import (
	"fmt"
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
func TestTheKeyringOfAnotherBranchErasesNothing(t *testing.T) {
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
	w.settle()
	w.expect(bob, unavailable)
	w.acceptLoss()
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
			observe := func(files ...keyring.Name) {
				fixture.Check(w, w.nodes[2].ObserveBackup("s3", keyring.Report{Current: older, Files: files}.Marshal()))
			}
			observe(older)
			return func() {
				fixture.Equal(w, w.status().Nodes[2].BackupRetainsSince, w.currentFile().name.Time)
				observe(w.currentFile().name)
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
	fixture.Fails(t, w.leader().ObserveBackup("", report), "the id of a backup")
	fixture.Fails(t, w.leader().ObserveBackup("\xff", report), "the id of a backup")
	for i := range maxBackups {
		fixture.Check(t, w.leader().ObserveBackup(fmt.Sprint(i), report))
	}
	fixture.Fails(t, w.leader().ObserveBackup("one more", report), "other backups")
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
