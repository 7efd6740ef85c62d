package witness

// KeyringGap says that no node of a service has shown the keyring that its ledger needs.
type KeyringGap struct {
	// LossID is the argument of accept_keyring_loss.
	LossID string
	// Unknown is why a node may have it all the same. It is "" if all have answered.
	Unknown string
}

// Vote returns the command by which members give the keyring up.
func (g KeyringGap) Vote() string {
	return "`concordat gov new accept_keyring_loss --keyring " + g.LossID + "`"
}

// Risk says what follows if the service opens without the keyring.
func (g KeyringGap) Risk() string {
	return "calls on sealed data get 503 until a node has the keyring, or members give that data up with " + g.Vote()
}

func (g KeyringGap) refusal() Refusal {
	r := Refusal{
		Objection: Doubt,
		Reason:    "none of its nodes has the keyring that its ledger needs",
		Remedy:    "have its operator copy the folder keyring of a node, a follower or a backup beside its node's ledger",
		Override:  "--accept-keyring-loss",
		Risk:      g.Risk(),
	}
	if g.Unknown != "" {
		r.Objection, r.Reason = NotYet, "it has not shown its keyring yet: "+g.Unknown
		r.Remedy = "wait, or " + r.Remedy
	}
	return r
}
