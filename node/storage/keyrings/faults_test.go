package keyrings

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"testing"
	"time"

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/tests/fixture"
	"concordat/tests/sim/simfs"
)

// faultyLink calls beforeFetch between a node's poll and its request for a file.
type faultyLink struct {
	Peers
	beforeFetch func() error
}

func (l faultyLink) FetchKeyring(ctx context.Context, id string, n keyring.Name) ([]byte, error) {
	if err := l.beforeFetch(); err != nil {
		return nil, err
	}
	return l.Peers.FetchKeyring(ctx, id, n)
}

// unreadableDisk has files that belong to another user.
type unreadableDisk struct{ chunk.FS }

func (unreadableDisk) Open(string) (chunk.File, error) { return nil, fs.ErrPermission }

func (n *testNode) putFile(f sealedFile) { n.disk.Put(testDir+"/"+f.name.String(), f.content) }

// outwait lets all timeouts pass.
func (w *world) outwait() {
	w.settle()
	w.now = w.now.Add(time.Minute)
	w.settle()
}

// A poll lasts until its timeout if one node is down, and the others replace their files meanwhile.
func TestAJoinerGetsTheKeyringWhileErasuresGoOn(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.settle()
	w.restart(2, simfs.New())
	joiner := w.nodes[2]
	joiner.cfg.Peers = faultyLink{joiner, func() error {
		for range pollTimeout / time.Second {
			w.seal("bob")
			w.erase("bob")
			w.now = w.now.Add(time.Second)
			w.replicate(w.nodes[1])
			w.nodes[0].round()
			w.nodes[1].round()
		}
		return nil
	}}
	w.settle()
	w.expect(ann, "ann")
	w.storedRings()
}

func TestARecoveryHonoursAnErasureThatOnlyTheNewestFileHas(t *testing.T) {
	copyInOrder := func(w *world, older, newest sealedFile) {
		w.outwait()
		w.leader().putFile(older)
		w.settle()
		w.leader().putFile(newest)
	}
	for name, deliver := range map[string]func(w *world, older, newest sealedFile){
		"files are copied one by one": copyInOrder,
		"and a node is down": func(w *world, older, newest sealedFile) {
			w.nodes[2].isCutOff = true
			copyInOrder(w, older, newest)
			w.nodes[2].isCutOff = false
		},
		"it is half copied": func(w *world, older, newest sealedFile) {
			w.leader().putFile(older)
			w.leader().putFile(sealedFile{newest.name, newest.content[:100]})
			w.settle()
			w.leader().putFile(newest)
		},
		"its transfers break off": func(w *world, older, newest sealedFile) {
			w.leader().putFile(older)
			w.nodes[1].putFile(newest)
			w.leader().cfg.Peers = faultyLink{w.leader(), func() error { return errCutOff }}
			w.outwait()
			w.leader().cfg.Peers = w.leader()
		},
		"it is one of too many to list": func(w *world, older, newest sealedFile) {
			w.nodes[1].putFile(older)
			w.nodes[1].putFile(newest)
			for i := range uint64(keyring.MaxListed - 2) {
				w.nodes[1].putFile(foreignFile(i))
			}
			w.nodes[1].putFile(foreignFile(newest.name.Era + 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newEnabledWorld(t)
			older, ann, bob := w.currentFile(), w.seal("ann"), w.seal("bob")
			short := w.log
			w.erase("bob")
			w.settle()
			newest := w.currentFile()
			w.recover(short)
			deliver(w, older, newest)
			w.outwait()
			w.expect(ann, "ann")
			w.expect(bob, erased)
		})
	}
}

func TestARecoveryDoesNotWaitForAFileWithoutFurtherErasures(t *testing.T) {
	w := newEnabledWorld(t)
	older, ann := w.currentFile(), w.seal("ann")
	w.settle()
	w.recover(w.log, diskWith(older), diskWith(w.currentFile()))
	w.leader().cfg.Peers = faultyLink{w.leader(), func() error { return errCutOff }}
	w.settle()
	w.expect(ann, "ann")
}

func foreignFile(era uint64) sealedFile {
	var key keyring.Secret
	f := keyring.File{Name: keyring.Name{ID: keyring.IDOf(key), Era: era},
		Ring: keyring.NewRing(key)}
	return sealedFile{f.Name, f.Seal(key)}
}

func TestAnAcceptedLossWaitsForAFileThatCannotBeRead(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.recover(w.log, diskWith(w.currentFile()))
	w.leader().folder.fs = unreadableDisk{w.leader().disk}
	w.acceptLoss()
	w.outwait()
	w.leader().folder.fs = w.leader().disk
	w.outwait()
	w.expect(ann, "ann")
}

func TestANeedlessVoteOnALossLeavesNoOlderRingInMemory(t *testing.T) {
	w := newEnabledWorld(t)
	w.acceptLoss()
	fixture.Equal(t, w.leader().search.proposed == nil, true)
}

func TestAUselessFileDoesNotReleaseRetiredNodes(t *testing.T) {
	w := newEnabledWorld(t)
	w.restart(2, diskWith(foreignFile(1)))
	w.nodes[2].disk.FreeSpace = 0
	w.settle()
	fixture.Equal(t, w.nodes[2].IsFetching(), true)
}

func TestAMemberWhoMustAcknowledgeAgainStillHoldsUpAnErasure(t *testing.T) {
	w := newEnabledWorld(t)
	setStatus := func(id string, status tables.MemberStatus) {
		w.write(func(tx *kv.Tx) {
			fixture.Check(t, tables.Members.Put(tx, id, tables.MemberInfo{Status: status}))
		})
	}
	w.report("bob", w.currentFile().name)
	w.seal("ann")
	w.erase("ann")
	setStatus("bob", tables.MemberAccepted) // as set_member does
	setStatus("newcomer", tables.MemberAccepted)
	w.settle()
	w.report("alice")
	fixture.Equal(t, w.status().Completed, 0)

	w.write(func(tx *kv.Tx) { // as `gov admit --replaces` does
		tables.Members.Delete(tx, "bob")
		fixture.Check(t, tables.FormerMembers.Put(tx, "bob", organisation.Former{Successor: "bob2"}))
	})
	setStatus("bob2", tables.MemberAccepted)
	w.settle()
	fixture.Equal(t, w.status().Completed, 0)
	setStatus("bob2", tables.MemberActive)
	w.report("bob2")
	fixture.Equal(t, w.status().Completed, 1)
}

func TestAClockThatIsBehindLeavesNoKeyOfALostView(t *testing.T) {
	w := newEnabledWorld(t)
	first, short := w.currentFile(), w.log
	w.view += 1000
	lost := w.seal("ann")
	w.now = w.now.Add(-time.Hour)
	w.recover(short, diskWith(first))
	w.settle()
	w.erase("ann")
	w.settle()
	_, isLeft := w.storedRings()[0].Seed(lost.leaf())
	fixture.Equal(t, isLeft, false)
}

func TestWithAClockThatIsBehindAFileOfAnotherBranchCompletesNothing(t *testing.T) {
	w := newEnabledWorld(t)
	w.seal("ann")
	w.seal("bob")
	first, log := w.currentFile(), w.log
	w.now = w.now.Add(-time.Hour)
	recoverAndErase := func(subject string) keyring.Name {
		w.recover(log, diskWith(first))
		w.settle()
		w.erase(subject)
		w.settle()
		return w.currentFile().name
	}
	withAnn := recoverAndErase("bob")
	recoverAndErase("ann")
	w.report("alice")
	w.report("bob", withAnn)
	fixture.Equal(t, w.status().Completed, 0)
}

// The tests below show limits that the docs state.

func TestAFileWithAnUndoneErasureErasesAgainOnlyAfterAVote(t *testing.T) {
	w := newEnabledWorld(t)
	first, ann := w.currentFile(), w.seal("ann")
	short := w.log
	w.erase("ann")
	w.settle()
	undone := w.currentFile()
	w.recover(short, diskWith(first))
	w.settle()
	w.recover(w.log, diskWith(undone))
	w.outwait()
	w.expect(ann, unavailable)
	w.acceptLoss()
	w.outwait()
	w.expect(ann, erased)
}

func TestALaggingNodeTakesANewSubjectForErased(t *testing.T) {
	w := newEnabledWorld(t)
	ann := w.seal("ann")
	w.replicate(w.nodes[1])
	fixture.Equal(t, w.nodes[2].open(ann), erased)
	w.replicate(w.nodes[2])
	w.expect(ann, "ann")
}

func TestAClockThatWasAheadInARecoveryDelaysTheExpiry(t *testing.T) {
	w := newEnabledWorld(t)
	w.seal("ann")
	w.now = w.now.Add(24 * time.Hour)
	w.recover(w.log, diskWith(w.currentFile()))
	w.settle()
	older := w.currentFile().name
	w.now = w.now.Add(-24 * time.Hour)
	w.erase("ann")
	w.settle()
	files := []keyring.Name{older, w.currentFile().name}
	fixture.Equal(t, len(keyring.Expired(files, w.now.Add(23*time.Hour))), 0)
	fixture.Equal(t, len(keyring.Expired(files, w.now.Add(25*time.Hour))), 1)
}

func TestOnlyItsOrganisationWithdrawsABackup(t *testing.T) {
	w := newEnabledWorld(t)
	older := w.currentFile().name
	w.reportBackup("bob", older)
	w.seal("ann")
	w.erase("ann")
	w.write(func(tx *kv.Tx) { // Bob has got new keys twice
		tables.Members.Delete(tx, "bob")
		fixture.Check(t, errors.Join(
			tables.FormerMembers.Put(tx, "bob", organisation.Former{Successor: "bob2"}),
			tables.FormerMembers.Put(tx, "bob2", organisation.Former{Successor: "bob3"}),
			tables.Members.Put(tx, "bob3", tables.MemberInfo{Status: tables.MemberActive})))
	})
	w.recover(w.log, diskWith(w.currentFile()))
	w.settle()
	w.report("alice")
	w.report("bob3")
	w.reportBackup("alice")
	fixture.Equal(t, w.status().Completed, 0)
	fixture.SlicesEqual(t, w.status().Nodes[1].BackupFiles, []keyring.Name{older})

	w.reportBackup("bob3")
	fixture.Equal(t, w.status().Completed, 1)
}

func TestANodeRemovesOnlyTheFilesOfItsService(t *testing.T) {
	w := newEnabledWorld(t)
	replaced, foreign := w.currentFile(), foreignFile(1)
	w.recover(w.log)
	w.acceptLoss()
	for i, f := range []sealedFile{replaced, foreign} {
		n, damaged := w.nodes[i], f.name
		damaged.Generation++
		n.putFile(f)
		n.putFile(sealedFile{damaged, nil})
		n.disk.Put(testDir+"/"+keyring.LegacyTempName, f.content)
		n.disk.Put(testDir+"/"+f.name.String()+keyring.TempSuffix, f.content)
		w.settle()
		fixture.Equal(t, len(fixture.Must(n.disk.List(testDir))(t)), 1+4*i)
	}
	fixture.Fails(t, w.nodes[1].lastErr, "another service")
	w.seal("ann")
	w.erase("ann")
	w.settle()
	w.report("alice")
	w.report("bob", foreign.name)
	fixture.Equal(t, w.status().Completed, 1)
}

func TestAKeyringThatTheFifthReleaseReplacedHoldsUpErasures(t *testing.T) {
	w := newEnabledWorld(t)
	replaced := w.currentFile()
	w.recover(w.log)
	w.acceptLoss()
	record := w.status().Record
	record.Replaces = ""
	w.write(record.Write)
	w.seal("ann")
	w.erase("ann")
	w.settle()
	w.nodes[1].putFile(replaced)
	w.report("alice")
	w.report("bob")
	fixture.Equal(t, w.status().Completed, 0)
}

func TestANodeDoesNotAnswerForRenamedFiles(t *testing.T) {
	w := newEnabledWorld(t)
	w.nodes[2].disk.Put(testDir+"/copy", w.currentFile().content)
	w.seal("ann")
	w.erase("ann")
	w.settle()
	w.report("alice")
	w.report("bob")
	fixture.Equal(t, w.status().Completed, 1)
}

// hangingDisk calls meanwhile before it lists a folder or creates a file.
type hangingDisk struct {
	chunk.FS
	meanwhile func()
}

func (d hangingDisk) List(dir string) ([]string, error) {
	d.meanwhile()
	return d.FS.List(dir)
}

func (d hangingDisk) Create(name string) (chunk.File, error) {
	d.meanwhile()
	return d.FS.Create(name)
}

func TestAFolderThatHangsIsReported(t *testing.T) {
	w := newEnabledWorld(t)
	w.restart(2, simfs.New())
	n, hangs := w.nodes[2], 0
	n.folder.fs = hangingDisk{n.disk, func() {
		fixture.Equal(t, w.status().Nodes[2].DiskError, false, "at first")
		w.now, hangs = w.now.Add(diskTimeout), hangs+1
		status := w.status().Nodes[2]
		fixture.Equal(t, status.DiskError && !status.Silent, true, status)
	}}
	n.round()
	fixture.Equal(t, hangs, 2)
	fixture.Equal(t, w.status().Nodes[2].DiskError, false, "afterwards")
}

func TestAFileThatIsCutOrReplacedIsWrittenAgainInTheNextRound(t *testing.T) {
	w := newEnabledWorld(t)
	good := w.currentFile()
	for _, content := range [][]byte{
		nil, good.content[:len(good.content)-1], append(slices.Clone(good.content), 0),
		make([]byte, len(good.content)),
	} {
		w.leader().putFile(sealedFile{good.name, content})
		w.leader().round()
		w.storedRings()
	}
}
