package running

import (
	"context"
	"sync"
	"testing"

	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

// heldNode answers only when all nodes of its search have been asked.
type heldNode struct {
	name  string
	shows *Service
	asked *sync.WaitGroup
}

func (n heldNode) String() string { return n.name }

func (n heldNode) ProbePrimary(context.Context) *Service {
	n.asked.Done()
	n.asked.Wait()
	return n.shows
}

func TestAllNodesAreAskedAtOnceAndEachRivalIsNamedOnce(t *testing.T) {
	search := &Search{
		services: []string{"earlier", "ended", "successor"}, Retired: []string{"retired"},
	}
	var asked sync.WaitGroup
	for _, n := range []heldNode{
		{name: "silent"},
		{name: "of another ledger", shows: &Service{ID: "other"}},
		{name: "of the successor", shows: &Service{ID: "successor"}},
		{name: "retired", shows: &Service{ID: "ended", node: "retired"}},
		{name: "first", shows: &Service{ID: "earlier"}},
		{name: "second", shows: &Service{ID: "earlier"}},
	} {
		asked.Add(1)
		n.asked = &asked
		search.Nodes = append(search.Nodes, n)
	}
	fixture.SlicesEqual(t, search.FindRunning(t.Context(), "successor"),
		[]witness.Running{{Service: "earlier", Address: "first"}})
}
