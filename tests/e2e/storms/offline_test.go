//go:build integration

package storms

import (
	"encoding/json"
	"fmt"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// offlineLedger is one node's ledger, read offline.
type offlineLedger struct {
	entries []*ledger.Entry
	starts  []ledger.Seqno // of ledger secrets
	shares  tables.RecoveryShares
	links   []sealedSecret // sealed older secrets
	secrets map[ledger.Seqno]*secret.Secret
}

// sealedSecret is an older secret, sealed under the one that begins at start.
type sealedSecret struct {
	start ledger.Seqno
	tables.PreviousSecret
}

func readOfflineLedger(t testing.TB, dir string) *offlineLedger {
	t.Helper()
	b := &offlineLedger{
		entries: service.Ledger(t, dir), starts: []ledger.Seqno{1},
		secrets: map[ledger.Seqno]*secret.Secret{},
	}
	for i, e := range b.entries {
		if e.Seqno != ledger.Seqno(i+1) {
			t.Fatalf("%s: entry %d follows %d", dir, e.Seqno, i)
		}
		fixture.Check(t, b.recordSecretRows(e))
	}
	return b
}

// recordSecretRows records an entry's rows about secrets.
func (b *offlineLedger) recordSecretRows(e *ledger.Entry) error {
	for _, m := range e.Public.Writes {
		for _, w := range m.Writes {
			switch m.Name {
			case tables.EncryptedSecretsTable:
				b.starts = append(b.starts, e.Seqno+1)
			case tables.RecoverySharesTable:
				b.shares = tables.RecoveryShares{}
				if err := jsondoc.Unmarshal(w.Value, &b.shares); err != nil {
					return err
				}
			case tables.HistoricalSecretTable:
				var row tables.HistoricalSecret
				if err := jsondoc.Unmarshal(w.Value, &row); err != nil {
					return err
				}
				if row.PreviousLedgerSecret != nil {
					b.links = append(b.links, sealedSecret{e.Seqno + 1, *row.PreviousLedgerSecret})
				}
			}
		}
	}
	return nil
}

// recoverSecrets does what members do after a disaster: the shares give the newest secret, and that
// leads back to the first one.
func (b *offlineLedger) recoverSecrets(members []*keys.EncryptionKey, ids []string) error {
	var plain [][]byte
	for i, id := range ids {
		p, err := members[i].Decrypt(b.shares.EncryptedShares[id])
		if err != nil {
			return fmt.Errorf("share of member %s: %w", id, err)
		}
		plain = append(plain, p)
	}
	key, err := share.Combine(plain, len(plain))
	if err != nil {
		return err
	}
	newest := b.starts[len(b.starts)-1]
	if b.secrets[newest], err = share.Unwrap(key, b.shares.WrappedLatestLedgerSecret); err != nil {
		return err
	}
	for i := len(b.links) - 1; i >= 0; i-- {
		l := b.links[i]
		by := b.secrets[l.start]
		if by == nil {
			return fmt.Errorf("the secret from %d, which seals the one from %d, is not in the chain", l.start, l.Version)
		}
		old, err := secret.OpenBlob(by.Bytes(), l.EncryptedData)
		if err != nil {
			return fmt.Errorf("the secret from %d: %w", l.Version, err)
		}
		if b.secrets[l.Version], err = secret.FromBytes(old); err != nil {
			return err
		}
	}
	return nil
}

func (b *offlineLedger) decryptEntry(e *ledger.Entry) (ledger.WriteSet, error) {
	var start ledger.Seqno
	for _, s := range b.starts {
		if s <= e.Seqno {
			start = s
		}
	}
	s := b.secrets[start]
	if s == nil {
		return nil, fmt.Errorf("entry %s: the secret from %d is not in the chain", e.ID(), start)
	}
	return s.Open(e)
}

// checkOffline checks the files that a node left on its disk, with the auditor's command and by
// recovering every private value with the members' shares. The ledger of a dead node ends earlier.
func (s *storm) checkOffline(n *sandbox.Node, fence ledger.TxID) {
	s.Helper()
	s.audit(n)
	b := readOfflineLedger(s, testcluster.LedgerDir(n))
	var members []*keys.EncryptionKey
	var ids []string
	for i, m := range s.members {
		key := fixture.Must(keys.ParseEncryptionKeyPEM(s.Read(fmt.Sprintf("member%d_enc_privk.pem",
			i))))(s)
		members, ids = append(members, key), append(ids, m.ID)
	}
	fixture.Check(s, b.recoverSecrets(members, ids), "node", n.Index,
		"the shares do not lead to all secrets")
	if len(b.secrets) != len(b.starts) || len(b.links) != len(b.starts)-1 {
		s.Errorf("node %d: %d rekeys, %d secrets and %d links", n.Index, len(b.starts)-1,
			len(b.secrets), len(b.links))
	}
	complete := n != s.dead
	if complete && len(b.entries) < int(fence.Seqno) {
		s.Errorf("node %d: its ledger ends at %s, before %s", n.Index,
			b.entries[len(b.entries)-1].ID(), fence)
	}
	if complete && len(b.starts)-1 < s.committedRekeys {
		s.Errorf("node %d: %d rekeys on the ledger, %d were committed", n.Index,
			len(b.starts)-1, s.committedRekeys)
	}
	values := s.decryptValues(n, b)
	s.compareWithResponses(n, values, complete)
	s.Logf("node %d: %d entries, %d rekeys, %d secrets, %d private values", n.Index, len(b.entries),
		len(b.starts)-1, len(b.secrets), len(values))
}

// decryptValues decrypts the whole ledger, and returns the private writes of each transaction.
func (s *storm) decryptValues(n *sandbox.Node, b *offlineLedger) map[ledger.TxID]string {
	found := map[ledger.TxID]string{}
	for _, e := range b.entries {
		ws := fixture.Must(b.decryptEntry(e))(s, "node", n.Index)
		for _, m := range ws {
			for _, w := range m.Writes {
				if m.Name == "records" {
					found[e.ID()] = string(w.Key) + "=" + string(w.Value)
				}
			}
		}
	}
	return found
}

// compareWithResponses compares the ledger with the responses that clients got.
func (s *storm) compareWithResponses(n *sandbox.Node, values map[ledger.TxID]string,
	complete bool) {
	for _, w := range s.writes {
		got, ok := values[w.id]
		switch {
		case !complete: // a dead node cannot tell the outcome
		case w.committed && got != w.key+"="+w.value:
			s.Errorf("node %d: %s wrote %q, want %s=%s", n.Index, w.id, got, w.key, w.value)
		case !w.committed && ok:
			s.Errorf("node %d: %s is on the ledger and was reported Invalid", n.Index, w.id)
		}
	}
}

// audit runs the auditor's command with all recovery keys.
func (s *storm) audit(n *sandbox.Node) {
	s.Helper()
	args := []string{
		"ledger", "verify", testcluster.LedgerDir(n),
		"--service-cert", s.File("service_cert.pem"), "--output", "json",
	}
	for i := range s.members {
		args = append(args, "--recovery-key", s.File(fmt.Sprintf("member%d_enc_privk.pem", i)))
	}
	out, err := service.Command(s, args...).Output()
	if err != nil {
		s.Errorf("node %d: ledger verify: %v\n%s", n.Index, err, out)
		return
	}
	var r struct {
		Valid   bool
		Entries uint64 `json:"entries"`
		Opened  uint64 `json:"entries_opened"`
	}
	if err := json.Unmarshal(out, &r); err != nil || !r.Valid ||
		r.Opened != r.Entries || r.Entries == 0 {
		s.Errorf("node %d: the auditor opened %d of %d entries, valid: %v, %v", n.Index, r.Opened,
			r.Entries, r.Valid, err)
	}
}
