package tables

// Model is a row of ModelsTable, under the model's name. Its versions are in the order in which
// members first voted them in.
type Model struct {
	Versions []ModelVersion `json:"versions"`
}

// ModelVersion is one file of a model, with the terms that members voted for it.
type ModelVersion struct {
	// Digest is the SHA-256 of the plain ONNX file, in hex. It also names the version.
	Digest  string  `json:"digest"`
	Size    int64   `json:"size"` // of that file
	Licence string  `json:"licence"`
	Callers Callers `json:"callers"`
	// Executor names the arithmetic by which the model is run.
	Executor string `json:"executor"`
	// Record is RecordTensors, or "digests" if the ledger keeps only the claims digest.
	Record string `json:"record"`
	// Auditors are the ids of the users and members who may read recorded tensors.
	Auditors []string `json:"auditors,omitempty"`
	// Owner is the id of a user who may upload the file. Active members always may.
	Owner string `json:"owner,omitempty"`
	// Standby keeps the version from answering calls that name no version.
	Standby bool `json:"standby,omitempty"`
}

// RecordTensors makes the ledger keep input, output and salt of an inference, in a private table.
const RecordTensors = "tensors"

// Callers says who may call a version of a model. Each field admits more.
type Callers struct {
	// Users and Members are ids of certificates, or Everyone. Members must be active.
	Users   []string `json:"users,omitempty"`
	Members []string `json:"members,omitempty"`
	// Tokens admits the bearers of tokens.
	Tokens *TokenCallers `json:"tokens,omitempty"`
	// App admits the service's application, which decides for whom it calls.
	App bool `json:"app,omitempty"`
	// Anyone admits every request over HTTP, even without credentials.
	Anyone bool `json:"anyone,omitempty"`
}

// Everyone stands for all users or all members in Callers.
const Everyone = "*"

// TokenCallers are the bearers of one issuer's tokens for one audience.
type TokenCallers struct {
	Issuer   string `json:"issuer"`
	Audience string `json:"audience"`
}
