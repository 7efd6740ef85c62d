package action

var setPostQuantum = Action{
	Name: "set_post_quantum", Topic: Secrets,
	About:         "Keep new entries secret also if RSA and elliptic curves are broken",
	titleTemplate: "Seal all secrets for hybrid keys only",
	template:      "Makes a new ledger secret, and from then on seals secrets and recovery shares only for hybrid keys of ML-KEM-768 and X25519. Members and nodes without such a key are refused. No later vote ends this rule.",
}
