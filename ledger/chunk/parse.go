package chunk

import "concordat/ledger"

// CountEntries returns the number of entries that lie back to back. The error is about the first
// bytes that are no entry.
func CountEntries(run []byte) (n uint64, err error) {
	for ; len(run) > 0; n++ {
		if _, run, err = ledger.Cut(run); err != nil {
			return n, err
		}
	}
	return n, nil
}

// Parse reads and parses one entry. It is not authenticated.
func (d *Dir) Parse(seqno ledger.Seqno) (*ledger.Entry, error) {
	raw, err := d.ReadEntry(seqno)
	if err != nil {
		return nil, err
	}
	return ledger.ParseEntry(raw)
}

// WalkParsed calls f for every entry as Walk does. The entries are not authenticated.
func (d *Dir) WalkParsed(from ledger.Seqno, f func(*ledger.Entry, Item) error) error {
	return d.Walk(from, func(it Item) error {
		e, err := ledger.ParseEntry(it.Raw)
		if err != nil {
			return &Error{File: it.File, Offset: it.Offset, Err: err}
		}
		return f(e, it)
	})
}
