package monitor

import (
	"slices"

	"concordat/ledger/keyring"
)

// keyringSeries makes a series that exists once the ledger needs a keyring.
func keyringSeries(f func(keyring.NodeStatus, keyring.Record) bool) sampleReader {
	return func(r *scrapeState) []sample {
		if r.ledger == nil {
			return nil
		}
		record, _ := keyring.ReadRecord(r.tx)
		if !record.Ready {
			return nil
		}
		return []sample{newSample(boolToFloat(f(r.Keyring(), record)))}
	}
}

func isKeyringLoaded(n keyring.NodeStatus, _ keyring.Record) bool { return n.Loaded }

func isKeyringStored(n keyring.NodeStatus, record keyring.Record) bool {
	return !n.DiskError && slices.ContainsFunc(n.Files, record.Fits)
}
