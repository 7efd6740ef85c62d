//go:build integration

package main

import (
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestConfidentialIsMeasured(t *testing.T) {
	needNodes(t)
	r := tinyRun()
	r.small = true
	var tables strings.Builder
	fixture.Check(t, r.printConfidential(&tables))
	for _, limit := range limits["confidential"] {
		fixture.Contains(t, tables.String(), "| "+limit.Row)
	}
}
