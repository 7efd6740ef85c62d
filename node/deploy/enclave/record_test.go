package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAComparisonNamesWhatDiffers(t *testing.T) {
	own := &record{Measurement: "01", Inputs: map[string]string{"roots": "a", "EGo": "1.9.0"}}
	other := &record{
		Measurement: "02", Inputs: map[string]string{"roots": "b", "EGo": "1.9.0", "\x1b[2J": "c"},
	}
	var out strings.Builder
	fixture.Fails(t, own.compare(other, &out), errDifferent)
	fixture.Equal(t, out.String(), `The other enclave differs from your build:
  "\x1b[2J" is different
    yours  ""
    theirs "c"
  "roots" is different
    yours  "a"
    theirs "b"
  "measurement" is different
    yours  "01"
    theirs "02"
`)
	other.Inputs = own.Inputs // a member may claim any inputs
	fixture.Fails(t, own.compare(other, &out), errDifferent)
	other.Measurement = own.Measurement
	fixture.Check(t, own.compare(other, &out))
}

func TestOnlyARecordIsCompared(t *testing.T) {
	for _, text := range []string{"", "{}", `{"actions": []}`, `{"measurement": "01"}`} {
		_, err := readRecord(fixture.Save(t, "other.json", text))
		fixture.Fails(t, err, "want the build.json", text)
	}
}

func TestSourcesCountByContentAndNotByPlace(t *testing.T) {
	hashed := func(content string) map[string]string {
		dir := t.TempDir()
		fixture.Check(t, os.WriteFile(filepath.Join(dir, "a.js"), []byte(content), 0o644))
		list := fmt.Sprintf(`{"Dir": %q, "Module": {"Path": "m"}, "EmbedFiles": ["a.js"]} {}`, dir)
		return fixture.Must(hashSources(strings.NewReader(list)))(t)
	}
	unix, windows := hashed("a\n"), hashed("a\r\n")
	fixture.Equal(t, maps.Equal(unix, hashed("a\n")), true)
	fixture.Equal(t, unix["sources of m"] == windows["sources of m"], false)
	fixture.Equal(t, unix["sources of Go's library"], windows["sources of Go's library"])
}
