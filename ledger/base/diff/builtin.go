package diff

import (
	"strings"

	"concordat/ledger/base/jsondoc"
)

// policyPath leads from the row of a built-in application to the script in its settings.
var policyPath = []string{"settings", "policy", "policyScript"}

// FormatBuiltinApp returns the row of a built-in application as indented lines, with its policy
// after them as code, byte for byte. A row that is no JSON is returned as it is.
func FormatBuiltinApp(row []byte) string {
	doc, err := jsondoc.Parse(row)
	if err != nil {
		return string(row)
	}
	doc, script := liftString(doc.Canonical(), policyPath)
	text := strings.Join(JSON(doc), "\n") + "\n"
	if script != "" {
		text += "policyScript:\n" + script
	}
	return text
}

// liftString takes the string at a path out of a document; "" if there is none.
func liftString(v jsondoc.Value, path []string) (_ jsondoc.Value, lifted string) {
	if len(path) == 0 {
		if s, ok := v.Str(); ok && s != "" {
			return jsondoc.NewString("(below)"), s
		}
		return v, ""
	}
	members := v.Members()
	for i := range members {
		if members[i].Name == path[0] {
			members[i].Value, lifted = liftString(members[i].Value, path[1:])
			break
		}
	}
	return v, lifted
}
