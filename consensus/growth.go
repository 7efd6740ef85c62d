package consensus

import "concordat/ledger"

// BytesAfter returns the size of the ledger files that begin after a seqno.
func (r *Replica) BytesAfter(s ledger.Seqno) int64 { return r.disk.Ledger.BytesAfter(s) }
