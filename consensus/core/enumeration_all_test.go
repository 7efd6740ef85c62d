//go:build integration

package core

import (
	"fmt"
	"testing"

	"concordat/tests/fixture/soak"
)

func TestLeadershipComesToRestAmongThree(t *testing.T) {
	for variant := range soak.Choose(1, 6) {
		t.Run(fmt.Sprint("variant=", variant), func(t *testing.T) {
			trySituations(t, situationsOfThree(variant))
		})
	}
}

func TestLeadershipComesToRestAmongFive(t *testing.T) {
	for seed := range soak.Choose[uint64](1, 20) {
		t.Run(fmt.Sprint("seed=", seed+1), func(t *testing.T) {
			trySituations(t, situationsOfFive(seed+1, 1000))
		})
	}
}
