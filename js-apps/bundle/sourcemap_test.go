package bundle

import (
	"encoding/json"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

const mapComment = "//# sourceMappingURL=data:application/json;charset=utf-8;base64,e30+/w=="

func TestProposalsHaveNoInlineSourceMaps(t *testing.T) {
	for _, end := range []string{"", "\n", "\r\n", "\n\n" + mapComment} {
		source := "f();\n" + mapComment + end
		b := &Bundle{Metadata: json.RawMessage(`{}`), Modules: []Module{{"a.js", source}}}
		fixture.Contains(t, fixture.Must(b.JSON())(t), `"module":"f();\n"`)
		fixture.Contains(t, fixture.Must(b.Proposal(Options{}))(t), `"module":"f();\n"`)
		fixture.Equal(t, b.Modules[0].Module, source, "dev reads the maps from the bundle")
	}
}

func TestCodeThatResemblesASourceMapStays(t *testing.T) {
	for _, source := range []string{
		"",
		"const text = `\n" + mapComment + "\n`;",
		"const text = `\n" + mapComment + "`",
		"const text = '\\\n" + mapComment + "'",
		"/*\n" + mapComment + "*/",
		mapComment + "\rf()",
		mapComment + "\u2028f",
		strings.Replace(mapComment, "data:", "", 1),
	} {
		fixture.Equal(t, stripSourceMaps(source), source)
	}
}

func TestASourceMapDoesNotCountTowardsTheLimit(t *testing.T) {
	f := app(endpoints("/a", "get", goodEndpoint), "src/a.js")
	code := strings.Repeat(" ", MaxTotalBytes-len(f["src/m.js"].Data)-1) + "\n"
	f["src/a.js"].Data = []byte(code + mapComment)
	fixture.Must(Read(f))(t)
	f["src/a.js"].Data = []byte(" " + code + mapComment)
	fixture.Fails(t, fixture.Err(Read(f)), "over the limit of 16777216 bytes")
	f["src/a.js"].Data = []byte(mapComment + strings.Repeat("A", maxTextBytes))
	fixture.Fails(t, fixture.Err(Read(f)), "modules and source maps are over the limit")
}
