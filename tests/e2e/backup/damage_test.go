//go:build integration

package backup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// newQuietRig starts a service whose ledger files end only by a vote or a snapshot.
func newQuietRig(t *testing.T, adjust func(config map[string]any)) (*archiveRig, *drill.Node) {
	r := &archiveRig{t: t, bucket: backupTarget{name: t.TempDir()}}
	r.Service = drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	r.Adjust = func(config map[string]any) {
		sandbox.ServeFiles(0, config)
		service.ConfigObject(config, "ledger")["chunk_size"] = "50MB"
		adjust(config)
	}
	n := r.Found()
	r.Pass(n, drill.App(), r.OpenAction())
	r.WaitOpen()
	return r, n
}

// backUpThrough runs the backup until it has an entry.
func (r *archiveRig) backUpThrough(n *drill.Node, seqno ledger.Seqno) (out commandOutput) {
	service.Wait(r.t, "the backup has the entry", func() bool {
		out = r.backUp(n)
		return fixture.Must(ledger.ParseTxID(out.Last))(r.t).Seqno >= seqno
	})
	return out
}

// damageEntry flips a bit in the file of a backup's folder that has an entry.
func (r *archiveRig) damageEntry(seqno ledger.Seqno) (file string, right []byte) {
	list := fixture.Must(chunk.OpenDir(filepath.Join(r.bucket.name, "ledger")))(r.t).Chunks()
	file = list[slices.IndexFunc(list, func(i chunk.Info) bool { return i.Last >= seqno })].Path
	right = fixture.File(r.t, file)
	wrong := bytes.Clone(right)
	wrong[len(wrong)/2] ^= 1
	fixture.Write(r.t, file, wrong)
	return file, right
}

// recoverFromDamaged restores the backup, and recovers the service from what comes back.
func (r *archiveRig) recoverFromDamaged(cert, outcome string, planCode int) *drill.Node {
	to := r.t.TempDir()
	r.bucket.expectRefusal(r.t, 4, outcome, "restore", cert, to)
	code, out := service.Run(r.t, "recover", "plan", to, "--service-cert", cert)
	fixture.Equal(r.t, code, planCode, out)
	fixture.Contains(r.t, out, "recover from "+to)
	r.Cert = fixture.File(r.t, to, "service_cert.pem")
	r.CertHistory = [][]byte{r.Cert}
	n := r.Recover(drill.NodeFiles{
		Ledger: filepath.Join(to, "ledger"), Snapshots: filepath.Join(to, "snapshots"),
	})
	r.ReopenWithAnyShares(n)
	r.CheckLatestValues(n)
	return n
}

func TestADamagedBackupIsRepairedOrRecovered(t *testing.T) {
	t.Parallel()
	r, n := newQuietRig(t, func(map[string]any) {})
	service.SkipAudit(t, r.Dir, "the recovered ledgers lack a file")
	cert, url := r.CertFile(), fixture.Must(n.URL())(t)
	var snapshots []ledger.Seqno
	for range 3 {
		snapshots = append(snapshots, r.snapshot(n))
	}
	fixture.Equal(t, r.backUpThrough(n, snapshots[2]).Newest, snapshots[1])

	t.Log("verify stays, and takes good files from the node")
	old, newest := r.Written()[1].ID.Seqno, r.Written()[2].ID.Seqno
	file, right := r.damageEntry(old)
	r.bucket.expectRefusal(t, 4, filepath.Base(file), "verify", cert)
	r.bucket.expectRefusal(t, 4, filepath.Base(file), "run", cert, "--url", url)
	scrub := r.bucket.command(t, "verify", cert, "--every", "50ms", "--cpu-percent", "90",
		"--repair-from", url)
	fixture.Check(t, scrub.Start())
	service.Wait(t, "the damage is gone", func() bool {
		return string(fixture.File(t, r.bucket.name, "damage.json")) == "[]\n"
	})
	fixture.Equal(t, bytes.Equal(fixture.File(t, file), right), true)
	file = fixture.Find(t, r.bucket.name, "snapshots", fmt.Sprint("snapshot_", snapshots[1], "_*"))[0]
	fixture.Check(t, os.Remove(file))
	service.RetryUntil(t, "a later pass brings the snapshot", func() error {
		return fixture.Err(os.Stat(file))
	})
	fixture.Check(t, scrub.Process.Signal(os.Interrupt))
	fixture.Check(t, scrub.Wait(), scrub.err.String())

	t.Log("a gap before the snapshot costs no state")
	n.Kill()
	r.damageEntry(old)
	n = r.recoverFromDamaged(cert, "keeps the whole state", 0)
	r.VerifyWrites(n, r.Written()[2:], "")
	second := r.Add(n, drill.NodeFiles{})
	r.CheckLatestValues(second)

	t.Log("without the snapshot's evidence, the state before the gap is left")
	n.Kill()
	second.Kill()
	r.damageEntry(newest)
	r.ForgetWritesAfter(snapshots[0])
	r.recoverFromDamaged(cert, "LOSES", 4)
}

// The node at --url made no snapshot, and fetches none.
func TestASnapshotComesFromTheNodeThatHasIt(t *testing.T) {
	t.Parallel()
	r, first := newQuietRig(t, func(config map[string]any) {
		service.ConfigObject(config, "command", "join")["fetch_recent_snapshot"] = false
	})
	before, newest := r.snapshot(first), r.snapshot(first)
	if got := r.backUpThrough(r.Add(first, drill.NodeFiles{}), newest).Newest; got < before {
		t.Errorf("the backup's newest snapshot is of %d, want %d or later", got, before)
	}
}
