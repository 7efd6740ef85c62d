package history

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"concordat/governance/action/note"
	"concordat/governance/tables"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// Limits of the lines of an event. Code and data that they leave out are among its details.
const (
	maxLine       = 400 // characters of an action, an effect or a finding
	maxValue      = 100 // of one argument
	shortIDLength = 8
)

// shortID returns the part of an id that people compare.
func shortID(id string) string {
	if len(id) <= shortIDLength {
		return id
	}
	return id[:shortIDLength]
}

// printableLine returns s as one line of bounded length that cannot steer a terminal.
func printableLine(s string) string {
	if len(s) > maxLine {
		s = truncateText(s, maxLine)
	}
	return escape.Line(s)
}

// truncateText shortens s to at most n bytes, at a character, and marks the cut.
func truncateText(s string, n int) string { return escape.Prefix(s, n) + "…" }

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// memberCertName returns the owner's name in a member's certificate. Nothing proves that name.
func (x *entryCheck) memberCertName(member string) string {
	text, ok := x.rowBefore(tables.MembersCerts, member)
	if !ok {
		text, ok = x.rowAfter(tables.MembersCerts, member)
	}
	if !ok {
		if f := tables.ReadFormer(x.tx).ByMember(member); f != nil {
			return f.Label()
		}
	}
	return certName(text)
}

// formatPerson returns the text for a person: the name in a certificate, and the id, which counts.
func formatPerson(name, id string) string {
	if name == "" {
		return shortID(id)
	}
	return name + " (" + shortID(id) + ")"
}

func certName(text []byte) string {
	cert, err := keys.ParseCertPEM([]byte(strings.TrimRight(string(text), "\x00")))
	if err != nil {
		return ""
	}
	if name := cert.Subject.CommonName; len(name) > maxValue {
		return printableLine(truncateText(name, maxValue))
	}
	return printableLine(cert.Subject.CommonName)
}

// formatActions returns the actions of a proposal, one line each. If these lines and the note leave
// anything out, the whole text becomes a detail of the event.
func (x *entryCheck) formatActions(text []byte) (lines []string) {
	doc, err := jsondoc.Parse(text)
	list := doc.Get("actions")
	whole := len(doc.Members()) == 1+len(note.Of(doc).Members())
	if err != nil || list.Kind() != jsondoc.Array {
		lines = []string{fmt.Sprintf("%d bytes that are no proposal of the usual form", len(text))}
		whole = false
	}
	for _, item := range list.Items() {
		line, complete := formatAction(item)
		lines, whole = append(lines, printableLine(line)), whole && complete
	}
	if !whole {
		x.addDetails(Detail{Title: "the text of the proposal", New: diff.FormatProposal(text) +
			"\n"})
	}
	markDifferences(lines, list.Items())
	return lines
}

// markDifferences changes the lines of actions so that only equal actions have equal lines. A line
// abbreviates, and views fold equal ones.
func markDifferences(lines []string, actions []jsondoc.Value) {
	lineOf, firstWith := map[[sha256.Size]byte]string{}, map[string]int{}
	for i, a := range actions {
		digest := sha256.Sum256(a.Append(nil))
		if line, seen := lineOf[digest]; seen {
			lines[i] = line
			continue
		}
		for firstWith[lines[i]] > 0 {
			lines[i] += fmt.Sprintf(" (action %d differs from action %d)", i+1, firstWith[lines[i]])
		}
		lineOf[digest], firstWith[lines[i]] = lines[i], i+1
	}
}

// formatAction returns the line of an action, and whether it has all of the action.
func formatAction(item jsondoc.Value) (line string, whole bool) {
	line, whole = item.Get("name").Str()
	args := item.Get("args")
	whole = whole && (args.IsNull() || args.Kind() == jsondoc.Object) &&
		!slices.ContainsFunc(item.Members(), func(m jsondoc.Member) bool {
			return m.Name != "name" && m.Name != "args"
		})
	line = quoteIfAmbiguous(line)
	for i, m := range args.Members() {
		if len(line) > maxLine {
			break // no more is shown
		}
		value, complete := formatValue(m.Value)
		if s, _ := m.Value.Str(); strings.HasSuffix(m.Name, "service_identity") &&
			formatPEM(s) != "" && certKeyID(s) != "" { // a service is named by its fingerprint
			value = "certificate of " + formatPerson(certName([]byte(s)), certKeyID(s))
		}
		line += ifElse(i == 0, " ", ", ") + quoteIfAmbiguous(m.Name) + ": " + value
		whole = whole && complete
	}
	return line, whole && len(line) <= maxLine
}

// quoteIfAmbiguous puts a text in quotes if it could be taken for several arguments.
func quoteIfAmbiguous(s string) string {
	if strings.Contains(s, ": ") || strings.HasPrefix(s, `"`) {
		return strconv.Quote(s)
	}
	return s
}

// formatValue returns the text of one argument, and whether it stands for all of it. A long one is
// replaced by what distinguishes it.
func formatValue(v jsondoc.Value) (text string, whole bool) {
	s, isText := v.Str()
	if key := formatPEM(s); key != "" {
		return key, true
	}
	if modules := v.Get("modules"); modules.Kind() == jsondoc.Array {
		endpoints := v.Get("metadata").Get("endpoints").Members()
		return escape.Plural(len(modules.Items()), "module", "modules") + ", " +
			escape.Plural(len(endpoints), "endpoint", "endpoints"), false
	}
	if !isText {
		s = string(v.Append(nil))
	}
	switch {
	case len(s) > maxValue:
		return fmt.Sprintf("%d bytes, %s", len(s), formatFingerprint([]byte(s))), false
	case isText:
		return quoteIfAmbiguous(s), true
	}
	return s, true
}

// formatPEM describes a text that is one certificate or public key, and nothing else. It returns ""
// for any other.
func formatPEM(s string) string {
	block, rest := pem.Decode([]byte(s))
	if block == nil || !strings.HasPrefix(s, "-----BEGIN ") || len(block.Headers) > 0 ||
		strings.Count(s, "-----BEGIN ") > 1 || strings.Trim(string(rest), "\x00\r\n") != "" {
		return ""
	}
	if block.Type == "PUBLIC KEY" {
		return "a public key, " + formatFingerprint(block.Bytes)
	}
	if cert, err := keys.ParseCertPEM([]byte(s)); err == nil {
		return "certificate of " + formatPerson(certName([]byte(s)), keys.CertID(cert.Raw))
	}
	return ""
}

func formatFingerprint(b []byte) string {
	sum := sha256.Sum256(b)
	return "SHA-256 " + hex.EncodeToString(sum[:8]) + "…"
}
