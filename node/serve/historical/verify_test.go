package historical

import (
	"errors"
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// The file has three entries and their signature, which has no flag, as before a recovery.
func TestOnlyTheNewestFileMustEndWithAFlag(t *testing.T) {
	b := newLedger(t, 6)
	for committed, isDamaged := range map[ledger.Seqno]bool{0: false, 4: true, 8: false} {
		c, _ := newTestCache(t, b, 1<<20)
		c.cfg.Committed = func() ledger.TxID { return ledger.TxID{View: view, Seqno: committed} }
		err := c.VerifyFile(1, func(yield func([]byte) error) (err error) {
			for _, raw := range b.entries[:4] {
				err = errors.Join(err, yield(raw))
			}
			return err
		})
		fixture.Equal(t, errors.Is(err, ErrDamaged), isDamaged, committed, err)
	}
}
