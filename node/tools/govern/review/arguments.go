package review

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/node/tools/enclave/image"
)

// Argument is a part of a proposal that the sentence about its action does not have in full.
type Argument struct {
	Action int    `json:"action"` // its number, from 1; 0 for what stands outside the actions
	Name   string `json:"name"`
	Text   string `json:"text,omitempty"` // raw
	// Omitted is the number of lines of the text, if a view leaves it out.
	Omitted int `json:"omitted,omitempty"`
	// InDiff: the rows that CompletePreview computes show it, or the sentence has it in words.
	InDiff bool `json:"-"`
}

// UndescribedArguments returns all of a proposal that neither its steps nor its note say. A
// constitution may read any of it.
func UndescribedArguments(text []byte, steps []action.Step) []Argument {
	code := ParseCode(text)
	if code.Unreadable {
		return []Argument{{Name: "text", Text: string(text)}}
	}
	p, _ := action.ParseProposal(text) // it is readable
	known := append(p.Note().Members(), "actions", image.ProposalMember)
	list := append(unknownMembers(0, "", p.Doc, known...), describedImage(p.Doc)...)
	for i, a := range p.Actions {
		name, named := a.Name()
		args := a.Args()
		if !named || !args.IsNull() && args.Kind() != jsondoc.Object {
			list = append(list, newArgument(i+1, "action", a.JSON))
			continue
		}
		list = append(list, unknownMembers(i+1, "beside args: ", a.JSON, "name", "args")...)
		sentence := ""
		if i < len(steps) {
			sentence = steps[i].Sentence
		}
		list = append(list, omittedArguments(i+1, name, args, sentence)...)
	}
	for i := range list { // the rows show only the code that counts in the end
		list[i].InDiff = list[i].InDiff && len(code.Unclear) == 0
	}
	return list
}

// omittedArguments returns the arguments of an action that its sentence lacks.
func omittedArguments(position int, name string, args jsondoc.Value,
	sentence string) (list []Argument) {
	all := sortedJSON(args)
	if strings.Contains(sentence, all) {
		return nil
	}
	truncated := strings.Contains(sentence, action.Clip(all))
	for _, m := range args.Members() {
		if files := codeArgument(position, name, m); files != nil {
			list = append(list, files...)
		} else if truncated || !sentenceCovers(sentence, name, m) {
			argument := newArgument(position, m.Name, m.Value)
			argument.InDiff = isKeyOfCard(name, m) || isOnlyRecord(name, m)
			list = append(list, argument)
		}
	}
	return list
}

// isKeyOfCard reports whether the fingerprint in the sentence about a card covers an argument.
func isKeyOfCard(name string, m jsondoc.Member) bool {
	return (name == action.Admission || name == action.Rotation) &&
		m.Value.Kind() == jsondoc.String &&
		slices.Contains([]string{"cert", "encryption_pub_key", "operator_cert"}, m.Name)
}

// isOnlyRecord reports whether an argument is an organisation's record, which has its own sentence.
func isOnlyRecord(name string, m jsondoc.Member) bool {
	return name == "set_member_data" && m.Name == "member_data" &&
		organisation.OtherData(m.Value.Append(nil)) == nil
}

// newArgument returns a string of several lines as that text, and any other value as JSON.
func newArgument(position int, name string, v jsondoc.Value) Argument {
	text, _ := v.Str()
	if !strings.Contains(text, "\n") {
		text = string(v.Append(nil))
	}
	return Argument{Action: position, Name: name, Text: text}
}

// unknownMembers returns the members of an object but the known ones.
func unknownMembers(position int, prefix string, v jsondoc.Value, known ...string) []Argument {
	list := []Argument{}
	for _, m := range v.Members() {
		if !slices.Contains(known, m.Name) {
			list = append(list, newArgument(position, prefix+m.Name, m.Value))
		}
	}
	return list
}

// codeArgument returns a constitution, or the files of an application. It returns nil for other
// arguments.
func codeArgument(position int, name string, m jsondoc.Member) []Argument {
	if script, ok := m.Value.Str(); ok && name == "set_constitution" && m.Name == "constitution" {
		return []Argument{{Action: position, Name: m.Name, Text: script, InDiff: true}}
	}
	if name != "set_js_app" || m.Name != "bundle" || !isBundle(m.Value) {
		return nil
	}
	metadata := m.Value.Get("metadata")
	endpoints := indentJSON(metadata.Get("endpoints"))
	list := slices.Concat(unknownMembers(position, "bundle.", m.Value, "metadata", "modules"),
		unknownMembers(position, "bundle.metadata.", metadata, "endpoints"),
		[]Argument{{Action: position, Name: "endpoints", Text: endpoints, InDiff: true}})
	for i, module := range m.Value.Get("modules").Items() {
		file, _ := module.Get("name").Str()
		source, _ := module.Get("module").Str()
		list = append(list,
			Argument{Action: position, Name: "module " + file, Text: source, InDiff: true})
		list = append(list,
			unknownMembers(position, fmt.Sprintf("bundle.modules[%d].", i), module, "name",
				"module")...)
	}
	return list
}

// sentenceCovers reports whether the sentence about an action has all of one of its arguments. A
// short value may be in it by chance, so it counts only if the sentence is about that argument.
func sentenceCovers(sentence, name string, m jsondoc.Member) bool {
	spec := action.Find(name)
	if spec == nil || spec.Field(m.Name) == nil {
		return false
	}
	text, isString := m.Value.Str()
	if cert, err := keys.ParseCertPEM([]byte(text)); err == nil &&
		strings.Count(text, "-----BEGIN ") == 1 {
		if strings.HasSuffix(m.Name, "service_identity") { // named by its fingerprint
			return strings.Contains(sentence, keys.CertKeyID(cert))
		}
		return strings.Contains(sentence, keys.CertID(cert.Raw))
	}
	if !isString {
		text = sortedJSON(m.Value)
	} else if spec.Field(m.Name).Kind == action.ID {
		text = action.PlainID(text)
	}
	return spec.SentenceShowsField(m.Name) && strings.Contains(sentence, text)
}

// sortedJSON returns a value as sentences have it.
func sortedJSON(v jsondoc.Value) string {
	d := json.NewDecoder(bytes.NewReader(v.Append(nil)))
	d.UseNumber()
	var value any
	_ = d.Decode(&value) // it was just written
	text, _ := jsondoc.MarshalInOrder(value)
	return string(text)
}

// FoldSteps groups the steps whose sentences and arguments are equal. A step of which an argument
// is left out equals no other.
func FoldSteps(steps []action.Step, arguments []Argument) []action.Folded {
	keys := make([][]byte, len(steps))
	for i, s := range steps {
		keys[i] = fmt.Appendf(nil, "%q %q", s.Name, s.Sentence)
	}
	for _, a := range arguments {
		if a.Action < 1 || a.Action > len(steps) {
			continue
		}
		key := &keys[a.Action-1]
		if *key = fmt.Appendf(*key, " %q %q", a.Name, a.Text); a.Omitted > 0 {
			*key = fmt.Appendf(*key, " %d", a.Action)
		}
	}
	lines := make([]string, len(keys))
	for i, key := range keys {
		lines[i] = string(key)
	}
	return action.Fold(lines)
}
