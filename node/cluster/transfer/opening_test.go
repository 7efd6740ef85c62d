package transfer_test

import (
	"crypto/rand"
	"errors"
	"testing"

	"concordat/governance"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/snapshot"
	"concordat/node/storage/snapshots"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
)

// The newest rekey may have come after this node was trusted. The snapshot says at which seqno. But
// the new secret itself is taken only from an entry that was sealed with the secret before, because
// anyone can encrypt a secret for this node.
func TestASnapshotDoesNotBringItsOwnSecret(t *testing.T) {
	const rekey, at = 5, 9
	encryption := fixture.Must(keys.GenerateEncryptionKey(rand.Reader))(t)
	generate := func() *secret.Secret { return fixture.Must(secret.Generate(rand.Reader))(t) }
	old, newer, strange := generate(), generate(), generate()
	announce := func(s *secret.Secret) ledger.MapWrites {
		part := fixture.Must(keys.EncryptTo(rand.Reader,
			fixture.Must(encryption.PublicPEM())(t), s.Bytes()))(t)
		row := fixture.Encode(t, map[string][]tables.NodeSecret{"me": {{EncryptedSecret: part}}})
		return ledger.MapWrites{
			Name:   tables.EncryptedSecretsTable,
			Writes: []ledger.Write{{Key: tables.Z8, Value: row}},
		}
	}
	entry := func(at ledger.Seqno, with *secret.Secret, w ledger.MapWrites) []byte {
		raw, _, _, err := ledger.AppendEntry(nil, ledger.TxID{View: 2, Seqno: at}, 0,
			ledger.Digest{}, ledger.WriteSet{w}, with)
		return fixture.Must(raw, err)(t)
	}
	nothing := ledger.MapWrites{
		Name: "public:m", Writes: []ledger.Write{{Key: []byte("k"), Value: []byte("v")}},
	}
	for name, c := range map[string]struct {
		says   *secret.Secret // in the snapshot's table, nil for none
		where  ledger.Seqno
		sealed *secret.Secret
		entry  []byte // the entry that the other nodes have at that seqno
		good   bool
		told   bool // this node was trusted after the rekey
	}{
		"no rekey":            {nil, 0, old, nil, true, false},
		"no rekey, forged":    {nil, 0, strange, nil, false, false},
		"a rekey":             {newer, rekey, newer, entry(rekey, old, announce(newer)), true, false},
		"a secret of its own": {strange, rekey, strange, entry(rekey, old, announce(newer)), false, false},
		"a secret of its own, no rekey": {
			strange, rekey, strange, entry(rekey, old, nothing), false, false,
		},
		"a secret of its own, later": {
			strange, 1 << 40, strange, entry(rekey, old, announce(newer)), false, false,
		},
		"a peer that helps":                {strange, rekey, strange, entry(rekey, strange, announce(strange)), false, false},
		"a peer that has a copy of it":     {strange, rekey, strange, entry(rekey+1, old, announce(strange)), false, false},
		"a rekey that nobody has any more": {newer, rekey, newer, nil, false, false},
		"a rekey that this node was told":  {newer, rekey, newer, nil, true, true},
	} {
		known := &secret.Chain{}
		fixture.Check(t, known.Add(1, old, nil))
		if c.told {
			fixture.Check(t, known.Add(rekey+1, newer, nil))
		}
		s := &snapshot.State{Seqno: at, Views: []ledger.Seqno{1, 1}}
		if c.says != nil {
			w := announce(c.says).Writes[0]
			s.Maps = []snapshot.Map{{
				Name: tables.EncryptedSecretsTable, Version: c.where,
				Items: []snapshot.Item{{Key: w.Key, Value: w.Value, Version: c.where}},
			}}
		}
		p := fixture.Must(snapshot.Parse(fixture.Must(snapshotfile.Seal(s, nil, c.sealed))(t)))(t)
		o := snapshots.SecretResolver{
			Known: known, Table: tables.EncryptedSecretsTable,
			Announced: (&governance.Rekeys{
				Secrets: known, NodeID: "me", Key: encryption,
			}).Announced,
			Entry: func(_ ledger.Seqno, good func([]byte) error) error {
				if c.entry == nil {
					return errors.New("nobody has it")
				}
				return good(c.entry)
			},
		}
		key, err := o.Secret(&snapshots.Loaded{Name: snapshot.Name{Seqno: at}, Snapshot: p})
		if err == nil {
			err = p.VerifyTag(key)
		}
		fixture.Equal(t, err == nil, c.good, name, err)
	}
}
