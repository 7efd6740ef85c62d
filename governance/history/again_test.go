package history

import (
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/fixture"
)

// The bytes of a module or of an application's row are its meaning, even if they look like JSON.
func TestOnlyRowsOfJSONMayHaveOtherBytes(t *testing.T) {
	row := []byte(`{"a":1,"b":2}`)
	for table, want := range map[string]bool{
		tables.ServiceInfoTable: true, tables.ModulesTable: false, "public:records": false,
	} {
		fixture.Equal(t, sameJSON(table+"\x00key", row, []byte(`{"b": 2, "a": 1}`)), want, table)
		fixture.Equal(t, sameJSON(table+"\x00key", row, []byte(`{"a":1,"b":3}`)), false, table)
	}
}
