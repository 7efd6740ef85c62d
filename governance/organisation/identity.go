package organisation

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
)

// Identity is what an organisation's card says. The keys are PEM.
type Identity struct {
	Name         string `json:"name"`
	MemberCert   string `json:"member_cert"`
	RecoveryKey  string `json:"recovery_key"`
	OperatorCert string `json:"operator_cert"`
}

// fingerprintBytes is the part of a digest that people compare.
const fingerprintBytes = 20

// Fingerprint names a card in a form that its owner can read out to voters.
func (id Identity) Fingerprint() string {
	text, _ := json.Marshal(id) // texts cannot fail
	sum := sha256.Sum256(text)
	var groups []string
	for i := 0; i < fingerprintBytes; i += 2 {
		groups = append(groups, hex.EncodeToString(sum[i:i+2]))
	}
	return strings.Join(groups, "-")
}
