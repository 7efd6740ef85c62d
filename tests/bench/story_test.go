//go:build integration

package main

import (
	"strings"
	"testing"
	"time"

	"concordat/tests/bench/page"
	"concordat/tests/fixture"
	"concordat/tests/fixture/engine"
	"concordat/tests/wan/wantest"
)

// These rows need neither etcd nor an earlier program. Each of their responses must have a receipt.
func TestTheStoryIsMeasured(t *testing.T) {
	needNodes(t)
	r := tinyRun()
	r.small, r.length, r.only = true, time.Second, storyCostRow+","+storyFixedRow
	r.program = engine.Build(t, "./node/cmd/concordat")
	var tables strings.Builder
	wantest.Check(t, r.printStory(&tables))
	for _, row := range []string{storyCostRow, storyFixedRow} {
		used := fixture.Must(page.Figure(tables.String(), row, "a follower, µs CPU"))(t)
		fixture.Equal(t, used > 0, true, row)
	}
	if size := fixture.Must(page.Figure(tables.String(), storyCostRow, "bytes of ledger"))(t); size < 4096 {
		t.Errorf("an invoice took %v bytes of ledger, which is less than its padding", size)
	}
}
