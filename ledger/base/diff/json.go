package diff

import (
	"strings"

	"concordat/ledger/base/jsondoc"
)

// MaxIndentDepth is the number of levels of JSON that are indented. What is deeper stays on one
// line, because indentation grows with the square of the depth.
const MaxIndentDepth = 24

// JSON returns all of a document as indented lines.
func JSON(v jsondoc.Value) []string { return appendJSON(nil, "", v, "", 0) }

func appendJSON(out []string, name string, v jsondoc.Value, comma string, level int) []string {
	indent, items, members := strings.Repeat("  ", level), v.Items(), v.Members()
	n := len(items) + len(members)
	if n == 0 || level == MaxIndentDepth {
		return append(out, indent+name+string(v.Append(nil))+comma)
	}
	after := func(i int) string { return ","[:min(1, n-1-i)] }
	brackets := "{}"
	if v.Kind() == jsondoc.Array {
		brackets = "[]"
	}
	out = append(out, indent+name+brackets[:1])
	for i, item := range items {
		out = appendJSON(out, "", item, after(i), level+1)
	}
	for i, m := range members {
		name := string(jsondoc.AppendString(nil, m.Name)) + ": "
		out = appendJSON(out, name, m.Value, after(i), level+1)
	}
	return append(out, indent+brackets[1:]+comma)
}
