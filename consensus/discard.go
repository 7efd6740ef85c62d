package consensus

import (
	"concordat/ledger"
	"concordat/ledger/chunk"
)

// Discard removes a ledger file as chunk.Writer.Discard does. Any goroutine may call it.
func (r *Replica) Discard(file chunk.Name, confirm func() error) error {
	return r.disk.Ledger.Discard(file, confirm)
}

// Lacks reports whether an old entry is in none of this node's files. Any goroutine may call it.
func (r *Replica) Lacks(s ledger.Seqno) bool { return r.disk.Ledger.Lacks(s) }

// CheckFiles is chunk.Writer.CheckFiles for the ledger. Any goroutine may call it.
func (r *Replica) CheckFiles() (restored []string, err error) { return r.disk.Ledger.CheckFiles() }
