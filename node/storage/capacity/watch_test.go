package capacity

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

const mb = 1 << 20

func TestLevels(t *testing.T) {
	limits := Limits{Warning: 10_000 * mb, Reserve: 256 * mb}
	for _, c := range []struct {
		free, size uint64
		limits     Limits
		want       Level
	}{
		{20_000 * mb, 1_000_000 * mb, limits, Ample},
		{9_999 * mb, 1_000_000 * mb, limits, Low},
		{255 * mb, 1_000_000 * mb, limits, Reserve},
		{31 * mb, 1_000_000 * mb, limits, Full},
		{0, 1_000_000 * mb, limits, Full},
		{101 * mb, 1000 * mb, limits, Ample}, // a part of a small disk counts instead
		{99 * mb, 1000 * mb, limits, Low},
		{19 * mb, 1000 * mb, limits, Reserve},
		{2 * mb, 1000 * mb, limits, Full},
		{0, 0, limits, Ample}, // a file system that does not know
		{0, 1_000_000 * mb, Limits{}, Ample},
		{1, 1_000_000 * mb, Limits{Warning: 10 * mb}, Low},
		{1, 1_000_000 * mb, Limits{Reserve: 10 * mb}, Full},
	} {
		fixture.Equal(t, c.limits.Level(Disk{c.free, c.size}), c.want, c.free, "of", c.size,
			"bytes free, limits", c.limits)
	}
}

// testEnv is a group of nodes. n1 is the node under test.
type testEnv struct {
	*Monitor
	t        *testing.T
	disks    map[string]Disk // by folder
	broken   map[string]bool
	others   map[string]Level // a missing node does not answer
	voters   []string
	outgoing []string
	backup   bool
	waits    bool
	now      time.Time
	log      bytes.Buffer
}

func newTestEnv(t *testing.T, voters ...string) *testEnv {
	w := &testEnv{
		t: t, voters: voters, disks: map[string]Disk{"ledger": {500 * mb, 1000 * mb}},
		others: map[string]Level{}, broken: map[string]bool{}, now: time.Unix(1e9, 0),
	}
	for _, id := range voters[1:] {
		w.others[id] = Ample
	}
	w.Monitor = New(Config{
		ID: voters[0], Dirs: []string{"ledger", "state"},
		Limits: Limits{Warning: 100 * mb, Reserve: 20 * mb},
		Read: func(dir string) (Disk, error) {
			d, ok := w.disks[dir]
			if !ok {
				return d, errors.New("no such folder")
			}
			return d, nil
		},
		IsStalled: func() bool { return w.waits },
		Voters:    func() ([]string, []string, bool) { return w.voters, w.outgoing, !w.backup },
		FetchReport: func(_ context.Context, id string) (Report, error) {
			l, ok := w.others[id]
			if !ok {
				return Report{}, errors.New("no answer")
			}
			return Report{State: l}, nil
		},
		Now: func() time.Time { return w.now }, Log: slog.New(slog.NewTextHandler(&w.log, nil)),
	})
	return w
}

// free sets the free space of the ledger's disk, in MB, and checks a second later.
func (w *testEnv) free(megabytes uint64) {
	w.disks["ledger"] = Disk{megabytes * mb, 1000 * mb}
	w.tick(time.Second)
}

func (w *testEnv) tick(d time.Duration) {
	w.now = w.now.Add(d)
	w.pollDisks(context.Background())
}

// then checks a second later whose writes are refused.
func (w *testEnv) then(when, want string) {
	w.t.Helper()
	w.tick(time.Second)
	w.refuses(when, want)
}

// refuses checks whose writes are refused: "", "users" or "all".
func (w *testEnv) refuses(when, want string) {
	w.t.Helper()
	got := ""
	if w.RefusesWrites("app") {
		got = "users"
	}
	if gov, node := w.RefusesWrites("gov"), w.RefusesWrites("node"); gov != node {
		w.t.Errorf("%s: governance is refused: %v, nodes: %v", when, gov, node)
	} else if gov {
		got = "all"
	}
	fixture.Equal(w.t, got, want, when, "refused")
}

func TestAMajorityDecidesWhoseWritesAreTaken(t *testing.T) {
	const dead = unreachable
	for _, c := range []struct {
		own    uint64 // MB free
		others []Level
		want   string
	}{
		{500, nil, ""}, {19, nil, "users"}, {1, nil, "all"},
		{500, []Level{Ample, Full}, ""}, // one small disk stops nothing
		{1, []Level{Ample, Low}, ""},    // nor does the primary's
		// both are needed, and the better one is at its reserve
		{500, []Level{Reserve, Full}, "users"},
		{500, []Level{Full, Full}, "all"},
		{19, []Level{Reserve, Ample}, "users"},
		{19, []Level{Ample, dead}, "users"}, // the two nodes that run are both needed
		{500, []Level{Ample, dead}, ""},
		{19, []Level{dead, dead}, ""}, // no majority: another node will become primary
		{500, []Level{Full, Full, Ample, Ample}, ""},
		{19, []Level{Full, Full, Ample, Ample}, "users"},
	} {
		ids := []string{"n1"}
		for i := range c.others {
			ids = append(ids, fmt.Sprintf("n%d", i+2))
		}
		w := newTestEnv(t, ids...)
		for i, l := range c.others {
			if w.others[ids[i+1]] = l; l == dead {
				delete(w.others, ids[i+1])
			}
		}
		w.free(c.own)
		w.refuses(fmt.Sprintf("%d MB free, others %v", c.own, c.others), c.want)
	}
}

// While the group changes, both the old and the new one must have free space.
func TestJointGroupsBothNeedFreeSpace(t *testing.T) {
	w := newTestEnv(t, "n1", "n2", "n3")
	w.others = map[string]Level{"n2": Ample, "n3": Full, "n4": Full, "n5": Ample}
	w.outgoing = []string{"n1", "n3", "n4"}
	w.then("n3 and n4 are full", "all")
	w.others["n4"] = Reserve
	w.then("n4 has its reserve", "users")
	w.outgoing = nil
	w.then("the change is over", "")
}

func TestWritesResumeWithFreeSpace(t *testing.T) {
	w := newTestEnv(t, "n1")
	for _, c := range []struct {
		free uint64
		want string
	}{
		{500, ""}, {21, ""}, {19, "users"}, {21, "users"}, {19, "users"}, {24, ""}, {1, "all"}, {19, "users"}, {500, ""},
	} {
		w.free(c.free)
		w.refuses(fmt.Sprintf("%d MB free", c.free), c.want)
	}
	w.waits = true // a quota, or a file system that counts wrongly
	w.then("a write waits for room", "all")
	w.waits = false
	w.then("it was written", "")
	w.disks["state"] = Disk{1 * mb, 1000 * mb}
	w.then("the disk of the state is full", "all")
	w.backup = true
	w.then("another node leads", "")
	w.disks = nil
	w.backup = false
	w.then("nobody knows how much room there is", "")
}

// A node that misses one or two requests counts with its last report. A lost node does not.
func TestALostNodeIsForgotten(t *testing.T) {
	w := newTestEnv(t, "n1", "n2", "n3")
	delete(w.others, "n3")
	w.others["n2"] = Reserve
	w.then("n3 never answered", "users")
	w.others["n3"] = Ample
	w.then("n3 answers", "")
	delete(w.others, "n3")
	w.tick(reportTTL)
	w.refuses("n3 is silent for a while", "")
	w.then("n3 is gone", "users")
}

func TestLowSpaceIsLogged(t *testing.T) {
	w := newTestEnv(t, "n1", "n2")
	lines := func(want ...string) {
		t.Helper()
		got := strings.Split(strings.TrimSuffix(w.log.String(), "\n"), "\n")
		if w.log.Len() == 0 {
			got = nil
		}
		w.log.Reset()
		if len(got) != len(want) {
			t.Fatalf("%d lines, want %d: %q", len(got), len(want), got)
		}
		for i := range want {
			if level, text, _ := strings.Cut(want[i], " "); !strings.Contains(got[i],
				"level="+level) || !strings.Contains(got[i], text) {
				t.Errorf("line %d: %s, want %s", i, got[i], want[i])
			}
		}
	}
	w.free(500)
	lines()
	w.free(99)
	lines("WARN fills up")
	w.free(98)
	lines()
	w.tick(reminderInterval)
	lines("WARN fills up")
	w.others["n2"] = Full
	w.free(10)
	lines("WARN state=reserve", "ERROR refused=all")
	b, err := json.Marshal(w.Status())
	if want := `{"free_bytes":10485760,"size_bytes":1048576000,"state":"reserve","service_state":"full","nodes":{"n2":{"free_bytes":0,"size_bytes":0,"state":"full"}}}`; err != nil || string(b) != want {
		t.Errorf("%s, want %s (%v)", b, want, err)
	}
	w.others["n2"] = Ample
	w.free(500)
	lines("INFO room again", "INFO takes writes again")
	w.others["n2"] = Full
	w.free(500)
	lines("ERROR refused=all")
	w.backup = true // a node that no longer leads knows nothing of the service's disks
	w.free(500)
	lines()
}

func TestReportsOfOtherVersions(t *testing.T) {
	for text, want := range map[string]Level{
		`{}`: Ample, `{"state":"reserve","free_bytes":1}`: Reserve, `{"state":"full"}`: Full,
		`{"state":"silent"}`: Ample, `{"state":"crowded","x":1}`: Ample,
	} {
		r := Report{State: Low}
		if text == `{}` {
			r = Report{}
		}
		if err := json.Unmarshal([]byte(text), &r); err != nil || r.State != want {
			t.Errorf("%s is %v (%v), want %v", text, r.State, err, want)
		}
	}
}

func TestReadKnowsThisDisk(t *testing.T) {
	if d, err := Read(t.TempDir()); err != nil || d.Free > d.Size ||
		d.Size == 0 && runtime.GOOS == "linux" {
		t.Errorf("%+v, %v", d, err)
	}
	if _, err := Read(t.TempDir() + "/none"); err == nil {
		t.Error("a folder that is not there has room")
	}
}

// TestWriterWaitsForFreeSpace: state that cannot be written waits in memory, up to a limit.
// Meanwhile the disk counts as full.
func TestWriterWaitsForFreeSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestEnv(t, "n1")
		ctx, stop := context.WithCancel(t.Context())
		again := make(chan bool, 1)
		wait := func() {
			go func() { again <- w.AwaitFreeSpace(ctx, 1) }() // ends with the delay or stop
			synctest.Wait()
		}
		wait()
		w.free(500)
		w.refuses("while it waits", "all")
		if !<-again {
			t.Error("it gave up")
		}
		w.free(500)
		w.refuses("afterwards", "")
		wait()
		stop()
		if <-again {
			t.Error("it writes again although the node ends")
		}
		if w.AwaitFreeSpace(t.Context(), maxUnwritten+1) {
			t.Error("it takes all of the memory")
		}
	})
}
