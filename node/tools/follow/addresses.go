// addresses.go caches the addresses of the nodes in the copy. The follower needs them many times a
// second, and each restart of a node leaves a large row in their table for a day.

package follow

import (
	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/tools/operate/ownnode"
)

// addressTables are all tables that nodeAddresses depend on.
var addressTables = [...]string{tables.NodesInfo, tables.VacantSeatsTable, tables.MembersInfo}

// addressVersion names one content of addressTables.
type addressVersion struct {
	// history is another one after a loss, when seqnos are given out again.
	history  *history.Reader
	modified [len(addressTables)]ledger.Seqno
}

// nodeAddresses are shared between goroutines, and never changed.
type nodeAddresses struct {
	version        addressVersion
	seats, trusted []string
	retired        map[string]string // by the node's id
	own            []ownnode.Interface
}

// readAddresses parses the tables only if they have changed.
func (f *Follower) readAddresses() *nodeAddresses {
	reader := f.view.Load().history
	tx := reader.Begin()
	defer tx.Release()
	version, isKnown := readAddressVersion(reader, tx)
	if cached := f.addresses.Load(); isKnown && cached != nil && cached.version == version {
		return cached
	}
	a := &nodeAddresses{
		version: version, seats: seatURLs(tx), trusted: trustedNodeURLs(tx),
		retired: retiredNodes(tx), own: f.readOwnSeats(tx),
	}
	if isKnown {
		f.addresses.Store(a)
	}
	return a
}

// readAddressVersion reports false if a table has changed since the transaction began.
func readAddressVersion(reader *history.Reader, tx *kv.Tx) (v addressVersion, isKnown bool) {
	v.history = reader
	for i, table := range addressTables {
		if v.modified[i], isKnown = tx.Map(table).Modified(); !isKnown {
			return v, false
		}
	}
	return v, true
}
