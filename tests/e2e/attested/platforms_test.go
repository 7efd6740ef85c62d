//go:build integration

package attested

import (
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// A second organisation's server has another processor, or older firmware, than members list. Its
// node logs the vote, and joins after it.
func TestANodeOnAnotherProcessorSaysWhatToVote(t *testing.T) {
	for name, action := range map[string]service.Action{
		"another processor": {Name: "remove_snp_minimum_tcb_version",
			Args: map[string]string{"cpuid": "00a00f11"}},
		"older firmware": {Name: "set_snp_minimum_tcb_version_hex",
			Args: map[string]string{"cpuid": "00a00f11", "tcb_version": "de1b000000000004"}},
	} {
		t.Run(name, func(t *testing.T) {
			w := startService(t, 1, onSNP(t))
			w.Pass(action)
			fixture.Equal(t, w.joinByLoggedVote(t), "de1b000000000003")
		})
	}
}
