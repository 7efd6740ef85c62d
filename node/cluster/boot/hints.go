// hints.go keeps the addresses of the seats for a boot whose ledger does not replay, or is older
// than a move. They are not trusted: a node verifies each service before it joins.

package boot

import (
	"net"
	"path/filepath"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/cluster/transfer/catchup"
	"concordat/node/host/outputs"
)

const maxHintsBytes = 16 << 10

func (f *Folders) hintsPath() string { return filepath.Join(f.Ledger, catchup.SeatHintsName) }

// readHints returns the addresses in the file. It leaves out what is damaged.
func (f *Folders) readHints() (addresses []string) {
	text, _ := textfile.ReadBounded(f.hintsPath(), maxHintsBytes)
	for address := range strings.FieldsSeq(string(text)) {
		if _, _, err := net.SplitHostPort(address); err == nil && len(addresses) < maxSalvaged {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// remember keeps the hints and the memo of a serving node current.
func (b *Boot) remember(self *Self) {
	tx := b.cfg.Node.BeginTx()
	if tx == nil {
		return
	}
	defer tx.Release()
	if rows, err := tables.InheritedSeats(tx); err == nil {
		seats := listSeats(rows)
		b.saveHints(seats, self.Address)
		b.saveMemo(tx, seats, self.Service)
	}
}

// saveHints writes the file when the addresses of the other seats have changed.
func (b *Boot) saveHints(seats []Seat, own string) {
	var text strings.Builder
	for _, seat := range seats {
		if seat.Address != own {
			text.WriteString(seat.Address + "\n")
		}
	}
	if text.String() == b.savedHints {
		return
	}
	err := outputs.Write(chunk.OS, b.cfg.Folders.hintsPath(), []byte(text.String()), 0)
	if err == nil { // the next poll retries, and the ledger's writer reports a broken disk
		b.savedHints = text.String()
	}
}
