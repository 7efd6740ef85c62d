package tables

const (
	// ClosedServiceTable is Concordat's own. With its row, nodes give files, metrics and governance
	// only to the keys that package readers admits.
	ClosedServiceTable = "public:ccf.gov.concordat.closed_service"
	// ReadersTable is Concordat's own. It has the readers that members voted for, by name.
	ReadersTable = "public:ccf.gov.concordat.readers"
)

// ClosedServiceRule is the row of ClosedServiceTable. It has no settings.
type ClosedServiceRule struct{}

// ClosedService is the handle of ClosedServiceTable.
var ClosedService = Cell[ClosedServiceRule]{ClosedServiceTable}

// Reader is a row of ReadersTable.
type Reader struct {
	Cert string `json:"cert"` // PEM
}

// Readers is the handle of ReadersTable.
var Readers = Rows[Reader]{ReadersTable}
