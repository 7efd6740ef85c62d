//go:build integration

package reboot

import (
	"net/http"
	"strings"
	"testing"

	"concordat/node/cluster/boot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The founder is retired and left running. The others have its address as their target.
func TestARetiredNodeServesNobodyAndIsNotJoined(t *testing.T) {
	t.Parallel()
	s, all := found(t, 3)
	old, rest := all[0], all[1:]
	s.WriteValues(old.Node, 1)
	err := s.TryPass(rest[0].Node, drill.Action{
		Name: "remove_node", Args: service.Args{"node_id": old.ID},
	})
	if err != nil {
		t.Logf("the answer was lost with the primary: %v", err)
	}
	rest[0].WaitRemovable(old.Node)
	service.Wait(t, "the retired node says so", func() bool {
		a, err := old.ask()
		return err == nil && a.Retired && !a.HasPrimary
	})
	c := fixture.Must(old.Client())(t)
	defer c.Close()
	for path, want := range map[string]int{
		"/app/commit": 503, "/gov/service/info": 503, "/node/app": 503, "/node/ready/app": 503,
		"/node/service/configuration": 503, "/node/tx?transaction_id=99.99999": 503,
		"/node/backup": 404, "/node/network/nodes/primary": 500,
		"/node/network/nodes": 200, "/node/commit": 200, "/node/tx?transaction_id=2.1": 200,
	} {
		a := fixture.Must(c.Do(t.Context(), http.MethodGet, path, nil, nil))(t)
		fixture.Equal(t, a.Status, want, path)
	}

	powerOff(rest...)
	powerOn(rest...)
	openByVote(s, rest...)
	for _, m := range rest {
		for _, reason := range []string{" has an open service", " has a running service"} {
			fixture.Equal(t, strings.Contains(m.Log(), old.address+reason), false, reason)
		}
	}
	old.await(boot.Open, "members removed it")
}
