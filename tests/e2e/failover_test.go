package e2e

import (
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Package multinode has the longer stories of nodes that die.
func TestCommittedWritesOutliveThePrimary(t *testing.T) {
	t.Parallel()
	s := service.Start(t, service.Options{Nodes: 3, App: service.Register})
	first := s.Leader()
	s.Write(first, 5)
	s.Kill(first)
	s.Write(s.Leader(), 5)
	s.Write(s.Replace(first), 5)
	fixture.Equal(t, s.ReadAll(), 15, "values")
}
