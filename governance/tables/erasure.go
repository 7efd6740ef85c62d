package tables

// KeyringSecretsTable is Concordat's own. It has the keys of the keyring's file and of the names of
// subjects. It is private, and tools that decrypt entries leave it out.
const KeyringSecretsTable = "ccf.internal.concordat.keyring_secrets"

// MaxGraceSeconds is the longest grace period: a year.
const MaxGraceSeconds = 365 * 24 * 60 * 60

// ErasureRule is what members voted about erasable data. It is a part of ServiceConfig, because the
// auditors of earlier releases would remark on a new table.
type ErasureRule struct {
	// AcceptedLoss is the keyring.Record.LossID that members last named in accept_keyring_loss.
	AcceptedLoss string `json:"accepted_loss,omitempty"`
	// GraceSeconds is how long followers and backups retain the key of an erased subject.
	GraceSeconds uint64 `json:"grace_seconds"`
}
