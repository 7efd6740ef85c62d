package reboot

import (
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Among 300 ports that were only drawn at random, two would almost always be the same.
func TestNoTwoMachinesGetTheSameAddress(t *testing.T) {
	addresses := map[string]bool{}
	for range 300 {
		addresses[service.FixedAddress(t)] = true
	}
	fixture.Equal(t, len(addresses), 300)
}
