package bundle

import (
	"regexp"
	"strings"
)

// inlineSourceMap matches the comment in which a compiler embeds a source map. It admits no
// character that could end a string or a comment, so as the last line of a module it is never code.
var inlineSourceMap = regexp.MustCompile(`^//[#@] sourceMappingURL=data:[\w/;,=+%.-]*$`)

// WithoutSourceMaps returns the bundle as it is proposed. An inline source map is often larger than
// its module, and would publish the original sources, comments included.
func (b *Bundle) WithoutSourceMaps() *Bundle {
	stripped := &Bundle{Metadata: b.Metadata, Modules: b.Modules[:0:0]}
	for _, m := range b.Modules {
		stripped.Modules = append(stripped.Modules, Module{m.Name, stripSourceMaps(m.Module)})
	}
	return stripped
}

func stripSourceMaps(source string) string {
	for {
		trimmed := strings.TrimRight(source, " \t\r\n")
		lastLine := strings.LastIndexByte(trimmed, '\n') + 1
		if !inlineSourceMap.MatchString(trimmed[lastLine:]) {
			return source
		}
		source = source[:lastLine]
	}
}
