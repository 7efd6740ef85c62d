package tables

import (
	"errors"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

const (
	// DisclosuresTable is Concordat's own. It has the grants that members voted for, by name.
	DisclosuresTable = "public:ccf.gov.concordat.disclosures"
	// DisclosureReadsTable is Concordat's own. Each page that a reader gets writes the row with the
	// name of its grant.
	DisclosureReadsTable = internal + "concordat.disclosure_reads"
)

// The handles of these tables.
var (
	Disclosures     = Rows[Disclosure]{DisclosuresTable}
	DisclosureReads = Rows[DisclosureRead]{DisclosureReadsTable}
)

// Disclosure is a grant: its reader may fetch what was written to some tables in one period.
type Disclosure struct {
	// Reader is a certificate in PEM.
	Reader string   `json:"reader"`
	Tables []string `json:"tables"`
	// The period includes From and excludes To.
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
	Expires time.Time `json:"expires"`
}

// DisclosureRead is a row of DisclosureReadsTable. It is public, so it does not say which rows a
// page had, or how many.
type DisclosureRead struct {
	// Reader is the id of a certificate.
	Reader string `json:"reader"`
	Table  string `json:"table"`
}

// ReaderID returns the id of the reader's certificate, or "" if that cannot be parsed.
func (d *Disclosure) ReaderID() string {
	cert, err := keys.ParseCertPEM([]byte(d.Reader))
	if err != nil {
		return ""
	}
	return keys.CertID(cert.Raw)
}

// IsPrivateFrameworkTable reports whether a table may hold the service's keys or the stored
// responses of any endpoint. No grant opens such a table.
func IsPrivateFrameworkTable(name string) bool { return strings.HasPrefix(name, "ccf.") }

// Validate returns an error for a grant that nodes do not serve, whichever constitution wrote it.
func (d *Disclosure) Validate() error {
	switch {
	case d.ReaderID() == "":
		return &ValueError{"reader", "is not a certificate"}
	case slices.ContainsFunc(d.Tables, IsPrivateFrameworkTable):
		return &ValueError{"tables", "names a private table of the framework"}
	case !d.From.Before(d.To):
		return &ValueError{"to", "is not after from"}
	}
	return nil
}

// CheckExpiry returns an error if the grant has expired at that time.
func (d *Disclosure) CheckExpiry(now time.Time) error {
	if now.Before(d.Expires) {
		return nil
	}
	return errors.New("the grant expired at " + d.Expires.UTC().Format(time.RFC3339) +
		": members must vote for a later expiry")
}

func validateDisclosure(row []byte) error {
	var d Disclosure
	if err := jsondoc.Unmarshal(row, &d); err != nil {
		return err
	}
	return d.Validate()
}
