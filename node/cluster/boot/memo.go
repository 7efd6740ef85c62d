// memo.go keeps what a node needs to rejoin its service when the disk of its ledger is lost.

package boot

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/host/outputs"
)

// memoName is that of the file, beside command.service_certificate_file.
const memoName = "rejoin.json"

// memo is the content of the file. It is trusted as far as that certificate is: the operator
// controls both.
type memo struct {
	// Addresses are where the seats answer.
	Addresses []string `json:"addresses"`
	// Authority is PEM, and "" if the service has none. It certifies recovered services.
	Authority string `json:"authority,omitempty"`
	// Named has the key ids of the operator's certificates. If the operator names others, such as
	// those of another service or a newer authority, the authority here no longer counts.
	Named []string `json:"named"`
}

func listKeyIDs(certs []*x509.Certificate) (ids []string) {
	for _, c := range certs {
		ids = append(ids, keys.CertKeyID(c))
	}
	return ids
}

// readMemo takes a damaged file, or a link, for none.
func (f *Folders) readMemo() (m memo) {
	path := filepath.Join(f.Own, memoName)
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return memo{}
	}
	text, _ := textfile.ReadBounded(path, maxHintsBytes)
	if json.Unmarshal(text, &m) != nil {
		return memo{}
	}
	m.Addresses = slices.DeleteFunc(m.Addresses[:min(len(m.Addresses), maxSalvaged)],
		func(address string) bool {
			_, _, err := net.SplitHostPort(address)
			return err != nil
		})
	return m
}

// authoritiesFor returns none unless the memo has an authority for the operator's certificates.
func (m *memo) authoritiesFor(named []*x509.Certificate) []*x509.Certificate {
	isOther := func(id string) bool { return !slices.Contains(m.Named, id) }
	if len(named) == 0 || slices.ContainsFunc(listKeyIDs(named), isOther) {
		return nil
	}
	certs, _ := keys.ParseCertsPEM([]byte(m.Authority)) // none after an error
	return certs
}

// memoCheckInterval is the time between two looks at the file.
const memoCheckInterval = 5 * time.Second

// memoKeeper is what a serving node wants in the file.
type memoKeeper struct {
	memo
	service   string // for which Named was read
	checkedAt time.Time
	hasWarned bool
}

// saveMemo writes the file if it is out of date or lost.
func (b *Boot) saveMemo(tx *kv.Tx, seats []Seat, service string) {
	k := &b.keeper
	authority, _, _ := tables.Authority.Get(tx) // a row that cannot be read is none
	var addresses []string
	for _, seat := range seats[:min(len(seats), maxSalvaged)] {
		addresses = append(addresses, seat.Address)
	}
	if k.service != service || k.Authority != authority.Cert {
		k.Named = listKeyIDs(b.cfg.Node.NamedCertificates())
	} else if slices.Equal(k.Addresses, addresses) && time.Since(k.checkedAt) < memoCheckInterval {
		return
	}
	k.Addresses, k.Authority = addresses, authority.Cert
	k.service, k.checkedAt = service, time.Now()
	text, _ := json.Marshal(k.memo) // texts cannot fail
	if stored, _ := json.Marshal(b.cfg.Folders.readMemo()); bytes.Equal(stored, text) {
		return
	}
	path := filepath.Join(b.cfg.Folders.Own, memoName)
	err := outputs.Write(chunk.OS, path, text, outputs.ReadableMode)
	if err != nil && !k.hasWarned {
		k.hasWarned = true
		b.cfg.Log.Warn("boot: with an empty ledger disk, this node would not find its service: let it write beside command.service_certificate_file", "err", err)
	}
}
