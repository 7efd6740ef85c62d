//go:build integration

package main

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestErasureIsMeasured(t *testing.T) {
	needNodes(t)
	r := tinyRun()
	r.small = true
	var tables strings.Builder
	fixture.Check(t, r.printErasure(&tables))
	for _, limit := range limits["erasure"] {
		fixture.Contains(t, tables.String(), "| "+limit.Row)
	}
}
