package erasure

import (
	"testing"

	"concordat/ledger/keyring"
	"concordat/tests/fixture"
)

func TestLeavesThatShareAnEntryOfTheCacheGetTheirOwnSeeds(t *testing.T) {
	const first, second, punctured = 1, 1 + cachePages*seedsPerPage, 1 + 2*cachePages*seedsPerPage
	ring := keyring.NewRing(keyring.Secret{1})
	k := &Keys{Ring: ring.Puncture(keyring.Spans{{From: punctured, To: punctured + 1}})}
	for _, leaf := range []keyring.Leaf{first, first, second, punctured, punctured, second, first} {
		fixture.Equal(t, k.seeds.entryFor(leaf), k.seeds.entryFor(first))
		want, _ := k.Ring.Seed(leaf)
		got, ok := k.seedOf(leaf)
		fixture.Equal(t, got, want, leaf)
		fixture.Equal(t, ok, leaf != punctured, leaf)
	}
}
