package follow

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/witness"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
	"concordat/tests/fixture"
)

// runWatcherOnce runs a follower and its watcher once, as --once does, and reads the status.
func runWatcherOnce(t *testing.T, o Options, shared ...string) *memdir.Status {
	t.Helper()
	f := fixture.Must(Open(t.Context(), o))(t)
	fixture.Check(t, f.CatchUp(t.Context()))
	w := fixture.Must(NewWatcher(o.Dir, WatchOptions{
		Exchanges: shared, Interval: time.Hour, AlertTimeout: time.Hour,
	}))(t)
	fixture.Check(t, w.Run(t.Context(), f))
	fixture.Check(t, f.Close())
	return fixture.Must(memdir.In(o.Dir).Status())(t)
}

func alertSubjects(s *memdir.Status, kind alert.Kind) (subjects []string) {
	for _, a := range s.Alerts {
		if a.Kind == kind {
			subjects = append(subjects, a.Subject)
		}
	}
	return subjects
}

// withField returns a root with one member of its file replaced, or removed with nil.
func withField(t *testing.T, r *witness.Root, member string, value any) []byte {
	var file map[string]any
	fixture.Decode(t, r.Marshal(), &file)
	file[member] = value
	return fixture.Must(json.Marshal(file))(t)
}

func certOf(t *testing.T, r *witness.Root) string {
	var file struct {
		Cert string `json:"service_cert"`
	}
	fixture.Decode(t, r.Marshal(), &file)
	return file.Cert
}

func TestOpenCountsOnlyForTheServiceThatGetsTheVote(t *testing.T) {
	m, p := memdir.In(t.TempDir()), loadForkProof(t)
	fixture.Check(t, m.Replace(memdir.RootFile, p.Short.Marshal()))
	old, next := certOf(t, p.Short), certOf(t, p.Long)
	check := func(memory, trusted, shown string) error {
		g := newGuardAt(t, http.NotFound)
		g.Memory, g.ServiceCert = memory, []byte(trusted)
		_, err := g.Check(t.Context(), &client.ServiceInfo{Status: "Open", Certificate: shown})
		return err
	}
	// A node that joins a recovery shows the old service until it has read the whole ledger.
	fixture.Fails(t, check(m.File(), next, old), witness.ErrUnproven)
	// With both certificates, the old service could answer and the new one get the vote.
	fixture.Fails(t, check(m.File(), old+next, old), "of several services")
	fixture.Check(t, check(m.File(), old+old, old))
	fixture.Check(t, check("", old+next, next))
}

func TestJunkInASharedFolderLeavesTheStatusReadable(t *testing.T) {
	r, shared := loadRecording(t, "trio_log"), t.TempDir()
	dir := filepath.Join(shared, strings.Repeat("<", 250))
	fixture.Check(t, os.Mkdir(dir, 0o700))
	for i := range 2 * maxPeers {
		fixture.Write(t, filepath.Join(dir, fmt.Sprint(strings.Repeat("<", 240), i, ".json")), "{")
	}
	fixture.Equal(t, len(runWatcherOnce(t, r.options(t, r.node("node")), shared).Peers), maxPeers)
}

func TestASharedFolderCannotFillTheFollowersMemory(t *testing.T) {
	r, shared, p := loadRecording(t, "trio_log"), t.TempDir(), loadForkProof(t)
	padded := withField(t, p.Short, "service_cert", certOf(t, p.Short)+strings.Repeat(" ", 60_000))
	for i := range maxFolderBytes/len(padded) + 1 {
		fixture.Write(t, filepath.Join(shared, fmt.Sprint(i, ".json")), padded)
	}
	s := runWatcherOnce(t, r.options(t, r.node("node")), shared)
	fixture.Equal(t, fmt.Sprint(alertSubjects(s, alert.Trouble)), "["+shared+"]")
}

// The member on whose word a proof rests is likely to be removed, and the service to be recovered.
func TestAStoredProofAlertsUntilItIsRemoved(t *testing.T) {
	r, p := loadRecording(t, "trio_log"), loadForkProof(t)
	o, name := r.options(t, r.node("node")), memdir.ForkPrefix+"a-b.json"
	runWatcherOnce(t, o)
	forks := memdir.In(o.Dir).ForksDir()
	fixture.Check(t, jsonfile.Replace(forks, name, p.Marshal()))
	fixture.Equal(t, fmt.Sprint(alertSubjects(runWatcherOnce(t, o), alert.Fork)), "["+name+"]")

	shared := filepath.Join(t.TempDir(), "shared") // there anybody may have made it
	fixture.Check(t, os.Rename(forks, shared))
	fixture.Equal(t, len(alertSubjects(runWatcherOnce(t, o, shared), alert.Fork)), 0)
}

// No signature covers the branch that tells which ledger a root is of.
func TestARootThatHidesItsLedgerAlerts(t *testing.T) {
	p := loadForkProof(t)
	bare := func(r *witness.Root) *witness.Root {
		return fixture.Must(witness.Parse(withField(t, r, "first", nil)))(t)
	}
	trust := memdir.NewTrust(p.Short)
	trust.Members = append(trust.Members, p.Long.Member)
	ahead := fixture.Must(memdir.CompareRoots(p.Short, bare(p.Long), nil, trust))(t)
	fixture.Equal(t, fmt.Sprint(ahead.Finding, " ", ahead.RaisesAlert), "ahead true")
	p.Short = bare(p.Short)
	behind := new(memdir.Peer).ApplyProof(p, trust)
	fixture.Equal(t, fmt.Sprint(behind.Finding, " ", behind.RaisesAlert), "other_ledger true")
}

func TestANodeThatCameAndWentMeanwhileAlerts(t *testing.T) {
	r := loadRecording(t, "trio_log")
	node := r.node("node")
	o, asked := r.options(t, node), []string{}
	o.Verify = func(id string, _ *tables.NodeInfo, _ time.Time) (*attest.Claims, error) {
		asked = append(asked, id)
		return &attest.Claims{Measurement: id}, nil
	}
	node.upTo(1)
	fixture.Equal(t, len(alertSubjects(runWatcherOnce(t, o), alert.Code)), 0)
	asked = nil
	node.upTo(len(r.signs))
	got := alertSubjects(runWatcherOnce(t, o), alert.Code)
	slices.Sort(asked)
	fixture.Equal(t, fmt.Sprint(got), fmt.Sprint(asked))
	fixture.Equal(t, len(openFollower(t, o).Progress().Evidence), len(asked)-1, "one is retired")
}

func TestANodeThatMeasuresOnlyFirmwareAlerts(t *testing.T) {
	r := loadRecording(t, "trio_log")
	node := r.node("node")
	o, firmwareOnly := r.options(t, node), false
	o.Verify = func(string, *tables.NodeInfo, time.Time) (*attest.Claims, error) {
		return &attest.Claims{Measurement: "code", FirmwareOnly: firmwareOnly}, nil
	}
	node.upTo(1)
	fixture.SlicesEqual(t, alertSubjects(runWatcherOnce(t, o), alert.Weaker), nil)
	firmwareOnly = true
	node.upTo(len(r.signs))
	fixture.SlicesEqual(t, alertSubjects(runWatcherOnce(t, o), alert.Weaker),
		[]string{"its measurement covers only a cloud's firmware"})
}

func TestOnlyANewFlawOfAMDsFirmwareAlerts(t *testing.T) {
	for later, want := range map[string][]string{
		"db1b000000000004": nil, // the host got one of two missing fixes
		"da18000000000004": {"its firmware has a flaw: AMD-SB-3019"},
	} {
		r := loadRecording(t, "trio_log")
		node := r.node("node")
		o, version := r.options(t, node), "db18000000000004"
		o.Verify = func(string, *tables.NodeInfo, time.Time) (*attest.Claims, error) {
			tcb := &attest.TCBClaims{CPUID: "00a00f11", Version: version}
			return &attest.Claims{Format: attest.FormatSNP, Measurement: "code", TCB: tcb}, nil
		}
		node.upTo(1)
		runWatcherOnce(t, o)
		version = later
		node.upTo(len(r.signs))
		fixture.SlicesEqual(t, alertSubjects(runWatcherOnce(t, o), alert.Weaker), want, later)
	}
}

func TestAFollowersFolderIsVerifiedAsABackup(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	o := r.options(t, r.node("node"))
	fixture.Equal(t, memdir.IsFollowerDir(o.Dir), false)
	runWatcherOnce(t, o)
	fixture.Equal(t, memdir.IsFollowerDir(o.Dir), true)
	check, dir := &backup.Check{ServiceCert: o.ServiceCert}, filepath.Join(o.Dir, ledgerdir.Folder)
	fixture.Equal(t, fixture.Must(memdir.Verify(o.Dir, check))(t).Last, r.end())
	refused := func(c *backup.Check, words string) {
		t.Helper()
		_, err := memdir.Verify(o.Dir, c)
		fixture.Fails(t, err, backup.ErrRefused)
		fixture.Fails(t, err, words)
	}
	refused(&backup.Check{ServiceCert: []byte(certOf(t, loadForkProof(t).Short))}, "service")
	later := ledger.TxID{View: r.end().View, Seqno: r.end().Seqno + 1}
	refused(&backup.Check{ServiceCert: o.ServiceCert, AtLeast: later}, later.String())
	files := fixture.Must(chunk.Continue(dir, r.signs[len(r.signs)-2].Seqno, chunk.Options{}))(t)
	fixture.Check(t, files.Close())
	refused(check, "lacks the root")
	flipBit(t, fixture.Must(filepath.Glob(filepath.Join(dir, "ledger_1-*")))(t)[0])
	refused(check, "ledger_1-")
}

// Nodes claim commits, and none sends them. A backup does not speak against such a claim, but a
// greater number of nodes does.
func TestCommitsThatNoNodeSendsAlert(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	bad := func(how string) Source { return faultyNode(t, r, how) }
	empty := func() Source { return &Folder{Dirs: []string{t.TempDir()}} }
	for i, c := range []struct {
		sources []Source
		alerts  int
	}{
		{[]Source{bad("hangs"), bad("empty"), bad("fails")}, 1},
		{[]Source{bad("fails"), empty(), empty()}, 1},
		{[]Source{bad("empty"), bad("fails"), bad("old")}, 1},
		{[]Source{bad("empty"), bad("old"), bad("old")}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := openFollower(t, r.options(t, c.sources...))
			w := fixture.Must(NewWatcher(f.opts.Dir,
				WatchOptions{Interval: time.Hour, AlertTimeout: 30 * time.Second}))(t)
			runInBackground(t, f.Run)
			runInBackground(t, func(ctx context.Context) error { return w.Run(ctx, f) })
			time.Sleep(time.Minute)
			fixture.Equal(t, len(alertSubjects(w.status.Load(), alert.Lag)), c.alerts, i)
		})
	}
}
