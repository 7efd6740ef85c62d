package follow

import (
	"context"
	"fmt"

	"concordat/ledger"
)

// Source provides the entries of a ledger. It is not trusted. Several goroutines use it at once.
type Source interface {
	fmt.Stringer
	// Claim returns what the source says about its ledger.
	Claim(ctx context.Context) (Claim, error)
	// Entries returns committed entries from a seqno on, back to back, or none if it does not have
	// that one yet. They are about a megabyte, or one entry of at most maxEntry bytes.
	Entries(ctx context.Context, from ledger.Seqno, maxEntry int) ([]byte, error)
}

// Claim is what a source says about its ledger.
type Claim struct {
	Commit ledger.TxID // its newest committed signature
	// Service is the certificate of its service, and Began the first transaction of that service.
	// Both are zero if the source does not tell.
	Service []byte
	Began   ledger.TxID
	Open    bool // that service is open; false if the source does not tell
}
