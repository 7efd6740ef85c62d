package monitor

import (
	"slices"

	"concordat/js-apps/erasure"
	"concordat/ledger/keyring"
)

// keyringSeries makes a series that exists once the ledger needs a keyring.
func keyringSeries(f func(*scrapeState, keyring.Record) float64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.ledger == nil {
			return nil
		}
		record, _ := keyring.ReadRecord(r.tx)
		if !record.Ready {
			return nil
		}
		return []sample{newSample(f(r, record))}
	}
}

func isKeyringLoaded(r *scrapeState, _ keyring.Record) float64 {
	return boolToFloat(r.Keyring().Loaded)
}

func isKeyringStored(r *scrapeState, record keyring.Record) float64 {
	n := r.Keyring()
	return boolToFloat(!n.DiskError && slices.ContainsFunc(n.Files, record.Fits))
}

func countSubjects(r *scrapeState, _ keyring.Record) float64 { return float64(r.Subjects()) }

func subjectsLimit(*scrapeState, keyring.Record) float64 { return erasure.MaxSubjects }
