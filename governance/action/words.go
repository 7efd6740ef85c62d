package action

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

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

// Read describes the actions of a proposal. It reads the text as the constitution's JSON.parse
// does: a member with another spelling is another member, and of two with one name the last one
// counts. A text that is not a proposal in the form of the default constitution is no error,
// because the service may have another constitution.
func Read(text []byte) []Step { return ReadWith(text, &Directory{}) }

// ReadWith does the same as Read, and names the members, users and nodes that d knows.
func ReadWith(text []byte, d *Directory) []Step {
	doc, err := jsondoc.Parse(text)
	if err != nil {
		return []Step{}
	}
	items := doc.Get("actions").Items()
	list := make([]Step, 0, len(items))
	for _, item := range items {
		name, _ := item.Get("name").Str()
		list = append(list, describe(name, argsOf(item.Get("args")), d))
	}
	return list
}

func argsOf(v jsondoc.Value) Args {
	d := json.NewDecoder(bytes.NewReader(v.Append(nil)))
	d.UseNumber()
	var args any
	_ = d.Decode(&args) // it was just written
	m, _ := args.(map[string]any)
	return m
}

func describe(name string, args Args, d *Directory) Step {
	a := Find(name)
	if a == nil {
		return Step{name, clip(name, maxTitle),
			"An action that the default constitution does not have, with " + args.json("") +
				": read the service's constitution."}
	}
	if name == Opening && args["previous_service_identity"] != nil {
		return d.recovery(args)
	}
	return Step{name, a.fill(a.title, args, d, true), a.sentence(args, d)}
}

const dropsOthers = " All other open proposals are dropped."

func (a *Action) sentence(args Args, d *Directory) string {
	s := ""
	if a.tell != nil {
		s = a.tell(args)
	} else {
		s = a.fill(a.tells, args, d, false)
	}
	s += d.mentioned(a, args)
	if a.subject != "" {
		s = strings.TrimSuffix(s, ".") + a.perhaps()
	}
	if a.Drops {
		s += dropsOthers
	}
	return s
}

// Tells reports whether the sentence about the action may have the value of this field by itself.
func (a *Action) Tells(field string) bool {
	return a.Field(field) != nil && (a.tell != nil || strings.Contains(a.tells, "{"+field+"}"))
}

// perhaps returns the end of the sentence for actions that may have no effect.
func (a *Action) perhaps() string { return ", if there is such a " + a.subject + "." }

// Tried changes the sentence to that of an action that had an effect when it was tried.
func (s *Step) Tried() {
	if a := Find(s.Name); a != nil && a.subject != "" {
		if start, cut := strings.CutSuffix(s.Sentence, a.perhaps()); cut {
			s.Sentence = start + "."
		}
	}
}

// fill puts values into a text. {name} stands for an argument and {} for all of them, as JSON. A
// part in [] is left out if its argument is not given.
func (a *Action) fill(text string, args Args, d *Directory, brief bool) string {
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
			b.WriteString(a.show(inner, args, d, brief))
		case args.has(inner):
			b.WriteString(a.fill(inner, args, d, brief))
		}
		text = rest
	}
	return b.String() + text
}

// has reports whether the argument is given that a part of a text names.
func (v Args) has(part string) bool {
	_, name, _ := strings.Cut(part, "{")
	name, _, _ = strings.Cut(name, "}")
	return v[name] != nil && v[name] != ""
}

// show returns the value of an argument in words.
func (a *Action) show(name string, args Args, d *Directory, brief bool) string {
	f := a.Field(name)
	if f == nil {
		return args.json("")
	}
	s := ""
	switch f.Kind {
	case Text, Name, Choice, Hex, Time:
		s = args.text(name)
	case ID:
		return d.subject(f.Of, plainID(args.text(name)), brief)
	case Certificate, Identity:
		return args.cert(name, brief)
	default:
		s = args.json(name)
	}
	if brief {
		return clip(s, maxTitle)
	}
	return s
}

const (
	// idDigits is the length of ids: SHA-256 in hexadecimal digits.
	idDigits = 64
	// shortDigits is the part of an id that people compare.
	shortDigits = 8
	// maxWords is how much of an argument is shown, and maxTitle how much in a title.
	maxWords, maxTitle = 300, 60
)

// plainID returns an id as the service lists it. A text that is no id stays unchanged.
func plainID(text string) string {
	if id := PlainID(text); strings.Trim(id, "0123456789abcdef") == "" {
		return id
	}
	return text
}

// short returns the part of an id that people compare.
func short(id string) string {
	if len(id) <= shortDigits {
		return id
	}
	return clip(id, shortDigits)
}

func (v Args) text(name string) string {
	s, _ := v[name].(string)
	return Clip(s)
}

// Clip returns the beginning of a long text, and its length.
func Clip(s string) string {
	if len(s) > maxWords {
		s = fmt.Sprintf("%s (%d bytes)", clip(s, maxWords), len(s))
	}
	return s
}

// json returns an argument, or all of them.
func (v Args) json(name string) string {
	var what any = v[name]
	if name == "" {
		what = map[string]any(v)
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if e.Encode(what) != nil {
		return "?"
	}
	return Clip(strings.TrimSpace(b.String()))
}

// cert returns whose certificate an argument is.
func (v Args) cert(name string, brief bool) string {
	s, _ := v[name].(string)
	cert, err := keys.ParseCertPEM([]byte(s))
	switch {
	case err != nil:
		return "a certificate that cannot be read"
	case brief:
		return strings.TrimSpace(clip(cert.Subject.CommonName, maxTitle) + " " +
			short(keys.CertID(cert.Raw)))
	}
	more := ""
	if n := strings.Count(s, "-----BEGIN "); n > 1 {
		more = fmt.Sprintf("; the first of %d in the text", n)
	}
	return fmt.Sprintf("the certificate of %s (id %s, valid until %s%s)",
		Clip(cert.Subject.String()), keys.CertID(cert.Raw),
		cert.NotAfter.UTC().Format(time.DateOnly), more)
}

// clip shortens a text to n bytes, and marks that.
func clip(s string, n int) string {
	if len(s) > n {
		s = strings.ToValidUTF8(s[:n], "") + "…"
	}
	return s
}

// validity is the part of a sentence about new certificates.
const validity = "[, valid from {valid_from}][ for {validity_period_days} days]"

func setMember(v Args) string {
	s, then := "Makes the holder of "+v.cert("cert", false)+" a member",
		". It votes once it has acknowledged the state."
	if text, ok := v["encryption_pub_key"].(string); ok {
		s += " with a recovery share"
		if _, err := keys.ParseEncryptionPublicPEM([]byte(text)); err != nil {
			then = ". It never votes, and gets no share: " + err.Error() + "."
		}
	}
	if role := v.text("recovery_role"); role != "" {
		s += ", as " + role
	}
	text, _ := v["cert"].(string)
	if cert, err := keys.ParseCertPEM([]byte(text)); err == nil {
		if _, err := keys.CertKey(cert); err != nil {
			then = ". It never votes, since it can sign nothing: " + err.Error() + "."
		}
	}
	if v["member_data"] != nil {
		s += " with the data " + v.json("member_data")
	}
	return s + then
}

func setApp(v Args) string {
	b, _ := v["bundle"].(map[string]any)
	modules, _ := b["modules"].([]any)
	metadata, _ := b["metadata"].(map[string]any)
	endpoints, _ := metadata["endpoints"].(map[string]any)
	return fmt.Sprintf("Replaces the application by one of %s, which answers on %s.",
		count(len(modules), "module"), count(len(endpoints), "path"))
}

func count(n int, of string) string {
	if n == 1 {
		return "1 " + of
	}
	return fmt.Sprintf("%d %ss", n, of)
}

func setConfiguration(v Args) string {
	s := "Sets the service's configuration: " + v.json("") + "."
	if v["unattended_recovery"] == true {
		s += " After a disaster the operators of the machines can reopen the service without members."
	}
	return s
}
