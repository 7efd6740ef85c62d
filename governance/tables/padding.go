package tables

import (
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
)

// AppTables are those whose rows can make the voted application confidential.
var AppTables = []string{EndpointsTable, BuiltinAppTable}

// PaddingOf returns the setting in a row of one of AppTables. A malformed one counts as true.
func PaddingOf(table string, row []byte) padding.Sizes {
	if table == BuiltinAppTable {
		var app BuiltinApp
		_ = jsondoc.Unmarshal(row, &app) // no node runs a row that cannot be read
		row = app.Settings
	}
	sizes, _ := padding.Read(row)
	return sizes
}

// ReadPadding returns the sizes of the voted application.
func ReadPadding(tx *kv.Tx) (sizes padding.Sizes) {
	for _, table := range AppTables {
		tx.Map(table).ForEach(func(_, row []byte) bool {
			sizes = sizes.Max(PaddingOf(table, row))
			return true
		})
	}
	return sizes
}
