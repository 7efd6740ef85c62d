package padding

import (
	"testing"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestClasses(t *testing.T) {
	for size, want := range map[int]int{
		1: 4096, 4096: 4096, 4097: 8192, 65536: 65536, 65537: 67584, 1<<20 + 1: 1<<20 + 32768,
		MaxClass - 1: MaxClass, MaxClass + 1: MaxClass + 1,
	} {
		fixture.Equal(t, Default.Class(size), want, size)
	}
}

func TestThePrivatePartFillsItsClass(t *testing.T) {
	for size, want := range map[int]int{0: 4096, 3961: 4096, 3962: 8192, 4 << 20: 4<<20 + 128<<10} {
		row := []ledger.Write{{Value: make([]byte, size)}}
		ws := ledger.WriteSet{{Name: "public:p", Writes: row}, {Name: "t", Writes: row}}
		padded := append(ledger.WriteSet{{Name: Table, Removes: [][]byte{Default.Key(ws)}}}, ws...)
		fixture.Equal(t, len(ledger.AppendMaps(nil, padded, false)), want, size)
		fixture.DeepEqual(t, Strip(padded), ws)
	}
}

func TestTheSetting(t *testing.T) {
	read := func(value string) (Sizes, error) { return Read([]byte(`{"confidential":` + value + `}`)) }
	for value, want := range map[string]Sizes{
		"false": {}, "true": Default, "{}": Default, `{"entry_bytes":256}`: {256, 2048},
		`{"entry_bytes":65536,"response_bytes":8192}`: {65536, 8192},
	} {
		fixture.Returns(read(value))(t, want, value)
	}
	for _, value := range []string{
		"null", "0", `"false"`, `{"entry":512}`, `{"entry_bytes":0}`, `{"entry_bytes":3000}`,
		`{"entry_bytes":"512"}`, `{"entry_bytes":131072}`, `{"response_bytes":16384}`,
	} {
		sizes, err := read(value)
		fixture.Fails(t, err, "powers of two", value)
		fixture.Equal(t, sizes, Default, value)
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"confidential":{"entry_bytes":512}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if sizes, err := Read(text); sizes.IsSet() || err != nil {
			fixture.Check(t, sizes.Validate())
		}
	})
}
