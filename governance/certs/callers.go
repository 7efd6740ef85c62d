package certs

import (
	"time"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
)

// HaveAllCallersExpired reports whether members have voted for callers, all of them by certificates
// that have expired.
func HaveAllCallersExpired(tx *kv.Tx, now time.Time) bool {
	hasExpired, hasValid := false, tx.Map(tables.JWTKeysTable).Size() > 0
	note := func(notAfter time.Time) {
		isOver := now.After(notAfter)
		hasExpired, hasValid = hasExpired || isOver, hasValid || !isOver
	}
	tables.OrgAuthorities.EachReadable(tx, func(_, text string) {
		roots, _ := keys.ParseBegunCertsPEM([]byte(text)) // none after an error
		for _, root := range roots {
			note(root.NotAfter)
		}
	})
	tx.Map(tables.UsersCerts).ForEach(func(_, row []byte) bool {
		if c, ok := ParseUser(row); ok {
			note(c.Window.NotAfter)
		}
		return !hasValid
	})
	return hasExpired && !hasValid
}
