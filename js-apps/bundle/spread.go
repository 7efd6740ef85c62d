package bundle

import (
	"encoding/json"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/padding"
)

// SpreadSettings moves web_globals, await_promise, decode_query, audience and confidential from the
// top level of an app.json into its endpoints, since a service stores only those. Any other text is
// returned as it is.
func SpreadSettings(metadata []byte) []byte {
	metadata = spreadProperty(SpreadWebGlobals(metadata), "await_promise", isBool)
	metadata = spreadProperty(metadata, "decode_query", isBool)
	metadata = spreadProperty(metadata, "audience", isAudience)
	return spreadProperty(metadata, padding.Property, func(json.RawMessage) bool { return true })
}

// SpreadWebGlobals is SpreadSettings for web_globals alone.
func SpreadWebGlobals(metadata []byte) []byte {
	return spreadProperty(metadata, "web_globals", isBool)
}

// spreadProperty leaves an endpoint that has the property as it is.
func spreadProperty(metadata []byte, name string, isValid func(json.RawMessage) bool) []byte {
	doc, _ := jsondoc.Parse(metadata) // a text that is not JSON has no properties
	value, found := doc.Lookup(name)
	choice := jsondoc.Member{Name: name, Value: value}
	if !found || !isValid(value.Append(nil)) {
		return metadata
	}
	for _, route := range doc.Get("endpoints").Members() {
		verbs := route.Value.Members()
		for k, verb := range verbs {
			_, has := verb.Value.Lookup(choice.Name)
			if !has && verb.Value.Kind() == jsondoc.Object {
				members := append([]jsondoc.Member{choice}, verb.Value.Members()...)
				verbs[k].Value = jsondoc.NewObject(members...)
			}
		}
	}
	var rest []jsondoc.Member
	for _, m := range doc.Members() {
		if m.Name != choice.Name {
			rest = append(rest, m)
		}
	}
	return jsondoc.NewObject(rest...).Append(nil)
}
