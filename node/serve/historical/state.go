package historical

import "concordat/ledger/kv"

// Begin returns a read-only view of the transaction's writes and nothing else, as in CCF. The
// caller may release it.
func (t *Transaction) Begin() (*kv.Tx, error) { return kv.BeginAlone(t.ID, t.Writes), nil }
