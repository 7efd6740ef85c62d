package tables

import "concordat/ledger/base/jsondoc"

// BuiltinAppTable is Concordat's own. Its row names the built-in application that members switched
// on.
const BuiltinAppTable = "public:ccf.gov.builtin_app"

// BuiltinApp is the row of BuiltinAppTable.
type BuiltinApp struct {
	Name string `json:"name"`
	// Settings is a JSON object, which only the application understands.
	Settings jsondoc.Opaque `json:"settings"`
}

// Builtin is the handle of BuiltinAppTable.
var Builtin = Cell[BuiltinApp]{BuiltinAppTable}
