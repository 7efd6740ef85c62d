package follow

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/fixture"
)

// Every ledger that CCF wrote is followed from its files, with its newest certificate alone.
func TestLedgersOfCCF(t *testing.T) {
	for _, dir := range fixture.Glob(t, "ccf-*/*/ledger") {
		r := loadRecordingDir(t, filepath.Dir(dir))
		t.Run(filepath.Base(r.dir), func(t *testing.T) {
			o := r.options(t, &Folder{Dirs: []string{dir}, Uncommitted: true})
			if o.NodeSignatures = filepath.Base(r.dir) == "cose_flipflop_service"; o.NodeSignatures {
				strict := openFollower(t, r.options(t, o.Sources...))
				fixture.Fails(t, strict.CatchUp(t.Context()), "--accept-node-signatures")
			}
			f := caughtUp(t, o)
			r.checkCopy(t, f)
			report := fixture.Must(audit.Verify([]string{f.Ledger()}, audit.Options{
				ServiceCert:    fixture.File(t, filepath.Join(o.Dir, certName)),
				NodeSignatures: o.NodeSignatures,
			}))(t)
			if !report.OK() || report.SignedRoot != f.Head().Root {
				t.Error(report.Summary())
			}
			fixture.Equal(t, strings.Count(printFeed(t, f, feed.Request{}), "\n"), int(r.end().Seqno))
			fixture.Equal(t, f.Progress().Discrepancies, 0)
		})
	}
}

// A running service may take back what is in its open file.
func TestAFolderGivesCommittedFilesOnly(t *testing.T) {
	r := loadRecording(t, "solo_js")
	f := caughtUp(t, r.options(t, &Folder{Dirs: []string{filepath.Join(r.dir, "ledger")}}))
	fixture.Equal(t, f.Head().ID.Seqno, 170)
}

func TestForgedLedgersAreRefused(t *testing.T) {
	for _, forged := range fixture.ForgedLedgers(t) {
		dir, _ := forged.Folders(t)
		f := openFollower(t, Options{
			Dir: t.TempDir(), ServiceCert: forged.ServiceCert,
			MACKey:  make([]byte, macstore.MinKeyBytes),
			Sources: []Source{&Folder{Dirs: []string{dir}, Uncommitted: true}},
		})
		fixture.Fails(t, f.CatchUp(t.Context()), ErrRefused, forged.Name)
	}
}

func newReplayer(t testing.TB) history.Replayer {
	r := replay.New()
	t.Cleanup(r.Close)
	return r
}

// A follower that is stopped or killed after each signature ends with the same copy, feed and files
// as one that runs through. It knows only the first service, and members recover that twice.
func TestResumingAcrossRecoveries(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	node := r.node("node")
	o := r.options(t, node)
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	want, waited := printFeed(t, caughtUp(t, o), feed.Request{}), 0
	o.Dir = t.TempDir()
	for i := range r.signs {
		node.upTo(i + 1)
		f := openFollower(t, o)
		if err := f.CatchUp(t.Context()); err != nil {
			fixture.Equal(t, sourceFaultKind(f, "node"), Undecided, err)
			waited++
		}
		if f.State(func(tx *kv.Tx) {
			row, _ := tx.Map(tables.ServiceInfoTable).Get([]byte(ledger.SingleKey))
			if strings.Contains(string(row), "Recover") {
				t.Errorf("at %v a recovery is followed that is not open", f.Head().ID)
			}
		}); i%3 == 0 {
			f.crash()
		} else {
			fixture.Check(t, f.Close())
		}
	}
	f := caughtUp(t, o)
	r.checkCopy(t, f)
	fixture.Equal(t, printFeed(t, f, feed.Request{}), want)
	fixture.Equal(t, string(f.Head().Service), string(r.file(t, "service_cert.pem")))
	if waited < 2 {
		t.Errorf("it waited for members %d times", waited)
	}
	for _, n := range fixture.Must(ledgerdir.Select(ledgerdir.NamesPerPass, ledgerdir.OldestFirst,
		func(chunk.Name) bool { return true }, filepath.Join(r.dir, "ledger")))(t) {
		fixture.Equal(t, string(fixture.File(t, filepath.Join(f.Ledger(), n.String()))),
			string(fixture.File(t, filepath.Join(r.dir, "ledger", n.String()))), n)
	}
}

// outvotingReplayer finds that no proposal had the votes to open a recovered service.
type outvotingReplayer struct{ history.Replayer }

func (o outvotingReplayer) Replay(ctx context.Context,
	q history.ReplayRequest) (history.ReplayResult, error) {
	a, err := o.Replayer.Replay(ctx, q)
	if strings.Contains(q.Text, "previous_service_identity") {
		a.State = tables.Open
	}
	return a, err
}

func TestARecoveryNeedsTheVotes(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	for words, again := range map[string]history.Replayer{
		"members have not opened": nil, "contradicts the members": outvotingReplayer{
			newReplayer(t),
		},
	} {
		o := r.options(t, r.node("node"))
		o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), again
		f := openFollower(t, o)
		fixture.Fails(t, f.CatchUp(t.Context()), words)
		fixture.Equal(t, f.Head().ID.Seqno, 43)
		fixture.Check(t, f.Close())
		o.ServiceCert = r.file(t, "service_cert.pem") // the organisation decides by itself
		r.checkCopy(t, caughtUp(t, o))
	}
}

// Nothing of a recovery is kept before it is open, so another one can take its place.
func TestAnAbortedRecovery(t *testing.T) {
	r := loadRecording(t, "aborted_recovery")
	dir := t.TempDir()
	fixture.Write(t, filepath.Join(dir, "ledger_26-31.committed"),
		fixture.File(t, filepath.Join(r.dir, "ledger", "ledger_26-31.committed.recovery.ignored")))
	aborted := &recording{entries: slices.Clone(r.entries[:25])}
	aborted.load(t, fixture.Must(chunk.OpenDir(dir))(t), 26)
	o := r.options(t, aborted.node("aborted"), r.node("node"))
	o.ServiceCert, o.Replay = r.file(t, "service_cert_0.pem"), newReplayer(t)
	f := openFollower(t, o)
	fixture.Fails(t, f.CatchUp(t.Context()), "aborted: it has a recovery that members have not")
	r.checkCopy(t, f)
}

// The follower is killed at each change of its files, also while it replaces the newest signature.
func TestKilledAtAnyPoint(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want := r.wholeFeed(t)
	const tag = ledger.HeaderSize
	for round := range fixture.Rounds(t) {
		dies := int64(round)
		liar, honest := r.altered(r.signs[2].Seqno, tag, 1).upTo(3), r.node("honest")
		honest.entriesPerResponse = 5
		o := r.options(t, liar)
		fixture.Check(t, caughtUp(t, o).Close())
		o.Sources, o.FS = []Source{honest}, &faultyDisk{FS: chunk.OS, dies: dies}
		f, err := Open(t.Context(), o)
		if err == nil {
			err = f.CatchUp(t.Context())
			f.crash()
		}
		if err == nil {
			if dies < 20 {
				t.Errorf("only %d changes", dies)
			}
			return
		}
		fixture.Fails(t, err, errKilled, dies)
		o.FS = &faultyDisk{FS: chunk.OS}
		f = caughtUp(t, o)
		r.checkCopy(t, f)
		fixture.Equal(t, printFeed(t, f, feed.Request{}), want, dies)
	}
}

// A changed bit anywhere leaves no trace in the copy or the feed.
func TestAForgingNodeAndAnHonestNode(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want, chance := r.wholeFeed(t), rand.New(rand.NewPCG(1, 2))
	for range 60 {
		seqno := 1 + chance.Uint64N(r.end().Seqno-1)
		at := chance.IntN(len(r.entries[seqno-1]))
		liar := r.altered(seqno, at, 1<<chance.IntN(8))
		liar.entriesPerResponse = chance.IntN(4)
		f := openFollower(t, r.options(t, liar, r.node("honest")))
		fixture.Fails(t, f.CatchUp(t.Context()), ErrRefused, seqno, at)
		fixture.Equal(t, sourceFaultKind(f, "honest"), "", seqno, at)
		r.checkCopy(t, f)
		fixture.Equal(t, printFeed(t, f, feed.Request{}), want, seqno, at)
	}
}

// No root covers the newest signature yet. The follower takes it, and replaces it later.
func TestAForgeryInTheNewestSignature(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want := r.wholeFeed(t)
	const flags, tag = 1, ledger.HeaderSize
	after, before := byte(ledger.FlagChunkAfter), byte(ledger.FlagChunkBefore)
	for i, sign := range r.signs[:len(r.signs)-1] {
		for _, at := range [][2]byte{{flags, after}, {flags, before}, {tag, 1}} {
			liar := r.altered(sign.Seqno, int(at[0]), at[1]).upTo(i + 1)
			f := openFollower(t, r.options(t, liar, r.node("honest")))
			if err := f.CatchUp(t.Context()); err != nil {
				fixture.Equal(t, at[1] == before && sourceFaultKind(f, "liar") == Lies, true, err)
			}
			r.checkCopy(t, f)
			fixture.Equal(t, printFeed(t, f, feed.Request{}), want, sign, at)
		}
	}
}

// faultyNode returns a node that withholds entries from a follower.
func faultyNode(t *testing.T, r *recording, how string) *mockNode {
	m := r.node(how)
	answer := func(run []byte, err error) {
		m.respond = func(context.Context, ledger.Seqno) ([]byte, error) { return run, err }
	}
	switch how {
	case "hangs":
		m.respond = func(ctx context.Context, _ ledger.Seqno) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
	case "empty":
		answer(nil, nil)
	case "fails":
		answer(nil, errors.New("no \x1b[2Jway"))
	case "garbage":
		answer([]byte(strings.Repeat("garbage", 100)), nil)
	case "repeats":
		answer(r.entries[0], nil)
	case "endless":
		m.respond = func(_ context.Context, from ledger.Seqno) ([]byte, error) {
			if from <= r.signs[0].Seqno {
				return r.entries[from-1], nil
			}
			return renumbered(r.entries[0], from), nil
		}
	case "foreign":
		m.recording = loadRecording(t, "trio_log")
	case "old":
		m.upTo(1)
	}
	return m
}

// renumbered returns an entry with another seqno.
func renumbered(raw []byte, seqno ledger.Seqno) []byte {
	const inIV = ledger.HeaderSize + ledger.TagSize
	b := slices.Clone(raw)
	binary.LittleEndian.PutUint64(b[inIV:], seqno)
	binary.LittleEndian.PutUint64(b[inIV+ledger.IVSize+8+1:], seqno)
	return b
}

// The follower says what a bad node does, and gets the ledger from a good one within seconds.
func TestFaultyNodes(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	for how, want := range map[string]FaultKind{
		"hangs": Stalls, "empty": Stalls, "fails": Unreachable, "garbage": Lies, "endless": Lies,
		"repeats": Lies, "foreign": Differs, "old": "",
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				honest := r.node("honest").upTo(1)
				o := r.options(t, honest)
				fixture.Check(t, caughtUp(t, o).Close())
				o.Sources, o.MaxUnsigned = []Source{faultyNode(t, r, how), honest}, 1<<20
				f := openFollower(t, o)
				runInBackground(t, f.Run)
				time.Sleep(30 * time.Second)
				fixture.Equal(t, sourceFaultKind(f, how), want)
				s := f.Progress().Sources[0]
				if s.Fault != nil && strings.Contains(s.Fault.Text, "\x1b") {
					t.Errorf("%q", s.Fault.Text)
				}
				for i := range r.signs {
					honest.upTo(i + 1)
					awaitHead(t, f, r.signs[i], 10*time.Second)
				}
				r.checkCopy(t, f)
				fixture.Equal(t, sourceFaultKind(f, "honest"), "")
			})
		})
	}
}

// The follower reads a bounded part of a response that never ends.
func TestAnEndlessResponse(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		_, err := io.WriteString(w, `{"transaction_id":"2.9"}`)
		for err == nil && q.URL.Path == "/node/ledger_entries" {
			_, err = w.Write(make([]byte, 64<<10))
		}
	}))
	defer s.Close()
	n := fixture.Must(NewNode(s.URL, keys.CertPEM(s.Certificate().Raw)))(t)
	defer n.Close()
	f := openFollower(t, r.options(t, n, r.node("honest")))
	fixture.Fails(t, f.CatchUp(t.Context()), "the answer is over 4194304 bytes")
	r.checkCopy(t, f)
}

// A node that is not followed at the moment is compared all the same.
func TestNodesThatDiffer(t *testing.T) {
	fixture.Shared(t)
	synctest.Test(t, func(t *testing.T) {
		r, other := loadRecording(t, "rollback_trio"), loadRecording(t, "trio_log").node("other")
		f := openFollower(t, r.options(t, other, r.node("honest")))
		runInBackground(t, f.Run)
		awaitHead(t, f, r.end(), 10*time.Second)
		time.Sleep(time.Minute)
		fault := f.Progress().Sources[0].Fault
		fixture.Equal(t, fault.Kind, Differs)
		fixture.Equal(t, string(fault.Entry), string(other.entries[r.end().Seqno-1]))
		fixture.Equal(t, f.Progress().Lag, 0)
	})
}

func TestAForeignLedgerIsNotKept(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f := openFollower(t, r.options(t, loadRecording(t, "recover_twice_log").node("other")))
	fixture.Fails(t, f.CatchUp(t.Context()), "the certificate given is of service")
	fixture.Equal(t, sourceFaultKind(f, "other"), Foreign)
	fixture.Equal(t, printFeed(t, f, feed.Request{}), "")
	fixture.Equal(t, len(fixture.Must(os.ReadDir(f.Ledger()))(t)), 0)
}

// The clock of this test is decades before the recording, and jumps over an hour.
func TestAFullDiskAndAWrongClock(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want := r.wholeFeed(t)
	synctest.Test(t, func(t *testing.T) {
		node := r.node("node").upTo(2)
		o := r.options(t, node)
		f := openFollower(t, o)
		runInBackground(t, f.Run)
		awaitHead(t, f, r.signs[1], time.Second)
		synctest.Wait() // for the files that it completes
		o.FS.(*faultyDisk).full.Store(true)
		node.upTo(len(r.signs))
		time.Sleep(time.Hour)
		p := f.Progress()
		if p.Head != r.signs[1] || !strings.Contains(p.BlockedBy, "the disk is full") ||
			p.Lag == 0 ||
			p.Idle < time.Hour || sourceFaultKind(f, "node") != "" {
			t.Errorf("%+v", p)
		}
		o.FS.(*faultyDisk).full.Store(false)
		awaitHead(t, f, r.end(), 2*time.Second)
		synctest.Wait()
		fixture.Equal(t, f.Progress().BlockedBy, "")
		r.checkCopy(t, f)
		f.publishEnd()
		fixture.Equal(t, printFeed(t, f, feed.Request{}), want)
	})
}

// A blocked follower blames no node, so a block that stayed would keep it at one that stalls.
func TestAFullDiskAtTheStart(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		o := r.options(t, r.node("node").upTo(2))
		caughtUp(t, o).crash()
		d := o.FS.(*faultyDisk)
		d.full.Store(true)
		time.AfterFunc(time.Minute, func() { d.full.Store(false) })
		fixture.Equal(t, openFollower(t, o).Progress().BlockedBy, "")
	})
}

func TestOneFollowerForAFolder(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	o := r.options(t, r.node("node"))
	f := caughtUp(t, o)
	_, err := Open(t.Context(), o)
	fixture.Fails(t, err, "another follower uses")
	fixture.Check(t, f.Close())

	fixture.Check(t, os.Remove(filepath.Join(o.Dir, macstore.Folder, macstore.StateName)))
	other := o
	other.ServiceCert = loadRecording(t, "trio_log").file(t, "service_cert.pem")
	_, err = Open(t.Context(), other)
	fixture.Fails(t, err, "follow into another folder")

	fixture.Check(t, os.RemoveAll(filepath.Join(o.Dir, macstore.Folder)))
	_, err = Open(t.Context(), o)
	fixture.Fails(t, err, "a ledger that no follower wrote")
}

// Nothing that was changed in the follower's folder reaches a consumer, and the advice repairs it.
func TestChangedFilesOfTheFollower(t *testing.T) {
	r := loadRecording(t, "solo_js")
	want := r.wholeFeed(t)
	cut := func(t testing.TB, name string) { fixture.Check(t, os.Truncate(name, 10)) }
	remove := func(t testing.TB, name string) { fixture.Check(t, os.Remove(name)) }
	for _, c := range []struct {
		file   string
		change func(testing.TB, string)
		heals  bool
	}{
		{"follow/state", flipBit, true}, {"follow/index", flipBit, false}, {"follow/notes", flipBit, false},
		{"follow/index", cut, false}, {"ledger/ledger_45-60.committed", flipBit, false},
		{"ledger/ledger_1-2.committed", flipBit, false}, {"ledger/ledger_45-60.committed", cut, false},
		{"ledger/ledger_153-170.committed", remove, false}, {certName, flipBit, true},
	} {
		node := r.node("node")
		node.entriesPerResponse = 20
		o := r.options(t, node)
		fixture.Check(t, caughtUp(t, o).Close())
		c.change(t, filepath.Join(o.Dir, c.file))
		var got strings.Builder
		f, err := Open(t.Context(), o)
		if err == nil {
			err = errors.Join(f.CatchUp(t.Context()),
				f.Feeds().Print(t.Context(), &got, feed.Request{}), f.Close())
		}
		if !strings.HasPrefix(want, got.String()) {
			t.Errorf("%s: the feed has other lines", c.file)
		}
		if !c.heals {
			state := filepath.Join(o.Dir, macstore.Folder, macstore.StateName)
			fixture.Fails(t, err, ErrRefused, c.file)
			fixture.Fails(t, err, "remove "+state, c.file)
			err = os.Remove(state)
		}
		fixture.Check(t, err)
		f = caughtUp(t, o)
		r.checkCopy(t, f)
		fixture.Equal(t, printFeed(t, f, feed.Request{}), want, c.file)
		fixture.Equal(t, string(fixture.File(t, filepath.Join(o.Dir, certName))),
			string(f.Head().Service))
		aside, _ := filepath.Glob(filepath.Join(o.Dir, ledgercopy.AsideFolder, "*", "ledger_171"))
		fixture.Equal(t, len(aside) == 1, strings.HasPrefix(c.file, "ledger/"), c.file, "is aside")
	}
}

func TestEvidenceOfNodes(t *testing.T) {
	r := loadRecording(t, "trio_log")
	o, asked := r.options(t, r.node("node")), map[string]int{}
	o.Verify = func(node string, _ *tables.NodeInfo, at time.Time) (*attest.Claims, error) {
		if asked[node]++; at.Year() < 2025 || len(asked) == 2 {
			return nil, errors.New("weak")
		}
		return &attest.Claims{Measurement: "code"}, nil
	}
	f := caughtUp(t, o)
	feed := printFeed(t, f, feed.Request{})
	fixture.Equal(t, strings.Count(feed, `"fault":"weak"`), 1)
	fixture.Equal(t, strings.Count(feed, `"measurement":"code"`), len(asked)-1)
	trusted := 0
	f.State(func(tx *kv.Tx) {
		fixture.Check(t, tables.Nodes.Each(tx, func(id string, n tables.NodeInfo) bool {
			if n.Status == tables.NodeTrusted {
				trusted++
				fixture.Equal(t, asked[id], 1, id)
			}
			return true
		}))
	})
	fixture.Equal(t, len(f.Progress().Evidence), trusted)
}

// No bytes of a source make the follower panic, or keep something else than the ledger.
func FuzzIntake(f *testing.F) {
	var checks []func(*testing.T, []byte)
	recorded := fixture.Optional(f, "ccf-services/rollback_trio")
	for _, dir := range append(recorded, fixture.StoredBackup(f)) {
		r := loadRecordingDir(f, dir)
		f.Add(bytes.Join(r.entries[1:r.signs[2].Seqno], nil))
		checks = append(checks, newIntakeCheck(f, r))
	}
	f.Fuzz(func(t *testing.T, run []byte) {
		for _, check := range checks {
			check(t, run)
		}
	})
}

// newIntakeCheck returns a check that only a ledger's own entries can follow its first signature.
func newIntakeCheck(f *testing.F, r *recording) func(*testing.T, []byte) {
	first := &entryBuffer{maxBytes: 1 << 20}
	fixture.Check(f, first.appendEntries(bytes.Join(r.entries[:2], nil)))
	at := fixture.Must(audit.NewStream(nil).Next(first.nextBatch(0)))(f)
	return func(t *testing.T, run []byte) {
		in := &entryBuffer{head: parseSignature(&first.entries[1]), maxBytes: 1 << 20}
		_ = in.appendEntries(run) // what came before an error is used
		step := in.nextBatch(0)
		if _, err := audit.NewStream(at).Next(step); err != nil {
			return
		}
		for _, e := range step[:len(step)-1] {
			fixture.Equal(t, string(e.Raw), string(r.entries[e.Seqno-1]))
		}
	}
}
