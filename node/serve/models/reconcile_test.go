package models

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// large has three blocks.
var large = addModel(2, 600_000)

func TestAModelIsReadyOnlyOnAMajority(t *testing.T) {
	w := newTestService(t, 3)
	w.nodes[1].dead, w.nodes[2].full = true, true
	w.deploy("m", large)
	w.requireUploadState("m", stateCopying)
	_, err := w.nodes[0].run("m", 1)
	requireError(t, err, CodeNotReady, "quorum")
	w.nodes[2].requireFiles(0)

	w.nodes[2].full = false
	w.runUntilIdle()
	w.requireUploadState("m", stateReady)
	w.nodes[0].dead, w.nodes[1].dead, w.primary = true, false, 1
	w.runUntilIdle()
	w.nodes[1].requireOutput("m", 2)
	w.nodes[1].requireFiles(1)
}

func TestANewPrimaryFinishesWhatWasCopied(t *testing.T) {
	w := newTestService(t, 3)
	w.vote("m", termsOf(large))
	w.upload("m", large)
	fixture.Check(t, w.nodes[1].reconcileFiles(t.Context()))
	w.nodes[0].dead, w.primary = true, 2
	w.runUntilIdle()
	w.requireUploadState("m", stateReady)
	w.nodes[2].requireOutput("m", 2)
}

func TestAnUploadThatDiedWithItsPrimaryBeginsAgain(t *testing.T) {
	w := newTestService(t, 3)
	w.vote("m", termsOf(large))
	w.upload("m", large)
	w.nodes[0].dead, w.primary = true, 1
	w.runUntilIdle()
	w.requireUploadState("m", stateWaiting)
	w.upload("m", large)
	w.nodes[0].dead = false
	w.runUntilIdle()
	for _, n := range w.nodes {
		n.requireOutput("m", 2)
		n.requireFiles(1)
	}
}

func TestADeposedPrimaryRetainsNoUpload(t *testing.T) {
	w := newTestService(t, 3)
	w.vote("m", termsOf(large))
	w.primary = 1
	fixture.Must(w.nodes[0].receivePart(w.find("m", ""), "alice", 0, large))(t)
	w.runUntilIdle()
	w.nodes[0].requireFiles(0)
	w.primary = 0
	w.requireUploadState("m", stateWaiting)
}

func TestPartsMustContinueTheUpload(t *testing.T) {
	w := newTestService(t, 1)
	w.vote("m", termsOf(large))
	const part = sealed.BlockSize + 10
	_, err := w.put("m", "", "alice", part, large[part:])
	requireError(t, err, codeOffset, "offset 0")
	fixture.Must(w.put("m", "", "alice", 0, large[:part]))(t)
	first := fixture.File(t, w.nodes[0].requireFiles(1)[0])
	_, err = w.put("m", "", "alice", 5, large[5:part])
	requireError(t, err, codeOffset, "offset 1048586")

	// A new beginning has a new key, so the same bytes are sealed to others.
	fixture.Must(w.put("m", "", "alice", 0, large[:part]))(t)
	if again := fixture.File(t, w.nodes[0].requireFiles(1)[0]); bytes.Equal(first[:64],
		again[:64]) {
		t.Error("two beginnings have one key")
	}
	fixture.Must(w.put("m", "", "mallory", 0, []byte("junk")))(t)
	fixture.Must(w.put("m", "", "alice", part, large[part:]))(t)
	w.runUntilIdle()
	if p := fixture.Must(w.put("m", "", "alice", 0, []byte("late")))(t); p.State != stateReady {
		t.Errorf("after a late part the model is %+v", p)
	}
	w.nodes[0].requireOutput("m", 2)
	w.nodes[0].requireFiles(2)
	w.advance(uploadIdleTimeout)
	w.runUntilIdle()
	w.nodes[0].requireFiles(1)
}

func TestOnlyTheVotedFileIsTaken(t *testing.T) {
	w := newTestService(t, 1)
	file := addModel(1, 4)
	w.vote("m", termsOf(file))
	for words, other := range map[string][]byte{"SHA-256": addModel(3, 4), "more than": addModel(1, 5)} {
		_, err := w.put("m", "", "alice", 0, other)
		requireError(t, err, frontend.CodeInvalidInput, words)
		w.requireUploadState("m", stateWaiting)
		w.nodes[0].requireFiles(0)
	}
	w.deploy("m", file)
	wrong := termsOf(file)
	wrong.Size++
	w.vote("other", wrong)
	w.requireUploadState("other", stateWaiting)
}

func TestAFileThatDoesNotLoadIsRefused(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", withOperator("Nonsense", []float32{1}))
	if p := w.requireUploadState("m", stateRefused); !strings.Contains(p.Reason, "Nonsense") {
		t.Errorf("the reason is %q", p.Reason)
	}
	if log := w.nodes[0].log.String(); strings.Contains(log, "Nonsense") || log == "" {
		t.Errorf("the log is %q", log)
	}
	w.nodes[0].requireFiles(0)
}

func TestAFullDiskDropsTheUpload(t *testing.T) {
	w := newTestService(t, 1)
	w.vote("m", termsOf(large))
	fixture.Must(w.put("m", "", "alice", 0, large[:10]))(t)
	w.nodes[0].full = true
	for _, offset := range []int{10, 0} {
		_, err := w.put("m", "", "alice", offset, large[offset:])
		requireError(t, err, frontend.CodeInsufficientStorage, "make room")
		w.nodes[0].requireFiles(0)
	}
	w.nodes[0].full = false
	w.deploy("m", large)
	w.nodes[0].requireOutput("m", 2)
}

// flipBitOnDisk flips a bit as a disk does: the file keeps its date.
func flipBitOnDisk(t *testing.T, path string) {
	info, b := fixture.Must(os.Stat(path))(t), fixture.File(t, path)
	b[len(b)/2] ^= 1
	fixture.Check(t, os.WriteFile(path, b, 0o644))
	fixture.Check(t, os.Chtimes(path, info.ModTime(), info.ModTime()))
}

func TestDamagedFilesAreFetchedAgain(t *testing.T) {
	for what, damage := range map[string]func(w *testService, path string){
		"deleted": func(_ *testService, path string) { fixture.Check(t, os.Remove(path)) },
		"cut":     func(_ *testService, path string) { fixture.Check(t, os.Truncate(path, 9)) },
		"rotten, a day later": func(w *testService, path string) {
			flipBitOnDisk(t, path)
			w.advance(scrubInterval)
		},
		"rotten, and lent": func(w *testService, path string) {
			flipBitOnDisk(t, path)
			w.nodes[0].dead = true
			fixture.Check(t, w.join().reconcileFiles(t.Context()))
			w.nodes[3].requireOutput("m", 2)
		},
		"rotten, and loaded": func(w *testService, path string) {
			flipBitOnDisk(t, path)
			_, err := w.nodes[1].pinOrLoad(t.Context(), w.find("m", "").row.Ready, onnx.Version)
			fixture.Fails(t, err, sealed.ErrDamaged, "the load")
		},
	} {
		w := newTestService(t, 3)
		w.deploy("m", large)
		path := w.nodes[1].requireFiles(1)[0]
		good := fixture.File(t, path)
		damage(w, path)
		w.runUntilIdle()
		if !bytes.Equal(fixture.File(t, path), good) {
			t.Errorf("%s: the file is not repaired", what)
		}
		w.nodes[1].requireOutput("m", 2)
	}
}

func TestALostModelIsUploadedAgain(t *testing.T) {
	w := newTestService(t, 3)
	w.deploy("m", large)
	for _, n := range w.nodes {
		fixture.Check(t, os.Remove(n.requireFiles(1)[0]))
	}
	w.runUntilIdle()
	_, err := w.nodes[1].run("m", 1)
	requireError(t, err, CodeNotReady, "upload the file again")
	fixture.Equal(t, len(w.nodes[1].LostFiles()), 1)
	if w.nodes[1].IsFetching() {
		t.Error("a node that gets the file from nowhere holds retired nodes for ever")
	}
	w.requireUploadState("m", stateWaiting)
	w.upload("m", large)
	w.requireUploadState("m", stateCopying)
	w.runUntilIdle()
	w.requireUploadState("m", stateReady)
	for _, n := range w.nodes {
		n.requireOutput("m", 2)
		fixture.Equal(t, len(n.LostFiles()), 0)
		n.requireFiles(1)
	}
}

func TestAJoinerTakesFilesFromFolders(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", large)
	old := w.nodes[0]
	old.dead = true
	n := w.join(func(c *Config) { c.ReadOnly = []string{"nowhere", old.cfg.Dir} })
	stray := filepath.Join(n.cfg.Dir, sealed.Name{}.String())
	fixture.Check(t, os.MkdirAll(n.cfg.Dir, 0o755))
	for _, path := range []string{stray, filepath.Join(n.cfg.Dir, "1.sealed.unfinished")} {
		fixture.Check(t, os.WriteFile(path, nil, 0o644))
	}
	if !n.IsFetching() {
		t.Error("the old node is removable before the new one has the file")
	}
	n.files.removeTempFiles()
	w.runUntilIdle()
	n.requireOutput("m", 2)
	if n.requireFiles(2)[0] != stray || n.IsFetching() ||
		!strings.Contains(n.log.String(), "does not use") {
		t.Errorf("an unknown file should stay, and be named: %s", &n.log)
	}
}

func TestFilesGoOnlyAfterTheCommitOfTheLastRemoval(t *testing.T) {
	w := newTestService(t, 3)
	w.deploy("m", large)
	w.vote("alias", termsOf(large))
	w.vote("m")
	w.runUntilIdle()
	w.nodes[1].requireOutput("alias", 2)

	before := w.state.Head().Seqno
	w.stalled = true
	w.vote("alias")
	w.runUntilIdle()
	w.state.Rollback(before)
	w.stalled = false
	w.runUntilIdle()
	w.nodes[1].requireOutput("alias", 2)

	w.vote("alias")
	w.runUntilIdle()
	for _, n := range w.nodes {
		if n.requireFiles(0); len(n.loaded.entries) > 0 {
			t.Errorf("node %s has the model in memory", n.id)
		}
	}
	tx := w.state.Begin()
	defer tx.Release()
	if tx.Map(keysTable.Name).Size() > 0 || HasModels(tx) {
		t.Error("a row is left")
	}
}

func TestARowThatCannotBeReadCostsNoKey(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", large)
	w.write(func(tx *kv.Tx) error {
		tx.Map("public:ccf.gov.concordat.models").Put([]byte("m"), []byte(`{"versions":3}`))
		return nil
	})
	if w.nodes[0].runPrimaryRound(t.Context()) == nil {
		t.Error("the row is not reported")
	}
	w.vote("m", termsOf(large))
	w.requireUploadState("m", stateReady)
}

// restart returns a new node with the folder of one that stopped.
func (w *testService) restart(old *testNode) *testNode {
	return w.join(func(c *Config) { c.Dir = old.cfg.Dir })
}

func TestANodeDeletesWhatWasRemovedWhileItWasDown(t *testing.T) {
	w := newTestService(t, 3)
	w.deploy("m", large)
	w.deploy("kept", addModel(1, 1))
	w.nodes[2].dead = true
	w.vote("m")
	w.runUntilIdle()
	w.deploy("m", large) // the same digest has another file now

	n := w.restart(w.nodes[2])
	w.stalled = true
	w.runUntilIdle()
	n.requireFiles(2)
	w.stalled = false
	w.runUntilIdle()
	n.requireFiles(2)
	n.requireOutput("m", 2)
	if strings.Contains(n.log.String(), "does not use") {
		t.Errorf("the log is %s", &n.log)
	}
}

func TestRetiredNodesStayWhileANodeCannotStoreTheirFile(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", large)
	n := w.join()
	n.full = true
	w.runUntilIdle()
	w.advance(lostFileTimeout)
	w.runUntilIdle()
	if !n.IsFetching() {
		t.Error("the only node with the file is removable")
	}
	n.full = false
	w.runUntilIdle()
	if n.IsFetching() {
		t.Error("the node still fetches")
	}
}

func TestRetiredNodesStayWhileTheHolderOfAFileIsUnreachable(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", large)
	n := w.join()
	w.nodes[0].dead = true
	w.runUntilIdle()
	w.advance(lostFileTimeout)
	w.runUntilIdle()
	fixture.Equal(t, n.IsFetching(), true, "it still needs the only node with the file")
	w.nodes[0].dead = false
	w.runUntilIdle()
	fixture.Equal(t, n.IsFetching(), false, "it still fetches")
}

func TestASecondUploadThatWasLostIsGivenUp(t *testing.T) {
	w := newTestService(t, 3)
	w.deploy("m", large)
	// The primary loses its file while the others are out of reach. It takes an upload, and dies.
	first := w.nodes[0]
	w.nodes[1].dead, w.nodes[2].dead = true, true
	fixture.Check(t, os.Remove(first.requireFiles(1)[0]))
	w.runUntilIdle()
	w.upload("m", large)
	first.dead, w.nodes[1].dead, w.nodes[2].dead, w.primary = true, false, false, 1
	w.runUntilIdle()
	w.requireUploadState("m", stateReady)
	if f := w.find("m", "").row.Copying; f != nil {
		t.Errorf("nodes look for %s for ever", f.Key.Name)
	}
	n := w.restart(first)
	w.runUntilIdle()
	n.requireOutput("m", 2)
	n.requireFiles(1)
}

func TestBackupsAreNotOfferedAFileThatIsOnItsWay(t *testing.T) {
	w := newTestService(t, 3)
	w.deploy("m", large)
	next := addModel(1, 1)
	w.vote("next", termsOf(next))
	w.upload("next", next)
	files := fixture.Must(w.nodes[1].Files())(t)
	fixture.Equal(t, len(files), 1, "files")
	for name := range files {
		fixture.Check(t, fixture.Must(w.nodes[1].Open(name.String()))(t).Close())
	}
}

// Anybody may ask for the list.
func TestTheListReadsARowOnce(t *testing.T) {
	w := newTestService(t, 1)
	cost := func(versions int) float64 {
		var all []tables.ModelVersion
		for i := range versions {
			all = append(all, termsOf(addModel(float32(i), 1)))
		}
		w.vote("m", all...)
		tx := w.state.Begin()
		defer tx.Release()
		return testing.AllocsPerRun(3, func() {
			fixture.Equal(t, len(w.nodes[0].listVersions(tx)), versions, "versions")
		})
	}
	if few, many := cost(8), cost(64); many > 2*8*few {
		t.Errorf("8 versions take %v allocations, and 64 take %v", few, many)
	}
}
