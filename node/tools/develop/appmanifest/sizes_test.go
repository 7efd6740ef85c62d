package appmanifest

import (
	"testing"

	"concordat/ledger/padding"
	"concordat/tests/fixture"
)

func TestMeasuredSizesOnlyRaiseTheDefault(t *testing.T) {
	small := padding.Sizes{Entry: 256, Response: 256}
	large := padding.Sizes{Entry: 8192, Response: 256}
	for _, c := range []struct {
		setting  string
		measured padding.Sizes
		want     string
	}{
		{"true", padding.Sizes{}, "true"},
		{"true", small, "true"},
		{"true", large, `{"entry_bytes":8192,"response_bytes":2048}`},
		{"false", large, "false"},
		{`{"entry_bytes":512}`, large, `{"entry_bytes":512}`},
	} {
		m := Manifest{App: []byte(`{"confidential":` + c.setting + `,"endpoints":{}}`)}
		fixture.Equal(t, string(m.SizedApp(c.measured)), `{"confidential":`+c.want+`,"endpoints":{}}`)
	}
}
