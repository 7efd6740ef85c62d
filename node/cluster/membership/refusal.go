package membership

import "fmt"

// Reason is the reason why a node may not join.
type Reason uint8

// The reasons. The caller turns each into a status and a code.
const (
	// NotPrimary: only the primary can add a node. Ask there.
	NotPrimary Reason = iota
	// NoService: there is no service to join yet.
	NoService
	// StartupOld: the node starts before what this node knows.
	StartupOld
	// AlreadyExists: another node has the address or the Raft identity.
	AlreadyExists
	// NotYet is AlreadyExists for a seat that may soon be free. Ask again.
	NotYet
	// BadQuote: members do not trust the node in the evidence.
	BadQuote
	// LowFirmware is BadQuote for versions below the code. CCF distinguishes them.
	LowFirmware
	// BadCSR: the certificate request is for another key.
	BadCSR
	// BadState: the node was part of the service before and was retired.
	BadState
	// BadKey: the client certificate cannot be that of a node, or the node lacks another key.
	BadKey
	// BadWarrant: the operator did not sign for this node.
	BadWarrant
)

// Refusal is an error that tells why a node may not join. Its text is CCF's if CCF has one.
type Refusal struct {
	Reason Reason
	Text   string
}

func (r *Refusal) Error() string { return r.Text }

func newRefusal(reason Reason, format string, args ...any) *Refusal {
	return &Refusal{reason, fmt.Sprintf(format, args...)}
}

// Texts about evidence that are used twice.
const (
	textUnverified = "Quote could not be verified"
	textUVM        = "UVM endorsements are not authorised"
)
