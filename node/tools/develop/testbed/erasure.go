package testbed

import (
	"crypto/rand"
	"time"

	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

// gracePeriod is the default of set_erasure. An erasure is complete after it.
const gracePeriod = 7 * 24 * time.Hour

// memoryKeyring stands in for the vote set_erasure and a node's keyring. Its methods implement
// erasure.Node. It punctures nothing, since the rows of subjects decide what opens.
type memoryKeyring struct{ keys erasure.Keys }

func newMemoryKeyring() *memoryKeyring {
	var root, nameKey keyring.Secret
	rand.Read(root[:])
	rand.Read(nameKey[:])
	return &memoryKeyring{erasure.Keys{Ring: keyring.NewRing(root), NameKey: nameKey}}
}

func (k *memoryKeyring) Keys(*kv.Tx) (*erasure.Keys, ledger.View, error) {
	return &k.keys, view, nil
}

func (*memoryKeyring) CommittedID(seqno ledger.Seqno) (ledger.TxID, bool) {
	return ledger.TxID{View: view, Seqno: seqno}, true
}

// completeErasures records that all organisations have dropped the keyrings that have expired.
func (s *Service) completeErasures() error {
	return s.Update(func(tx *kv.Tx) error {
		for g := erasure.CompletedGeneration(tx) + 1; g <= keyring.ReadGeneration(tx); g++ {
			expiry := erasure.ReadPuncture(tx, g).Millis + uint64(gracePeriod.Milliseconds())
			if expiry > uint64(s.clock.Load()) {
				break
			}
			erasure.RecordCompletion(tx, g, expiry)
		}
		return nil
	})
}
