package action

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/base/escape"
)

// Directory has what a service knows about ids, so that sentences can name their subjects. Nothing
// proves a name, so the id always stays in the sentence. The zero value knows nothing.
type Directory struct {
	// Members and Users have the names in their certificates, by id.
	Members, Users map[string]string
	Nodes          map[string]Node
	// Owners has the names of organisations, by the ids of their operators and nodes.
	Owners map[string]string
	// LastRetained is the last transaction of the previous service during a recovery, otherwise "".
	LastRetained string
}

// Node is a node, as voters recognise it. Fields that are unknown are empty.
type Node struct {
	// Operator is the id of its operator's certificate.
	Operator  string
	Addresses []string
	Platform  string
	// Code identifies what it runs.
	Code    string
	Trusted bool
}

// simpleName matches names that cannot be mistaken for the words around them.
var simpleName = regexp.MustCompile(`^[\pL\pN][\pL\pN._@:-]*$`)

// FormatName returns a name that a stranger chose, for use in a sentence: short, on one line, and
// in quotes unless it is one plain word.
func FormatName(name string) string {
	if name = escape.Truncate(name, maxTitleBytes); simpleName.MatchString(name) {
		return escape.Line(name)
	}
	return escape.Line(strconv.Quote(name))
}

// NameWithID returns a name with the short form of its id, or only the id if there is no name.
func NameWithID(name, id string) string {
	if name == "" {
		return escape.Line(shortID(id))
	}
	return FormatName(name) + " (" + escape.Line(shortID(id)) + ")"
}

// lookupName returns the name of a member, user or operator. A certificate has one name, whichever
// of them has it.
func (d *Directory) lookupName(id string) string {
	return cmp.Or(d.Owners[id], d.Members[id], d.Users[id])
}

// formatSubject returns the words for the member, user or node of an id.
func (d *Directory) formatSubject(of, id string, brief bool) string {
	name, shown := d.lookupName(id), id
	if brief {
		shown = shortID(id)
	}
	switch {
	case of == "node" && brief && name != "":
		return shown + " of " + FormatName(name) + d.Nodes[id].formatAddresses()
	case of == "node" && brief:
		return shown + d.Nodes[id].formatAddresses()
	case of == "node":
		return shown + d.DescribeNode(id)
	case name == "":
		return shown
	case of == "operator":
		return NameWithID(name, id)
	case brief:
		return FormatName(name) + " " + shown
	}
	return FormatName(name) + " (id " + id + ")"
}

// formatSubjects returns the names and short ids of a list of members, users or operators.
func (d *Directory) formatSubjects(ids []any) string {
	var names []string
	for _, value := range ids {
		id := normalizeIfID(fmt.Sprint(value))
		names = append(names, NameWithID(d.lookupName(id), id))
	}
	return Clip(strings.Join(names, ", "))
}

// DescribeNode returns what follows the id of a node: " of west at 10.0.0.3:8000 (virtual, same
// code)".
func (d *Directory) DescribeNode(id string) string {
	n, s := d.Nodes[id], ""
	if n.Operator != "" {
		s = " of operator " + NameWithID(d.lookupName(n.Operator), n.Operator)
	}
	s += n.formatAddresses()
	facts := slices.DeleteFunc([]string{n.Platform, d.describeCode(id)},
		func(fact string) bool { return fact == "" })
	if len(facts) > 0 {
		s += " (" + strings.Join(facts, ", ") + ")"
	}
	return s
}

func (n Node) formatAddresses() string {
	if len(n.Addresses) == 0 {
		return ""
	}
	labels := make([]string, len(n.Addresses))
	for i, address := range n.Addresses {
		if labels[i] = FormatName(address); simpleAddress.MatchString(address) {
			labels[i] = address
		}
	}
	return " at " + strings.Join(labels, " and ")
}

// simpleAddress matches a host and port, which are shown whole.
var simpleAddress = regexp.MustCompile(`^[A-Za-z0-9._:\[\]-]{1,260}$`)

// describeCode compares the code of a node with that of the other trusted nodes.
func (d *Directory) describeCode(id string) string {
	n := d.Nodes[id]
	if n.Code == "" {
		return ""
	}
	others, same := 0, 0
	for otherID, other := range d.Nodes {
		if otherID == id || !other.Trusted {
			continue
		}
		if others++; other.Platform == n.Platform && other.Code == n.Code {
			same++
		}
	}
	code := "code " + escape.Line(shortID(n.Code))
	switch {
	case others == 0:
		return code
	case same == others:
		return "same code"
	case same == 0:
		return "different " + code + ", which no other trusted node runs"
	}
	return fmt.Sprintf("%s, as on %d of %d other trusted nodes", code, same, others)
}

// describeMentioned returns a sentence with the names of those whom an action lists by id, or "".
func (d *Directory) describeMentioned(a *Action, args Args) string {
	known := map[string]bool{}
	for _, f := range a.Fields {
		if f.Of == "" || strings.Contains(a.template, "{"+f.Name+"}") {
			continue
		}
		values, isList := args[f.Name].([]any)
		if !isList {
			values = []any{args[f.Name]}
		}
		for _, value := range values {
			if text, _ := value.(string); d.lookupName(normalizeIfID(text)) != "" {
				known[normalizeIfID(text)] = true
			}
		}
	}
	var list []string
	for _, id := range slices.Sorted(maps.Keys(known)) {
		list = append(list, NameWithID(d.lookupName(id), id))
	}
	if len(list) == 0 {
		return ""
	}
	return " It names " + strings.Join(list, ", ") + "."
}

// NeedsDirectory reports whether a Directory can add anything to the sentence of a step.
func (s *Step) NeedsDirectory() bool {
	a := Find(s.Name)
	return a != nil && (a.Name == Opening ||
		slices.ContainsFunc(a.Fields, func(f Field) bool { return f.Of != "" }))
}

// Opening is the action that opens a service, new or recovered.
const Opening = "transition_service_to_open"

// describeRecovery describes the opening of a recovered service.
func (d *Directory) describeRecovery(args Args) Step {
	s := "Ends a recovery: " + args.describeService("previous_service_identity") +
		" continues as " + args.describeService("next_service_identity") + "."
	if d.LastRetained != "" {
		s += " Transactions up to " + d.LastRetained + " are kept, and any later ones are lost."
	}
	return Step{Opening, "Open the service after a recovery", s}
}
