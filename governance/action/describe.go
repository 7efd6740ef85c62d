package action

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"strings"
	"time"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// Args are the arguments of an action, as encoding/json reads them with UseNumber.
type Args map[string]any

// Step is one action of a proposal, in words.
type Step struct {
	Name     string `json:"name"`
	Title    string `json:"title"` // a few words, with short ids
	Sentence string `json:"sentence"`
}

// Describe describes the actions of a proposal, as ParseProposal finds them. A text that is not a
// proposal in the form of the default constitution has no steps.
func Describe(text []byte) []Step { return DescribeWith(text, &Directory{}) }

// DescribeWith does the same as Describe, and names the members, users and nodes that d knows.
func DescribeWith(text []byte, d *Directory) []Step {
	p, _ := ParseProposal(text) // a text that is not JSON has no actions
	list := make([]Step, 0, len(p.Actions))
	for _, a := range p.Actions {
		name, _ := a.Name()
		list = append(list, describeStep(name, decodeArgs(a.Args()), d))
	}
	return list
}

func decodeArgs(v jsondoc.Value) Args {
	d := json.NewDecoder(bytes.NewReader(v.Append(nil)))
	d.UseNumber()
	var args any
	_ = d.Decode(&args) // it was just written
	m, _ := args.(map[string]any)
	return m
}

func describeStep(name string, args Args, d *Directory) Step {
	a := Find(name)
	if a == nil {
		return Step{name, escape.Truncate(name, maxTitleBytes),
			"An action that the default constitution does not have, with " + args.clippedJSON("") +
				": read the service's constitution."}
	}
	if name == Opening && args["previous_service_identity"] != nil {
		return d.describeRecovery(args)
	}
	if name == "set_member_data" {
		if step, isRecord := d.describeRecord(args); isRecord {
			return step
		}
	}
	return Step{name, a.expandTemplate(a.titleTemplate, args, d, true), a.formatSentence(args, d)}
}

const dropsOthersSentence = " All other open proposals are dropped."

func (a *Action) formatSentence(args Args, d *Directory) string {
	s := ""
	if a.describe != nil {
		s = a.describe(args)
	} else {
		s = a.expandTemplate(a.template, args, d, false)
	}
	s += d.describeMentioned(a, args)
	if a.saysIfExists {
		s = strings.TrimSuffix(s, ".") + a.noEffectSuffix()
	}
	if a.Drops {
		s += dropsOthersSentence
	}
	return s
}

// SentenceShowsField reports whether the sentence about the action may have the value of this field
// by itself.
func (a *Action) SentenceShowsField(field string) bool {
	return a.Field(field) != nil &&
		(a.describe != nil || strings.Contains(a.template, "{"+field+"}"))
}

// noEffectSuffix returns the end of the sentence for actions that may have no effect.
func (a *Action) noEffectSuffix() string { return ", if there is such a " + a.Subject.Noun + "." }

// MarkEffective changes the sentence to that of an action that had an effect when it was tried.
func (s *Step) MarkEffective() {
	if a := Find(s.Name); a != nil && a.saysIfExists {
		if start, cut := strings.CutSuffix(s.Sentence, a.noEffectSuffix()); cut {
			s.Sentence = start + "."
		}
	}
}

// expandTemplate puts values into a text. {name} stands for an argument and {} for all of them, as
// JSON. A part in [] is left out if its argument is not given.
func (a *Action) expandTemplate(text string, args Args, d *Directory, brief bool) string {
	var b strings.Builder
	for text != "" {
		i := strings.IndexAny(text, "{[")
		if i < 0 {
			break
		}
		b.WriteString(text[:i])
		end := map[byte]string{'{': "}", '[': "]"}[text[i]]
		inner, rest, _ := strings.Cut(text[i+1:], end)
		switch {
		case end == "}":
			b.WriteString(a.formatArg(inner, args, d, brief))
		case args.hasPlaceholderArg(inner):
			b.WriteString(a.expandTemplate(inner, args, d, brief))
		}
		text = rest
	}
	return b.String() + text
}

// hasPlaceholderArg reports whether the argument is given that a part of a text names.
func (v Args) hasPlaceholderArg(part string) bool {
	_, name, _ := strings.Cut(part, "{")
	name, _, _ = strings.Cut(name, "}")
	return v[name] != nil && v[name] != ""
}

// formatArg returns the value of an argument in words.
func (a *Action) formatArg(name string, args Args, d *Directory, brief bool) string {
	f := a.Field(name)
	if f == nil {
		return args.clippedJSON("")
	}
	if _, given := args[name]; !given && f.Default != "" && (f.Kind == Number || f.Kind == HexList) {
		return f.Default
	}
	if ids, _ := args[name].([]any); f.Of != "" && len(ids) > 0 {
		return d.formatSubjects(ids)
	}
	s := ""
	switch f.Kind {
	case Text, Name, Choice, Hex, Time:
		s = args.clippedText(name)
	case Period:
		s = args.describePeriod(f)
	case ID:
		return d.formatSubject(f.Of, normalizeIfID(args.clippedText(name)), brief)
	case Certificate:
		return args.describeCert(name, brief)
	case Identity:
		return args.describeService(name)
	default:
		s = args.clippedJSON(name)
	}
	if brief {
		return escape.Truncate(s, maxTitleBytes)
	}
	return s
}

const (
	// idDigits is the length of ids: SHA-256 in hexadecimal digits.
	idDigits = 64
	// shortDigits is the part of an id that people compare.
	shortDigits = 8
	// maxArgBytes is how much of an argument is shown, and maxTitleBytes how much in a title.
	maxArgBytes, maxTitleBytes = 300, 60
)

// normalizeIfID returns an id as the service lists it. A text that is no id stays unchanged.
func normalizeIfID(text string) string {
	if id := PlainID(text); strings.Trim(id, "0123456789abcdef") == "" {
		return id
	}
	return text
}

// shortID returns the part of an id that people compare.
func shortID(id string) string {
	if len(id) <= shortDigits {
		return id
	}
	return escape.Truncate(id, shortDigits)
}

func (v Args) clippedText(name string) string {
	s, _ := v[name].(string)
	return Clip(s)
}

// Clip returns the beginning of a long text, and its length.
func Clip(s string) string {
	if len(s) > maxArgBytes {
		s = fmt.Sprintf("%s (%d bytes)", escape.Truncate(s, maxArgBytes), len(s))
	}
	return s
}

// clippedJSON returns an argument, or all of them.
func (v Args) clippedJSON(name string) string {
	var what any = v[name]
	if name == "" {
		what = map[string]any(v)
	}
	text, err := jsonv2.Marshal(what, json.DefaultOptionsV1(), jsontext.EscapeForHTML(false))
	if err != nil {
		return "?"
	}
	return Clip(string(text))
}

// describeCert returns whose certificate an argument is.
func (v Args) describeCert(name string, brief bool) string {
	s, _ := v[name].(string)
	cert, err := keys.ParseCertPEM([]byte(s))
	switch {
	case err != nil:
		return "a certificate that cannot be read"
	case brief:
		return strings.TrimSpace(escape.Truncate(cert.Subject.CommonName, maxTitleBytes) + " " +
			shortID(keys.CertID(cert.Raw)))
	}
	return fmt.Sprintf("the certificate of %s (id %s, valid until %s%s)",
		Clip(cert.Subject.String()), keys.CertID(cert.Raw),
		cert.NotAfter.UTC().Format(time.DateOnly), describeFurtherCerts(s))
}

// describeService names the service whose certificate an argument is, by its fingerprint.
func (v Args) describeService(name string) string {
	s, _ := v[name].(string)
	cert, err := keys.ParseCertPEM([]byte(s))
	if err != nil {
		return "the service of a certificate that cannot be read"
	}
	return fmt.Sprintf("the service %s (certificate of %s, valid until %s%s)", keys.CertKeyID(cert),
		Clip(cert.Subject.String()), cert.NotAfter.UTC().Format(time.DateOnly),
		describeFurtherCerts(s))
}

func describeFurtherCerts(pem string) string {
	if n := strings.Count(pem, "-----BEGIN "); n > 1 {
		return fmt.Sprintf("; the first of %d in the text", n)
	}
	return ""
}

// validityTemplate is the part of a sentence about new certificates.
const validityTemplate = "[, valid from {valid_from}][ for {validity_period_days} days]"

func describeSetMember(v Args) string {
	s, then := "Makes the holder of "+v.describeCert("cert", false)+" a member",
		". It votes once it has acknowledged the state."
	if text, ok := v["encryption_pub_key"].(string); ok {
		s += " with a recovery share"
		if _, err := keys.ParseRecipientPEM([]byte(text)); err != nil {
			then = ". It never votes, and gets no share: " + err.Error() + "."
		}
	}
	if role := v.clippedText("recovery_role"); role != "" {
		s += ", as " + role
	}
	text, _ := v["cert"].(string)
	if cert, err := keys.ParseCertPEM([]byte(text)); err == nil {
		if _, err := keys.CertKey(cert); err != nil {
			then = ". It never votes, since it can sign nothing: " + err.Error() + "."
		}
	}
	if v["member_data"] != nil {
		s += " with the data " + v.clippedJSON("member_data")
	}
	return s + then
}

func describeSetApp(v Args) string {
	b, _ := v["bundle"].(map[string]any)
	modules, _ := b["modules"].([]any)
	metadata, _ := b["metadata"].(map[string]any)
	endpoints, _ := metadata["endpoints"].(map[string]any)
	return fmt.Sprintf("Replaces the application by one of %s, which answers on %s.%s",
		escape.Plural(len(modules), "module", "modules"),
		escape.Plural(len(endpoints), "path", "paths"), describeAppDigest(b))
}

func describeSetConfiguration(v Args) string {
	s := "Sets the service's configuration: " + v.clippedJSON("") + "."
	if v["unattended_recovery"] == true {
		s += " After a disaster the operators of the machines can reopen the service without members."
	}
	return s
}
