package explorer

import (
	"sort"
	"time"

	"concordat/ledger"
	"concordat/ledger/audit"
)

// signatureTime is the time in a signature.
type signatureTime struct {
	seqno ledger.Seqno
	unix  int64 // 0 if it has none
}

// signedAt returns the time in the first signature at or after an entry; "" if that has none, or if
// one of the two is not proven. Transactions have no time of their own.
func (x *Explorer) signedAt(seqno ledger.Seqno) string {
	i := sort.Search(len(x.times), func(i int) bool { return x.times[i].seqno >= seqno })
	if i == len(x.times) || x.times[i].unix == 0 || x.report.Of(seqno) != audit.Proven ||
		x.report.Of(x.times[i].seqno) != audit.Proven {
		return ""
	}
	return time.Unix(x.times[i].unix, 0).UTC().Format(time.RFC3339)
}
