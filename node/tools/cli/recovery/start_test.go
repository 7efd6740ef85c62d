package recovery

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/node/cluster/recovery/readiness"
	"concordat/tests/fixture"
)

func TestTheFirstNodeRestartsOnlyIfItCanBeSpared(t *testing.T) {
	first, other := readiness.Node{Command: "Recover"}, readiness.Node{Command: "Auto"}
	spares := func(uses uint64, nodes ...readiness.Node) bool {
		return canSpareNode(readiness.Report{Nodes: nodes, ReplacementsLeft: uses})
	}
	fixture.Equal(t, spares(1, first, other, other), true)
	fixture.Equal(t, spares(1, first, other), false, "one of two is no quorum")
	fixture.Equal(t, spares(1, first, other, readiness.Node{}), false, "one is silent")
	fixture.Equal(t, spares(0, first, other, other), false, "it would get no seat")
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Chdir(t.TempDir())
	for name, text := range files {
		fixture.Check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		fixture.Check(t, os.WriteFile(name, []byte(text), 0o644))
	}
}

func TestAnEarlierImageRecoversFromACopyOfTheFolder(t *testing.T) {
	const config = `{"command": {"type": "Auto", "recover": {}}}`
	writeFiles(t, map[string]string{"node/config.json": config, "node/ledger/ledger_1": "entries"})
	dir := fixture.Must(copyNodeFolder())(t)
	fixture.Check(t, configureRecovery(filepath.Join(dir, "node/config.json")))
	fixture.Contains(t, string(fixture.File(t, dir, "node/config.json")), `"type": "Recover"`)
	fixture.Contains(t, string(fixture.File(t, dir, "node/config.json")), previousCertFile)
	fixture.Equal(t, string(fixture.File(t, dir, "node/ledger/ledger_1")), "entries")
	fixture.Equal(t, string(fixture.File(t, "node/config.json")), config)
}

func TestAReplacedLedgerIsKept(t *testing.T) {
	writeFiles(t, map[string]string{
		"node/ledger/ledger_1": "short", "best/ledger_1": "long",
		"node/ledger.partial/ledger_1": "of an interrupted run",
	})
	fixture.Check(t, replaceLedger(t.Context(), "best"))
	fixture.Equal(t, string(fixture.File(t, "node/ledger/ledger_1")), "long")
	kept := fixture.Must(filepath.Glob("node/before-recovery-*/ledger/ledger_1"))(t)
	fixture.Equal(t, len(kept), 1)
	fixture.Equal(t, string(fixture.File(t, kept[0])), "short")
}

func TestANodeOfNoOrganisationIsARisk(t *testing.T) {
	operator := strings.Repeat("a", 64)
	members := []client.MemberInfo{
		{ID: "m", Data: []byte(`{"name":"bob","operator_id":"` + operator + `"}`)},
	}
	nodes := []client.NodeInfo{
		{ID: "bobs", Status: "Trusted", Operator: operator}, {ID: "former", Status: "Retired"},
		{ID: "stranger", Status: "Trusted", Operator: strings.Repeat("b", 64)},
	}
	risks := describeStrangers(members, nodes)
	fixture.Equal(t, len(risks), 1)
	fixture.Contains(t, risks[0], "node stranger")
	unrecorded := append(members, client.MemberInfo{ID: "older"})
	fixture.Equal(t, len(describeStrangers(unrecorded, nodes)), 0)
}
