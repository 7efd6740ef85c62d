package audit

import (
	"encoding/json"
	"maps"
	"slices"

	"concordat/ledger"
	"concordat/ledger/keys"
)

const (
	postQuantumTable      = "public:ccf.gov.concordat.post_quantum"
	shareCommitmentsTable = "public:ccf.internal.concordat.share_commitments"
)

// protection follows which ledger secrets stay secret if RSA and elliptic curves are broken.
type protection struct {
	// HasRule: the rule set_post_quantum is in force.
	HasRule bool `json:"rule,omitempty"`
	// From is the start of the oldest such secret, 0 if the newest is none.
	From ledger.Seqno `json:"from,omitempty"`
}

// apply does not take the rule's word: protection begins with a secret that is made under it. One
// secret under RSA or a curve ends all of it, because that opens all earlier ones.
func (p *protection) apply(seqno ledger.Seqno, ws ledger.WriteSet) {
	if _, changed := ws.Map(postQuantumTable); changed {
		_, p.HasRule = ws.Single(postQuantumTable)
	}
	switch {
	case !p.HasRule || exposesSecret(ws):
		p.From = 0
	case seqno == 1:
		p.From = seqno
	case p.From == 0 && isRekey(ws):
		p.From = seqno + 1
	}
}

// isRekey reports whether an entry makes a secret that begins after it.
func isRekey(ws ledger.WriteSet) bool {
	var row historicalRow
	b, ok := ws.Single(historicalSecretsTable)
	return ok && json.Unmarshal(b, &row) == nil && row.Next == nil && row.Previous != nil
}

// exposesSecret reports whether an entry has a secret or a share under RSA or a curve alone. A row
// that cannot be read may have one.
func exposesSecret(ws ledger.WriteSet) bool {
	var dealt struct {
		Shares map[string][]byte `json:"encrypted_shares"`
	}
	var given map[string][]struct {
		Secret []byte `json:"encrypted_secret"`
	}
	if b, ok := ws.Single(recoverySharesTable); ok && json.Unmarshal(b, &dealt) != nil {
		return true
	}
	if b, ok := ws.Single(encryptedSecretsTable); ok && json.Unmarshal(b, &given) != nil {
		return true
	}
	sealed := slices.Collect(maps.Values(dealt.Shares))
	for _, parts := range given {
		for _, part := range parts {
			sealed = append(sealed, part.Secret)
		}
	}
	_, hasCommitments := ws.Single(shareCommitmentsTable)
	return hasCommitments ||
		slices.ContainsFunc(sealed, func(b []byte) bool { return !keys.IsHybridCiphertext(b) })
}
