//go:build integration

package repeats

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/chunk"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

const provableMetadata = `{"endpoints": {"/js/{name}": {"post": {
	"js_module": "m.js", "js_function": "add", "mode": "readwrite", "authn_policies": ["user_cert"],
	"idempotency_key": true, "provable": true}}}}`

// relay is a service in which one node after the other takes over, each with a program of its own.
type relay struct {
	*service.Service
	t *testing.T
	// nextProgram is a link to the program of the node that joins next.
	nextProgram string
	first       map[string]*service.Reply // by key
}

// join gives a node with this program a seat.
func (r *relay) join(program string) *sandbox.Node {
	fixture.Check(r, os.RemoveAll(r.nextProgram))
	fixture.Check(r, os.Symlink(program, r.nextProgram))
	return r.Join()
}

// handOver removes the primary, and waits until the other node has taken its place.
func (r *relay) handOver(to *sandbox.Node) {
	old := r.Leader()
	r.Pass(service.Action{Name: "remove_node", Args: service.Args{"node_id": old.ID}})
	r.WaitLogLine(to, "retirement complete", old.ID)
	r.Kill(old)
}

func (r *relay) send(n *sandbox.Node, name string) *service.Reply {
	return post(r.t, r.HTTP("user0"), n.URL+"/js/"+name, key, name, wait, answer.Wait+";timeout=60s")
}

func (r *relay) write(n *sandbox.Node, name string) {
	r.first[name] = r.send(n, name).Must(201).Text(count(1))
}

func (r *relay) expectReplays(n *sandbox.Node, names ...string) {
	r.t.Helper()
	for _, name := range names {
		again, claims := r.send(n, name), r.first[name].Header.Get(answer.Header)
		expectRepeat(r.t, again, r.first[name].TxID())
		again.HasHeader(answer.Header, claims)
		fixture.Equal(r.t, claims != "", true, name)
	}
}

// startRelay founds a service on the previous release, and returns it with the programs of that and
// this version.
func startRelay(t *testing.T) (r *relay, released, own string) {
	released = service.ReleasedBinary(t)
	own = engine.Build(t, "./node/cmd/concordat") // without the app in Go, which proves nothing
	r = &relay{t: t, nextProgram: filepath.Join(t.TempDir(), "next"), first: map[string]*service.Reply{}}
	r.Service = service.Start(t, service.Options{
		Nodes: 1, Users: 1, App: service.WriteApp(t, provableMetadata, module),
		Binary: released, JoinerBinary: r.nextProgram,
	})
	return r, released, own
}

func TestKeysOutlastAnUpgradeAndTheWayBack(t *testing.T) {
	r, released, own := startRelay(t)
	hostData := fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, own)))
	r.write(r.Leader(), "before")
	r.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{"host_data": hostData}},
		service.Action{Name: "set_code_upgrade", Args: service.Args{"platform": "virtual", "host_data": hostData}})

	n := r.join(own)
	r.write(n, "forwarded")
	r.handOver(n)
	r.write(n, "trial") // no seat runs the previous release, but it may come back
	r.expectReplays(n, "before", "forwarded", "trial")

	n = r.join(released)
	r.handOver(n)
	r.expectReplays(n, "before", "forwarded", "trial")
	post(t, r.HTTP("user0"), n.URL+"/js/trial").Text(count(2)) // no repeat has run
}

// deployConfidential returns the action that gives the app this setting.
func deployConfidential(t *testing.T, setting string) service.Action {
	metadata := strings.Replace(provableMetadata, "{", `{"confidential": `+setting+`,`, 1)
	app := fixture.Must(bundle.Build(service.WriteApp(t, metadata, module)))(t)
	return service.Action{Name: "set_js_app", Args: service.Args{"bundle": app}}
}

func TestKeysOfAConfidentialAppOutlastAnUpgradeAndSmallerRows(t *testing.T) {
	r, _, own := startRelay(t)
	compact := deployConfidential(t, `{"entry_bytes": 2048, "stored_bytes": 1024}`)
	hostData := fmt.Sprintf("%x", sha256.Sum256(fixture.File(t, own)))
	r.Pass(service.Action{Name: "add_virtual_host_data", Args: service.Args{"host_data": hostData}},
		deployConfidential(t, "true"))
	r.write(r.Leader(), "before")
	primary := r.join(own)
	r.handOver(primary)

	r.Pass(compact)
	n := r.join(own)
	r.write(n, "after")
	r.handOver(n)
	r.expectReplays(n, "before", "after")

	private := map[ledger.Seqno]int{}
	files := fixture.Must(chunk.OpenDir(testcluster.LedgerDir(primary)))(t)
	fixture.Check(t, files.Walk(r.first["before"].TxID().Seqno, func(item chunk.Item) error {
		private[item.Seqno] = len(fixture.Must(ledger.ParseEntry(item.Raw))(t).Sealed)
		return nil
	}))
	for name, want := range map[string]int{"before": 4096, "after": 2048} {
		fixture.Equal(t, private[r.first[name].TxID().Seqno], want, name)
	}
}
