package preview

import "concordat/governance/tables"

// Codes of the warnings about the rule set_post_quantum.
const (
	HybridKeysOnly = "HybridKeysOnly"
	OlderKeysStay  = "OlderKeysStay"
)

// checkPostQuantum says what the rule costs, and what it leaves unprotected.
func (c *stateComparison) checkPostQuantum() {
	if !c.isChanged(tables.PostQuantumTable, singleKey) {
		return
	}
	c.warn(HybridKeysOnly, "CCF and releases before 0.6.0 could verify this ledger, but not recover it or run a node of it. A vault that knows only RSA could not hold a recovery key, and shares could not be verifiable. No later vote ends this rule.")
	c.warn(OlderKeysStay, "Whoever breaks RSA could still read the entries up to this one, and the keys in them: those of the certificate authority, of the keyring's files and of uploaded models.")
}
