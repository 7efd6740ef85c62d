package bundle

import "strings"

// sourceMapCharacters has none that could end a string or a comment.
const sourceMapCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_/;,=+%.-"

// isSourceMap reports whether a line is the comment in which a compiler embeds a source map. As the
// last line of a module, that is never code.
func isSourceMap(line string) bool {
	mark, data, found := strings.Cut(line, " sourceMappingURL=data:")
	return found && (mark == "//#" || mark == "//@") &&
		strings.TrimLeft(data, sourceMapCharacters) == ""
}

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
		if !isSourceMap(trimmed[lastLine:]) {
			return source
		}
		source = source[:lastLine]
	}
}
