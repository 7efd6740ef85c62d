package preview

import (
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestNoTwoKeysLookAlike(t *testing.T) {
	for key, want := range map[string]string{
		ledger.SingleKey: "", "": "0x", "0x": "0x3078", "\xff": "0xff", "0xff": "0x30786666",
		"0xygen": "0xygen",
	} {
		fixture.Equal(t, keyText([]byte(key)), want)
	}
}
