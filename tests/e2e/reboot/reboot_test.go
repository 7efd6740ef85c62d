//go:build integration

package reboot

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"concordat/ledger/chunk"
	"concordat/node/cluster/boot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

func TestThreeMachinesComeBackWithOneConfiguration(t *testing.T) {
	t.Parallel()
	s, all := found(t, 3)
	a, b, c := all[0], all[1], all[2]
	s.WriteValues(a.Node, 20)

	t.Log("the founder stops cleanly, and takes its seat again without a vote")
	a.Stop()
	powerOn(a)
	a.awaitValues()
	s.WriteValues(a.Node, 5)

	t.Log("two are killed, and the survivor gives up inside its process")
	survivor := c.await(boot.Open, "")
	powerOff(a, b)
	powerOn(a, b)
	openByVote(s, a, b, c)
	fixture.Equal(t, c.await(boot.Open, "").Node != survivor.Node, true, "it has new keys")
	fixture.Equal(t, string(fixture.File(t, c.Dir, "node.pid")), strconv.Itoa(c.PID()))
	cert := pki.Parse(t, s.Cert)
	fixture.Equal(t, cert.NotAfter.Sub(cert.NotBefore).Round(time.Hour), 30*24*time.Hour)
	s.WriteValues(b.Node, 5)

	t.Log("all are killed, and one loses its ledger")
	powerOff(all...)
	fixture.Check(t, os.RemoveAll(filepath.Join(c.Dir, "ledger")))
	powerOn(a, c)
	c.await(boot.Waiting, "it has no ledger")
	a.await(boot.Waiting, "waits for a quorum of seats")
	known := fixture.Must(boot.ProbeUnattended(t.Context(), a.address))(t).Known.Services
	fixture.Equal(t, known.Newest().Generation, 1, "a recovery without members sees its service")
	powerOn(b)
	a.await(boot.Successor, "concordat recover approve")
	c.await(boot.Waiting, "it has no ledger")
	openByVote(s, a, b)

	t.Log("with the new certificate it takes its vacant seat")
	c.await(boot.Waiting, "shows no descent")
	fixture.Write(t, filepath.Join(c.Dir, "service_cert.pem"), s.Cert)
	c.awaitValues()
	s.WriteValues(c.Node, 1)
	fixture.Equal(t, c.await(boot.Open, "").Recoveries, 2)

	t.Log("the founder, which has no target, finds the others in a damaged ledger")
	a.Stop()
	files := fixture.Must(chunk.OpenDir(filepath.Join(a.Dir, "ledger")))(t).Chunks()
	files = slices.DeleteFunc(files, func(f chunk.Info) bool { return !f.Committed })
	fixture.Write(t, files[len(files)-1].Path, "damage")
	powerOn(a)
	a.awaitValues()

	t.Log("it also finds them without any ledger file")
	a.Stop()
	for _, path := range fixture.Must(filepath.Glob(filepath.Join(a.Dir, "ledger", "ledger_*")))(t) {
		fixture.Check(t, os.Remove(path))
	}
	fixture.Check(t, os.RemoveAll(filepath.Join(a.Dir, "ledger", "set-aside")))
	powerOn(a)
	a.awaitValues()

	t.Log("a node that members remove does not come back")
	s.Pass(a.Node, drill.Action{Name: "remove_node", Args: service.Args{"node_id": c.ID}})
	fixture.Equal(t, c.await(boot.Open, "members removed it").Node, c.ID)
	c.Stop()
	fixture.Fails(t, fixture.Err(os.Stat(filepath.Join(c.Dir, "node.pid"))), os.ErrNotExist)
}

func TestANodeThatCannotGoOnSaysWhy(t *testing.T) {
	t.Parallel()
	s, all := found(t, 1)
	m := all[0]
	s.WriteValues(m.Node, 3)
	powerOff(m)
	before := s.Fingerprint(filepath.Join(m.Dir, "ledger"))

	rpc := service.ConfigObject(service.Interfaces(m.config), "primary_rpc_interface")
	rpc["max_open_sessions_soft"] = 500
	powerOn(m)
	m.await(boot.Waiting, "differs from the node that had its seat in rpc_interfaces")
	m.Stop()
	fixture.DeepEqual(t, s.Fingerprint(filepath.Join(m.Dir, "ledger")), before)
	delete(rpc, "max_open_sessions_soft")

	for range 2 { // the second time the power fails in its successor
		powerOn(m)
		m.await(boot.Successor, "concordat recover approve")
		powerOff(m)
	}
	powerOn(m)
	openByVote(s, m)
	fixture.Equal(t, m.await(boot.Open, "").Recoveries, 1)

	powerOff(m)
	fixture.Check(t, os.RemoveAll(filepath.Join(m.Dir, "ledger")))
	powerOn(m)
	m.await(boot.Waiting, "remove command.service_certificate_file")
	m.Stop()
	fixture.Check(t, os.Remove(filepath.Join(m.Dir, "service_cert.pem")))
	powerOn(m)
	m.await(boot.Founded, "the members' vote")
	m.Stop()
	powerOn(m)
	m.await(boot.Waiting, "was never opened")
}
