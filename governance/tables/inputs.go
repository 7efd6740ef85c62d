package tables

// ScriptInputs is what one script of a request took from the node's machine. The row of
// ScriptInputsTable has them by script: "validate", "resolve", "apply", or the id of a ballot's
// member.
type ScriptInputs struct {
	// Aborted: the node did not finish this ballot, and the decision does not depend on it.
	Aborted bool `json:"aborted,omitempty"`
	// Results are those of randomized functions of ccf.crypto, in the order of the calls.
	Results [][]byte `json:"results,omitempty"`
	// Seed determines the results of Math.random.
	Seed []byte `json:"seed,omitempty"`
	// Time is the node's clock, in milliseconds since 1970.
	Time *int64 `json:"time,omitempty"`
	// WholeValues: the script passed a value that earlier releases cut at a NUL, or took in spite
	// of its type, and this node did not.
	WholeValues bool `json:"whole_values,omitempty"`
}
