package action

import "concordat/ledger/keys"

var setPostQuantum = Action{
	Name: "set_post_quantum", Topic: Secrets,
	About:         "Keep new entries secret also if RSA and elliptic curves are broken",
	titleTemplate: "Seal all secrets for hybrid keys only",
	template:      "Makes a new ledger secret, and from then on seals secrets and recovery shares only for hybrid keys of ML-KEM-768 and X25519. Members and nodes without such a key are refused. No later vote ends this rule.",
}

// HybridRecoveryKey is the action by which a member replaces its own RSA recovery key.
const HybridRecoveryKey = "set_hybrid_recovery_key"

var setHybridRecoveryKey = Action{
	Name: HybridRecoveryKey, Topic: Secrets,
	About:         "Replace a member's RSA recovery key, as concordat gov recovery-key does",
	titleTemplate: "Give the member {member_id} a hybrid recovery key",
	template:      "Replaces the RSA recovery key of the member {member_id} by {encryption_pub_key}, if the old key has made the signature {signature}, and makes a new ledger secret. With the last such key the service gets the rule set_post_quantum.",
	checkArgs:     checkHybridKey,
	Fields: []Field{
		memberID,
		{Name: "encryption_pub_key", Flag: "encryption-key", Kind: Key, Required: true, Example: "dave_enc_pubk.pem", About: "the hybrid public key"},
		{Name: "signature", Flag: "key-signature", Kind: Hex, Required: true, Example: "5fee…", About: "by the present recovery key, for the new one"},
	},
}

func checkHybridKey(args Args) (field, why string) {
	if key, _ := args["encryption_pub_key"].(string); !keys.IsHybridPEM([]byte(key)) {
		return "encryption_pub_key", "want a hybrid key, as concordat keygen makes it"
	}
	return "", ""
}
