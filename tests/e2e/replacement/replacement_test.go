//go:build integration

// Package replacement tests what happens to nodes that die or are paused, and to those that take
// their seats. The nodes are processes on loopback.
package replacement

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

// testService is a service of three nodes.
type testService struct{ *service.Service }

func startService(t *testing.T, o service.Options) *testService {
	o.Nodes, o.App = 3, service.Register
	return &testService{service.Start(t, o)}
}

// waitSelfExit waits until a node that was removed has ended by itself, and has said why.
func (w *testService) waitSelfExit(n *sandbox.Node) {
	w.Helper()
	service.Wait(w, "the removed node ends", func() bool { return !n.Alive() })
	if n.Err() == nil {
		w.Error("a node that was removed ended well")
	}
	w.WaitLogLine(n, "was removed from the service while it stood still or was cut off")
}

// pause stops a node's process, and resume continues it.
func (w *testService) pause(n *sandbox.Node)  { fixture.Check(w, w.Pause(n)) }
func (w *testService) resume(n *sandbox.Node) { fixture.Check(w, w.Resume(n)) }

// freezeDuration is longer than two election timeouts of the sandbox. A node that was paused for
// less may read its own removal when it wakes, and then goes on until its operator stops it.
const freezeDuration = 5 * time.Second

// TestAFrozenNodeWakesUp: members replaced it meanwhile. It must not serve its old state for ever.
func TestAFrozenNodeWakesUp(t *testing.T) {
	w := startService(t, service.Options{})
	frozen := w.Backups()[0]
	w.pause(frozen)
	since := time.Now()
	w.Replace(frozen)
	time.Sleep(time.Until(since.Add(freezeDuration)))
	w.resume(frozen)
	w.waitSelfExit(frozen)
	w.Leader()
}

// TestNodeWakesUpAmongItsSuccessors: all nodes were replaced while it was paused, the others at
// their old addresses. It knows none of those that answer there.
func TestNodeWakesUpAmongItsSuccessors(t *testing.T) {
	address := "127.0.0.1:0" // of the next node
	w := startService(t, service.Options{Adjust: func(_ int, config map[string]any) {
		service.ConfigObject(config, "network", "node_to_node_interface")["bind_address"] = address
	}})
	frozen, others := w.Backups()[0], w.Nodes()
	var voting map[string]struct{ Address string }
	w.Get(frozen, "/node/config", &voting)
	w.pause(frozen)
	since := time.Now()
	next := w.Replace(frozen) // its sockets may still tell it of this one
	w.Kill(next)
	w.Replace(next)
	for _, old := range others {
		if old != frozen {
			w.Kill(old)
			address = voting[old.ID].Address
			w.Replace(old)
		}
	}
	time.Sleep(time.Until(since.Add(freezeDuration)))
	w.resume(frozen)
	w.waitSelfExit(frozen)
}

// waitReadiness waits until a node answers with this status whether it is ready.
func (w *testService) waitReadiness(n *sandbox.Node, status int) {
	w.Helper()
	c := w.Client(n)
	defer c.Close()
	service.Wait(w, fmt.Sprint("the node answers ", status), func() bool {
		a, err := c.Do(w.Context(), "GET", "/node/ready/app", nil, nil)
		return err == nil && a.Status == status
	})
}

// TestANodeWithoutAPrimaryIsNotReady: it would serve old state. When the others are back, it is
// ready again.
func TestANodeWithoutAPrimaryIsNotReady(t *testing.T) {
	w := startService(t, service.Options{})
	lone := w.Backups()[0]
	others := append(w.Nodes()[:0:0], w.Nodes()...)
	for _, n := range others {
		if n.ID != lone.ID {
			w.pause(n)
		}
	}
	w.waitReadiness(lone, 503)
	for _, n := range others {
		if n.ID != lone.ID {
			w.resume(n)
		}
	}
	w.waitReadiness(lone, 204)
}

// TestARemovedNodeIsNotReady: it goes on until its operator stops it, and its state gets old.
func TestARemovedNodeIsNotReady(t *testing.T) {
	w := startService(t, service.Options{})
	old := w.Backups()[0]
	w.Replace(old)
	w.waitReadiness(old, 503)
	if !old.Alive() {
		t.Error("it ended by itself")
	}
}

// startSuccessor starts a node and waits until it takes part. No member votes.
func (w *testService) startSuccessor() *sandbox.Node {
	w.Helper()
	n := w.AddPending()
	fixture.Check(w, w.WaitPartOfNetwork(w.Context(), n))
	return n
}

// replacements is the service's report on replaced nodes.
type replacements struct {
	Used, Left uint64
	Newest     struct {
		NodeID   string `json:"node_id"`
		Replaces string
	}
}

func (w *testService) fetchReplacements() (r replacements) {
	w.Helper()
	w.Get(w.Leader(), "/node/network", &struct{ Replacements *replacements }{&r})
	return r
}

// TestNodesReplaceDeadOnes by a rule that a service got later, for the nodes of one operator. One
// node is killed, and one is paused and wakes up. Another death is one more than the members
// allowed.
func TestNodesReplaceDeadOnes(t *testing.T) {
	dir := t.TempDir()
	operator := mustOutput(t, "keygen", "--name", "operator", "--dir", dir, "--output", "id")
	w := startService(t, service.Options{
		Constitution: constitutionWithoutRule(),
		Adjust: func(_ int, config map[string]any) {
			config["operator"] = map[string]any{
				"certificate_file": filepath.Join(dir, "operator_cert.pem"),
				"private_key_file": filepath.Join(dir, "operator_privk.pem"),
			}
		},
	})
	text := mustOutput(t, "gov", "constitution", "--upgrade", "--url", w.Nodes()[0].URL,
		"--service-cert", w.File("service_cert.pem"))
	w.Pass(service.Action{Name: "set_constitution", Args: service.Args{"constitution": text}})
	w.Pass(service.Action{Name: "set_node_replacement", Args: service.Args{
		"silent_seconds": 3, "settle_seconds": 1, "uses": 2,
		"operators": []string{strings.TrimSpace(operator)},
	}}, service.Action{Name: "set_certificate_renewal", Args: service.Args{}})
	w.Kill(w.Leader())
	w.startSuccessor()
	frozen := w.Backups()[0]
	w.pause(frozen)
	w.startSuccessor()
	w.resume(frozen)
	w.waitSelfExit(frozen)
	if r := w.fetchReplacements(); r.Used != 2 || r.Left != 0 {
		t.Errorf("%+v", r)
	}
	w.checkQuotaExhausted()
	out := mustOutput(t, "ledger", "show", testcluster.LedgerDir(w.Nodes()[0]), "--governance",
		"--replay")
	if strings.Count(out, "took the seat of") != 2 || strings.Contains(out, "DISCREPANCY") {
		t.Errorf("an auditor reads:\n%s", out)
	}
}

// mustOutput returns the output of a command that must succeed.
func mustOutput(t testing.TB, args ...string) string {
	t.Helper()
	out, err := service.Command(t, args...).Output()
	fixture.Check(t, err)
	return string(out)
}

// checkQuotaExhausted kills a node after all uses are used up. The next one waits for the members.
func (w *testService) checkQuotaExhausted() {
	w.Helper()
	w.Kill(w.Backups()[0])
	n := w.AddPending()
	service.Wait(w, "its operator reads why it waits", func() bool {
		var lag json.RawMessage
		w.Get(w.Leader(), "/node/network/lag", &lag)
		return strings.Contains(string(lag), `"waits_because":"all uses of the rule are used up`) &&
			strings.Contains(string(lag), `"node_id":"`+n.ID+`","operator":"`)
	})
	w.WaitLogLine(w.Leader(), "all uses of the rule are used up")
	if len(w.LogLines(n, "this node is part of the service")) > 0 {
		w.Error("a node takes a place although all uses are used up")
	}
}

// constitutionWithoutRule returns the constitution of a service that began before there were such
// rules.
func constitutionWithoutRule() (texts []string) {
	for _, f := range append(constitution.Files(), constitution.Virtual()) {
		if f.Name != "replacement.js" && f.Name != "renewal.js" && f.Name != "models.js" {
			texts = append(texts, f.Text)
		}
	}
	return texts
}
