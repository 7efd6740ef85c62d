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
