package history

import (
	"testing"

	"concordat/governance/tables"
	"concordat/tests/fixture"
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

// Readers differ on a repeated name, and the default constitution stores long integers as they are.
func TestOtherBytesMayNotChangeWhatIsRead(t *testing.T) {
	for voted, written := range map[string]string{
		`{"openapi_hidden":null}`:              `{"openapi_hidden":true,"openapi_hidden":null}`,
		`{"mode":"readonly"}`:                  `{"mode":1,"mode":"readonly"}`,
		`{"account":370400440532013000000001}`: `{"account":370400440532013000000002}`,
	} {
		fixture.Equal(t, sameJSON(tables.EndpointsTable+"\x00key", []byte(voted), []byte(written)),
			false, written)
	}
}
