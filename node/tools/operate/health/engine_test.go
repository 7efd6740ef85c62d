package health

import (
	"testing"

	"concordat/tests/fixture"
)

func TestANodeWithThePlainEngineIsNamed(t *testing.T) {
	t.Parallel()
	plain := serveNode(bob, map[string]string{
		"/node/health": `{"node_id":"` + bob + `","unconfined_engine":true}`,
	})
	confined := observeNodes(t, serveNode(alice, nil), serveNode(bob, nil))
	fixture.Equal(t, confined.Engine, "")
	s := observeNodes(t, serveNode(alice, nil), plain, plain)
	fixture.Contains(t, s.Engine, "unconfined, runs on 1 node: bbbbbbbb…")
	fixture.Equal(t, s.Severity, confined.Severity)
}
