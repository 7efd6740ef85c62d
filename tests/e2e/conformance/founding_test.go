//go:build integration

package conformance

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/governance/constitution"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// foundService starts a new service of one node that is not open. Its only member has no recovery
// key.
func foundService(t *testing.T) *testService {
	t.Helper()
	s := &testService{dir: t.TempDir(), owner: t, rules: founding, clock: uint64(time.Now().Unix())}
	alice := unregisteredIdentity(t, "alice")
	s.members = []*member{alice}
	write := func(name string, text []byte) string {
		path := filepath.Join(s.dir, name)
		fixture.Write(t, path, text)
		return path
	}
	certFile := filepath.Join(s.dir, "service_cert.pem")
	dir := s.launch(t, "node0", map[string]any{
		"type": "Start", "service_certificate_file": certFile,
		"start": map[string]any{
			"constitution_files": []string{write("constitution.js",
				[]byte(constitution.Development()))},
			"members": []any{map[string]any{"certificate_file": write("alice_cert.pem",
				alice.cert)}},
		},
	})
	s.cert = fixture.File(t, certFile)
	p := s.newPeer(t, dir, "")
	s.peers = []*peer{p}
	tt := &tester{t, s}
	service.Wait(t, "governance interface", func() bool {
		return fetchNodeState(p, "/node/ready/gov").status == http.StatusNoContent
	})
	p.id = tt.get("/node/state").Str("node_id")
	tt.activate(alice).Must(204)
	return s
}

// launch starts a node that ends with the test, and waits for its addresses.
func (s *testService) launch(t *testing.T, name string, command map[string]any) string {
	t.Helper()
	config := service.Config(command)
	config["ignore_first_sigterm"] = true
	p := service.Launch(t, service.Binary(t), filepath.Join(s.dir, name), config)
	s.processes = append(s.processes, p)
	t.Cleanup(func() {
		p.Signal(syscall.SIGINT)
		fixture.NoError(t, p.WaitEnd(), name, "ended badly")
	})
	service.Wait(t, name+" has an address", func() bool {
		_, err := os.Stat(filepath.Join(p.Dir, "rpc_addresses.json"))
		return err == nil
	})
	return p.Dir
}

// fetchNodeState returns the response of a node, nothing if the service has not signed its
// certificate yet.
func fetchNodeState(p *peer, path string) (a struct {
	status int
	State  string
}) {
	resp, err := p.reads.Get(p.url + path)
	if err != nil {
		return a
	}
	defer resp.Body.Close()
	a.status = resp.StatusCode
	_ = json.NewDecoder(resp.Body).Decode(&a) // it may be empty
	return a
}

func (t *tester) openAction() action {
	return action{"transition_service_to_open", args{"next_service_identity": t.serviceCert()}}
}

func (t *tester) wantServiceStatus(want string) {
	t.Helper()
	t.getGov("/gov/service/info").Must(200).HasValue(want, "status")
}

var foundingChecks = []check{
	{64, "open_without_recovery_members", func(t *tester) {
		t.expectApplyFails("Failed to apply(): ", t.openAction())
		t.wantServiceStatus("Opening")
	}},
	{65, "open_with_another_identity", func(t *tester) {
		t.expectApplyFails("Service identity mismatch",
			action{
				"transition_service_to_open",
				args{"next_service_identity": string(t.members[0].cert)},
			})
		t.wantServiceStatus("Opening")
	}},
	{68, "joining_before_and_after_opening", func(t *tester) {
		first := t.peers[0]
		dir := t.launch(t.owner, "node1", map[string]any{
			"type": "Join", "service_certificate_file": filepath.Join(t.dir, "service_cert.pem"),
			"join": map[string]any{
				"target_rpc_address": strings.TrimPrefix(first.url, "https://"),
				"retry_timeout":      "100ms",
			},
		})
		second := t.newPeer(t, dir, "")
		service.Wait(t, "second node", func() bool {
			return strings.Count(string(t.getAt(first, "/node/network/nodes").Body),
				`"Trusted"`) == 2
		})
		open := &tester{t.T, sharedService(t.T)}
		open.removeNode(open.addPendingNode().id)
		// Only with the response to a trusted node can it take part.
		service.Wait(t, "part of the network", func() bool {
			return fetchNodeState(second, "/node/state").State == "PartOfNetwork"
		})
		second.id = t.getAt(second, "/node/state").Str("node_id")
	}},
	{110, "shares_before_and_after_opening", func(t *tester) {
		alice := t.members[0]
		t.getGov("/gov/recovery/encrypted-shares/"+alice.id).Refused(500, "InternalError")
		bob := newRecoveryMember(t, "bob")
		t.passProposal(t.setMember(bob, nil))
		t.activate(bob).Must(204)
		t.members = append(t.members, bob)
		t.passProposal(action{"set_recovery_threshold", args{"recovery_threshold": 1}})
		t.passProposal(t.openAction())
		t.wantServiceStatus("Open")
		t.getGov("/gov/recovery/encrypted-shares/"+alice.id).Refused(404,
			"ResourceNotFound", "Recovery share not found for member m["+alice.id+"].")
		t.getGov("/gov/recovery/encrypted-shares/" + bob.id).Must(200)
	}},
	{105, "tables_of_the_opening", func(t *tester) {
		e := t.readEntry(t.peers[0], t.last)
		t.wantTables(e, "public:ccf.gov.cose_history", "public:ccf.gov.proposals_info",
			"public:ccf.gov.service.info",
			"public:ccf.internal.historical_encrypted_ledger_secret",
			"public:ccf.internal.previous_service_identity_endorsement",
			"public:ccf.internal.recovery_shares",
			"public:ccf.gov.proposals") // this deletes old proposals
		if ws, _ := e.Public.Writes.Map("public:ccf.gov.proposals"); len(ws.Writes) > 0 {
			t.Errorf("the opening writes a proposal: %v", ws.Writes)
		}
		if info, _ :=
			e.Public.Writes.Single("public:ccf.gov.service.info"); !strings.Contains(string(info),
			`"status":"Open"`) {
			t.Errorf("service.info: %s", info)
		}
	}},
	{104, "tables_of_the_genesis", func(t *tester) {
		for _, p := range append(slices.Clone(sharedService(t.T).peers), t.peers...) {
			e := t.readLedger(p)[0]
			want := []string{
				"public:ccf.gov.constitution", "public:ccf.gov.members.certs",
				"public:ccf.gov.members.info", "public:ccf.gov.members.acks",
				"public:ccf.gov.nodes.info", "public:ccf.gov.nodes.endorsed_certificates",
				"public:ccf.gov.nodes.virtual.measurements",
				"public:ccf.gov.nodes.virtual.host_data",
				"public:ccf.gov.service.info", "public:ccf.gov.service.config",
			}
			if !slices.Contains(t.peers, p) {
				want = append(want, "public:ccf.gov.members.encryption_public_keys")
			}
			fixture.Equal(t, fmt.Sprint(e.ID()), "2.1", "genesis")
			t.wantTables(e, want...)
		}
	}},
}
