package governance_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"sort"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"concordat/governance"
	"concordat/governance/history"
	"concordat/governance/history/replay"
	"concordat/governance/recoverytx"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/secret"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// lostService is the service before the last disaster, for comparison.
type lostService struct {
	cert  string
	chain *secret.Chain
	past  []secret.Link // restored by the members
	// dropped counts the entries without a signature. diskFails makes the node's disk fail.
	dropped   int
	diskFails bool
}

// recoverCmd keeps only what a copy of the service's ledger has, and continues from there.
func (s *transcript) recoverCmd(d *datadriven.TestData) string {
	var name string
	d.ScanArgs(s.t, "node", &name)
	last, root := s.truncateUnsigned()
	s.lost = lostService{cert: s.cert, chain: s.chain, dropped: s.lost.dropped}
	key, cert := s.newIdentity()
	fresh := fixture.Must(secret.Generate(rand.Reader))(s.t)
	s.cert, s.chain, s.view = cert, &secret.Chain{}, last.View+2
	fixture.Check(s.t, s.chain.Add(last.Seqno+1, fresh, nil))
	rekeys := &governance.Rekeys{Secrets: s.chain}
	s.store.OnApply(tables.EncryptedSecretsTable, rekeys.Applied)
	s.engine.Node = &governance.Node{
		ServiceKey: key, Secrets: s.chain, Rekeys: rekeys, Rand: rand.Reader,
		Now: s.engine.Node.Now, Recover: s.unseal,
	}
	id := strings.Repeat(hex.EncodeToString([]byte{byte(0xb0 + last.View)}), 32)
	s.names[id] = name
	box := encryptionKey(s.t)
	c := recoverytx.Create{
		ServiceCert: cert, NodeID: id, Node: tables.NodeInfo{
			EncryptionPubKey: box, QuoteInfo: tables.QuoteInfo{Format: tables.QuoteVirtual},
		},
		Trust: governance.Trust{
			VirtualMeasurement: tables.VirtualMeasurement, VirtualHostData: strings.Repeat("2", 64),
		}, Last: last, Root: root,
	}
	if err := s.commit(c.Write); err != nil {
		return s.outcomeOf(err)
	}
	fixture.Equal(s.t, s.ledger[len(s.ledger)-1].id, c.ID(), "the service begins at")
	return fmt.Sprintf("%d entries are lost; the service goes on at %v", s.lost.dropped, c.ID())
}

// truncateUnsigned removes the entries that no signature covers.
func (s *transcript) truncateUnsigned() (last ledger.TxID, root ledger.Digest) {
	n := 0
	for i, e := range s.ledger {
		for _, m := range e.writes {
			if m.Name == tables.SignaturesTable {
				n = i + 1
			}
		}
	}
	s.lost.dropped = len(s.ledger) - n
	s.ledger = s.ledger[:n:n]
	_ = s.store.Close()
	s.store, s.tree = kv.NewMemory(), merkle.New()
	for _, e := range s.ledger {
		root = s.tree.Root()
		s.store.Apply(e.id, e.writes)
		s.tree.Append(parseEntry(s.t, e).Leaf())
	}
	return s.ledger[n-1].id, root
}

func parseEntry(t testing.TB, e entry) *ledger.Entry {
	t.Helper()
	return fixture.Must(ledger.ParseEntry(e.raw))(t)
}

func (s *transcript) newIdentity() (*keys.PrivateKey, string) {
	key := pki.Key(s.t)
	cert := fixture.Must(keys.ServiceCert(rand.Reader, key, "CN=Test Service", validity))(s.t)
	return key, string(cert)
}

func encryptionKey(t testing.TB) string {
	t.Helper()
	return string(fixture.Must(boxOf(t, "a node").PublicPEM())(t))
}

// unseal does the node's part when there are enough shares.
func (s *transcript) unseal(tx *kv.Tx, shares [][]byte, threshold int) error {
	links, err := recoverytx.Unseal(tx, shares, threshold,
		func(stored ledger.Seqno) ([]byte, error) {
			if s.lost.diskFails {
				return nil, errors.New("the disk does not answer")
			}
			row, _ := s.ledger[stored-1].writes.Single(tables.HistoricalSecretTable)
			return row, nil
		})
	if err != nil {
		return err
	}
	s.lost.past = links
	return recoverytx.DistributeSecrets(tx, links, rand.Reader)
}

// shareCmd opens a member's share from the ledger, and submits it.
func (s *transcript) shareCmd(d *datadriven.TestData) string {
	var by, of, path string
	d.ScanArgs(s.t, "by", &by)
	of, path = by, by
	d.MaybeScanArgs(s.t, "of", &of)
	d.MaybeScanArgs(s.t, "path", &path)
	tx := s.store.Begin()
	sealed, err := governance.EncryptedShare(tx, s.person(of).id)
	tx.Release()
	if err != nil {
		return s.outcomeOf(err)
	}
	plain := fixture.Must(s.person(of).box.Decrypt(sealed))(s.t)
	if d.HasArg("wrong") {
		plain[20] ^= 1
	}
	if d.HasArg("short") {
		plain = plain[:20]
	}
	s.lost.diskFails = d.HasArg("disk-fails")
	entries := len(s.ledger)
	answer, err := s.submitShare(by, s.person(path).id, plain)
	if err != nil {
		return fmt.Sprintf("%s\n%d entries written, %d shares submitted", s.outcomeOf(err),
			len(s.ledger)-entries, s.submitted())
	}
	for _, m := range s.ledger[len(s.ledger)-1].writes {
		for _, w := range m.Writes {
			if bytes.Contains(w.Value, plain) {
				s.t.Error("a share is on the ledger in the clear")
			}
		}
	}
	return answer.Message
}

// finishCmd does the work of the primary when its nodes have read the private ledger.
func (s *transcript) finishCmd(*datadriven.TestData) string {
	if len(s.lost.past) == 0 {
		return s.outcomeOf(s.commit(func(tx *kv.Tx) error {
			return recoverytx.Finish(tx, s.engine.Node, secret.Link{})
		}))
	}
	for _, l := range s.lost.past {
		if old, ok := s.lost.chain.At(l.Start); ok && !old.Equal(l.Secret) {
			s.t.Errorf("the secret from %d is not the one of before", l.Start)
		}
	}
	err := s.commit(func(tx *kv.Tx) error {
		return recoverytx.Finish(tx, s.engine.Node, s.lost.past[len(s.lost.past)-1])
	})
	if err != nil {
		return s.outcomeOf(err)
	}
	for _, l := range s.lost.past {
		fixture.NoError(s.t, s.chain.Add(l.Start, l.Secret, l.PreviousStored))
	}
	return "ok"
}

func (s *transcript) secretsCmd(*datadriven.TestData) string {
	return fmt.Sprintf("from %v", s.chain.Starts())
}

// auditHistory reads the transcript's ledger as an auditor does who runs every script again.
func (s *transcript) auditHistory(t *testing.T) {
	replayer := replay.New()
	defer replayer.Close()
	r := history.New(replayer)
	for _, e := range s.ledger {
		ev := fixture.Must(r.Entry(context.Background(), parseEntry(t, e)))(t)
		if ev != nil && len(ev.Discrepancies) > 0 {
			t.Errorf("%v: %s", ev.ID, s.replaceIDsWithNames(strings.Join(ev.Discrepancies, "; ")))
		}
	}
}

// identitiesCmd shows the chain of identities, newest first, as a verifier walks it.
func (s *transcript) identitiesCmd(*datadriven.TestData) string {
	var lines []string
	s.withNewestState(func(tx *kv.Tx) {
		row, ok, err := tables.Endorsement.Get(tx)
		for ok && err == nil {
			lines = append(lines, fmt.Sprintf("%s to %s", row.EpochBegin, row.EpochEnd))
			if row.PreviousVersion == nil {
				break
			}
			b, _ := s.ledger[*row.PreviousVersion-1].writes.Single(tables.IdentityEndorsementTable)
			row = tables.IdentityEndorsement{}
			err = jsondoc.Unmarshal(b, &row)
		}
		fixture.Check(s.t, err)
	})
	return strings.Join(lines, "\n")
}

// statusCmd shows the status of the service on the ledger.
func (s *transcript) statusCmd(*datadriven.TestData) (line string) {
	s.withNewestState(func(tx *kv.Tx) {
		row := rowOf(s.t, tx, tables.Service.Get)
		line = fmt.Sprintf("%s, made at %s, recovered %d times", row.Status,
			row.CurrentServiceCreateTxID, *row.RecoveryCount)
		if row.PreviousServiceIdentityVersion != nil {
			line += fmt.Sprintf(", the one before at %d", *row.PreviousServiceIdentityVersion)
		}
		var handed []string
		secrets := rowOf(s.t, tx, tables.EncryptedSecrets.Get)
		for id, part := range secrets {
			handed = append(handed, fmt.Sprintf("%s (%d)", s.replaceIDsWithNames(id), len(part)))
		}
		sort.Strings(handed)
		if len(handed) > 0 {
			line += "\nsecrets handed to " + strings.Join(handed, ", ")
		}
	})
	return line
}
