package witness

import (
	"bytes"
	"encoding/json"
)

// Approval is what a member's follower signs to open a recovered service, as a message of type
// cose.TypeApproval. Services are named by the ids of their keys.
type Approval struct {
	// PreviousRoot is the last root that Previous signed, in hex.
	PreviousRoot string `json:"previous_root"`
	Previous     string `json:"previous_service"`
	Service      string `json:"service"`
	// Created is the id of the first transaction of Service.
	Created string `json:"transaction_id"`
}

// Marshal returns the payload of the message.
func (a Approval) Marshal() []byte {
	text, _ := json.Marshal(a) // texts cannot fail
	return text
}

// Matches reports whether a payload is this approval. Only the bytes of Marshal are.
func (a Approval) Matches(payload []byte) bool { return bytes.Equal(payload, a.Marshal()) }
