package audit

import (
	"encoding/json"
	"slices"

	"concordat/ledger"
)

// secretState follows the ledger secrets: when each was made, and what the ledger holds to recover
// them.
type secretState struct {
	starts     []ledger.Seqno    // first seqno of each secret, ascending
	rows       []historicalLink  // rows of historicalSecretsTable
	shares     *recoveryShareSet // the newest row of recoverySharesTable
	threshold  int
	protection protection
}

// Sizes of sealed values, with the layout tag(16) | iv(12) | ciphertext.
const (
	sealedSecretSize = 16 + 12 + 32
)

type historicalRow struct {
	Next     *uint64      `json:"next_version"`
	Previous *olderSecret `json:"previous_ledger_secret"`
}

type olderSecret struct {
	Data    string  `json:"encrypted_data"`
	Stored  *uint64 `json:"previous_secret_stored_version"`
	Version uint64  `json:"version"`
}

type historicalLink struct {
	historicalRow
	seqno  ledger.Seqno
	start  ledger.Seqno // of the secret that seals the previous one
	sealed []byte
}

type sharesRow struct {
	Shares  map[string]string `json:"encrypted_shares"`
	Stored  *uint64           `json:"previous_secret_stored_version"`
	Wrapped string            `json:"wrapped_latest_ledger_secret"`
}

type recoveryShareSet struct {
	shares    map[string][]byte
	wrapped   []byte
	threshold int
	start     ledger.Seqno // of the wrapped secret
}

func (s *secretState) cloneStarts() []ledger.Seqno { return slices.Clone(s.starts) }

func (s *secretState) latestStart() ledger.Seqno {
	if len(s.starts) == 0 {
		return 0
	}
	return s.starts[len(s.starts)-1]
}

// applySecretTables checks and applies the rows about ledger secrets.
func (c *checker) applySecretTables(ws ledger.WriteSet) {
	type config struct {
		Threshold int `json:"recovery_threshold"`
	}
	if row := decodeRow[config](c, ws, serviceConfigTable); row != nil {
		c.secrets.threshold = row.Threshold
	}
	if c.secrets.latestStart() == 0 && !c.partial {
		c.secrets.starts = append(c.secrets.starts, c.id.Seqno) // the service starts with one
	}
	if c.service.startsAt(c.id.Seqno) && c.id.Seqno > c.secrets.latestStart() {
		c.secrets.starts = append(c.secrets.starts, c.id.Seqno)
	}
	if row := decodeRow[historicalRow](c, ws, historicalSecretsTable); row != nil {
		c.applyHistoricalSecret(*row)
	}
	if row := decodeRow[sharesRow](c, ws, recoverySharesTable); row != nil {
		c.applyRecoveryShares(*row)
	}
	if b, ok := ws.Single(encryptedSecretsTable); ok {
		c.checkSecretRecipients(b)
	}
	c.secrets.protection.apply(c.id.Seqno, ws)
}

// applyHistoricalSecret checks a link of the chain of ledger secrets.
func (c *checker) applyHistoricalSecret(row historicalRow) {
	s := &c.secrets
	at := historicalLink{historicalRow: row, seqno: c.id.Seqno, start: c.id.Seqno + 1}
	if row.Next != nil {
		at.start = *row.Next
	}
	switch {
	case row.Next == nil && row.Previous == nil:
		c.reportInvalid(Form, "%s holds nothing", historicalSecretsTable)
		return
	case row.Previous == nil:
		if len(s.rows) > 0 {
			c.reportOdd(Contradiction, "the chain of ledger secrets begins anew")
		}
	default:
		c.checkSecretLink(&at)
	}
	if row.Next != nil && !slices.Contains(s.starts, at.start) && !c.partial {
		c.reportInvalid(Contradiction, "%s speaks of a ledger secret from %d, where none began",
			historicalSecretsTable, at.start)
	}
	if row.Next == nil && at.start > s.latestStart() {
		s.starts = append(s.starts, at.start)
	}
	s.rows = append(s.rows, at)
}

func (c *checker) checkSecretLink(at *historicalLink) {
	s, p := &c.secrets, at.Previous
	sealed, err := strictBase64.DecodeString(p.Data)
	if err != nil || len(sealed) != sealedSecretSize {
		c.reportInvalid(Form, "the older ledger secret in %s is not %d bytes in base64",
			historicalSecretsTable, sealedSecretSize)
		return
	}
	at.sealed = sealed
	if c.partial && !slices.Contains(s.starts, p.Version) {
		s.starts = append(s.starts, p.Version)
		slices.Sort(s.starts)
	}
	if !slices.Contains(s.starts, p.Version) || p.Version >= at.start {
		c.reportInvalid(Contradiction, "%s holds a ledger secret from %d, which is no older secret",
			historicalSecretsTable, p.Version)
	}
	if n := len(s.rows); n > 0 {
		before := &s.rows[n-1]
		switch {
		case p.Stored == nil || *p.Stored != before.seqno:
			c.reportOdd(Contradiction, "%s does not point to the row before it, at %d",
				historicalSecretsTable, before.seqno)
		case before.start == at.start:
			c.reportOdd(Contradiction,
				"the ledger secret from %d was sealed twice: two primaries opened the service",
				at.start)
		case before.start != p.Version:
			c.reportInvalid(Contradiction,
				"%s holds the ledger secret from %d, the one before it is from %d",
				historicalSecretsTable, p.Version, before.start)
		}
	}
}

// applyRecoveryShares records the newest shares, which a recovery would use.
func (c *checker) applyRecoveryShares(row sharesRow) {
	at := &recoveryShareSet{
		shares: map[string][]byte{}, threshold: c.secrets.threshold, start: c.secrets.latestStart(),
	}
	var err error
	if at.wrapped, err = strictBase64.DecodeString(row.Wrapped); err != nil ||
		len(at.wrapped) != sealedSecretSize {
		c.reportInvalid(Form, "the ledger secret in %s is not %d bytes in base64",
			recoverySharesTable, sealedSecretSize)
		return
	}
	for member, text := range row.Shares {
		if at.shares[member], err = strictBase64.DecodeString(text); err != nil {
			c.reportInvalid(Form, "the recovery share of member %.64q is not base64", member)
		}
	}
	if len(at.shares) < min(at.threshold, 1) {
		c.reportInvalid(Form, "%s holds no share", recoverySharesTable)
	}
	if row.Stored != nil && !c.secrets.hasRow(*row.Stored) && !c.partial {
		c.reportInvalid(Contradiction, "%s speaks of a ledger secret stored at %d, where none was",
			recoverySharesTable, *row.Stored)
	}
	c.secrets.shares = at
}

func (s *secretState) hasRow(seqno ledger.Seqno) bool {
	return slices.ContainsFunc(s.rows, func(r historicalLink) bool { return r.seqno == seqno })
}

// checkSecretRecipients checks which nodes get ledger secrets.
func (c *checker) checkSecretRecipients(b []byte) {
	var row map[string][]struct {
		Version *uint64 `json:"version"`
		Secret  string  `json:"encrypted_secret"`
	}
	if err := json.Unmarshal(b, &row); err != nil {
		c.reportInvalid(Form, "%s does not hold the JSON it should: %v", encryptedSecretsTable, err)
		return
	}
	for id, list := range row {
		if n := c.nodes[id]; len(list) > 0 && (n == nil || !n.everTrusted) && !c.partial {
			c.reportOdd(Contradiction,
				"ledger secrets are given to node %.64s, which was never trusted",
				id)
		}
	}
}
