package founding

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

func TestHybridCardsDemandTheRule(t *testing.T) {
	c, first := newCharter(t), genesis(t)
	alice, bob, _ := people(t)
	for i, o := range []cardHolder{alice, bob} {
		fixture.NoError(t, c.checkGenesis(first.writes(t)), "with an RSA key, no rule is due")
		key := fixture.Must(fixture.Must(keys.GenerateHybridKey())(t).PublicPEM())(t)
		c.Cards[i] = o.changed(t, func(id *Identity) { id.RecoveryKey = string(key) })
		first[tables.MemberKeys.Name][o.MemberID()] = key
	}
	fixture.Check(t, verifyCards(c.Cards))
	fixture.Fails(t, c.checkGenesis(first.writes(t)), "lacks the rule set_post_quantum")
	first[tables.PostQuantumTable] = map[string]any{single: tables.PostQuantumRule{}}
	fixture.NoError(t, c.checkGenesis(first.writes(t)))
}
