package tables

// PostQuantumTable is Concordat's own. With its row, shares and ledger secrets are sealed for
// hybrid keys only. The row is written once, so its version says where that began.
const PostQuantumTable = "public:ccf.gov.concordat.post_quantum"

// PostQuantumRule is the row of PostQuantumTable. It has no settings.
type PostQuantumRule struct{}

// PostQuantum is the handle of PostQuantumTable.
var PostQuantum = Cell[PostQuantumRule]{PostQuantumTable}
