//go:build integration

package clients

import (
	"testing"

	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// openService founds a service of one node and one member, and opens it after the actions. adjust,
// if not nil, changes the configuration of each node.
func openService(t *testing.T, adjust func(config map[string]any),
	actions ...service.Action) *drill.Service {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	s.Adjust = func(config map[string]any) {
		service.ConfigObject(config, "ledger")["chunk_size"] = "1MB"
		service.ConfigObject(config, "consensus")["election_timeout"] = "4s" // clients keep cores busy
		if adjust != nil {
			adjust(config)
		}
	}
	authority := service.Action{Name: "set_certificate_authority", Args: service.Args{}}
	s.Pass(s.Found(), append(actions, s.OpenAction(), authority)...)
	s.WaitOpen()
	return s
}

// The situations in which clients use a service, in their order.
const (
	oneNode         = "one node"
	backupOfThree   = "a backup of three"
	recoveredNode   = "one node after a recovery"
	recoveredBackup = "a backup of three after a recovery"
)

// inEachSituation takes a service of one node through the situations. In each it calls use with the
// node that clients talk to, which s.CertFile endorses.
func inEachSituation(t *testing.T, s *drill.Service,
	use func(t *testing.T, situation, url string)) {
	visit := func(situation string, n *drill.Node) {
		url := fixture.Must(n.URL())(t)
		if !t.Run(situation, func(t *testing.T) { use(t, situation, url) }) {
			t.FailNow()
		}
	}
	addBackups := func() *drill.Node {
		primary := s.Leader()
		s.Add(primary, drill.NodeFiles{})
		backup := s.Add(primary, drill.NodeFiles{})
		s.WaitOpen()
		return backup
	}
	visit(oneNode, s.Leader())
	visit(backupOfThree, addBackups())

	primary := s.Leader()
	s.KillAll()
	recovered := s.Recover(primary.Files())
	s.Reopen(recovered, s.Members...)
	visit(recoveredNode, recovered)
	visit(recoveredBackup, addBackups())
}
