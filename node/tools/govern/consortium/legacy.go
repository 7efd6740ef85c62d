// legacy.go decides what an expulsion does about the access that the leaver has arranged: its
// readers, grants, users and issuers. The ledger says who proposed each, but not whose it is. So
// only what bears the leaver's name or key ends by itself, and members hear of the rest.

package consortium

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/organisation"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/recover/backup"
)

// DefaultSearchTime bounds the reading of the ledger, because an expulsion may be urgent.
const DefaultSearchTime = 2 * time.Minute

// LegacyTerms say how to deal with a leaver's access.
type LegacyTerms struct {
	SearchTime time.Duration
	// EndsAll also ends what the leaver has proposed for others.
	EndsAll bool
}

// Legacy is the access that a leaver has proposed, or that bears its name.
type Legacy struct {
	leaver       string
	ended, stays []founding.Access
	// fault is why the ledger was not read to its end. Both lists are empty then.
	fault error
}

func (s *state) findLegacy(ctx context.Context, c *client.Client, leaver *organisation.Organisation,
	t LegacyTerms) *Legacy {
	ctx, cancel := context.WithTimeout(ctx, t.SearchTime)
	defer cancel()
	all, err := founding.FindAccess(ctx, &backup.Remote{Client: c})
	if err != nil {
		return &Legacy{leaver: leaver.Name, fault: err}
	}
	return s.sortLegacy(all, leaver, t.EndsAll)
}

func (s *state) sortLegacy(all []founding.Access, leaver *organisation.Organisation,
	endsAll bool) *Legacy {
	i := slices.IndexFunc(s.members, func(m client.MemberInfo) bool {
		return m.ID == leaver.MemberID
	})
	l, ownKeys := &Legacy{leaver: s.nameOf(i)}, keyIDs("", s.members[i].Cert, leaver.OperatorCert)
	for _, a := range all {
		isProposed := a.ProposerID == leaver.MemberID || a.Proposer != "" && a.Proposer == leaver.Name
		isNamed := slices.ContainsFunc(listLabels(a), func(label string) bool {
			return s.findBearer(label) == i
		})
		hasKey := false
		for id := range keyIDs("", a.Cert) {
			hasKey = ownKeys[id]
		}
		switch {
		case hasKey, isProposed && (isNamed || endsAll),
			a.Kind == founding.AuthorityAccess && strings.EqualFold(a.Key, l.leaver):
			l.ended = append(l.ended, a)
		case isProposed || isNamed:
			l.stays = append(l.stays, a)
		}
	}
	return l
}

// listLabels returns the texts of some access that may name an organisation.
func listLabels(a founding.Access) (labels []string) {
	switch a.Kind {
	case founding.IssuerAccess:
		if u, err := url.Parse(a.Key); err == nil {
			labels = strings.Split(u.Hostname(), ".")
		}
	case founding.ReaderAccess, founding.AuthorityAccess:
		labels = []string{a.Key}
	}
	if cert, err := keys.ParseCertPEM([]byte(a.Cert)); err == nil {
		labels = slices.Concat(labels, cert.Subject.Organization, []string{cert.Subject.CommonName})
	}
	return labels
}

// findBearer returns the index of the member with whose name a label begins, or -1. The longest
// name counts, so "bank-a-monitor" is not that of "bank".
func (s *state) findBearer(label string) int {
	asWords := strings.NewReplacer(".", "-", "_", "-", " ", "-")
	found, length := -1, 0
	for i := range s.members {
		name := asWords.Replace(strings.ToLower(s.nameOf(i)))
		if len(name) > length &&
			strings.HasPrefix(asWords.Replace(strings.ToLower(label))+"-", name+"-") {
			found, length = i, len(name)
		}
	}
	return found
}

func (l *Legacy) steps() (steps []Step) {
	for _, a := range l.ended {
		steps = append(steps, Step{a.Kind.Removal, map[string]any{a.Kind.Argument: a.Key}})
	}
	return steps
}

func describeAccess(a founding.Access) string {
	const maxNameBytes = 100
	name := a.Key
	if a.Kind == founding.UserAccess {
		name = fmt.Sprintf("%s %.8s", client.NameIn(a.Cert), a.Key)
	}
	return a.Kind.Noun + " " + action.Quote(escape.Truncate(name, maxNameBytes))
}

// Lines returns one sentence for each access, and those that stay first.
func (l *Legacy) Lines() (lines []string) {
	leaver := action.FormatName(l.leaver)
	if l.fault != nil {
		return []string{"The ledger was not read to its end, so the readers, grants, users and issuers of " + leaver + " are unknown, and all stay. `concordat gov expel --search-time` reads for longer."}
	}
	for _, a := range l.stays {
		lines = append(lines, fmt.Sprintf("The %s STAYS, although %s proposed it or it has that name: %s ends it.", describeAccess(a), leaver, a.Kind.Removal))
	}
	for _, a := range l.ended {
		lines = append(lines, fmt.Sprintf("The %s ends with %s.", describeAccess(a), leaver))
	}
	return lines
}

// Fault returns why the ledger was not read to its end, or nil.
func (l *Legacy) Fault() error { return l.fault }

// AddTo returns a note whose reason also has the lines, as far as they fit. So voters see them
// without reading the ledger.
func (l *Legacy) AddTo(note action.Note) action.Note {
	lines := l.Lines()
	for kept := min(len(lines), action.MaxReasonLines); len(lines) > 0 && kept >= 0; kept-- {
		parts := slices.Concat([]string{note.Reason}, lines[:kept])
		if kept < len(lines) {
			parts = append(parts, fmt.Sprintf("And %d more, which `concordat gov expel --dry-run` lists.", len(lines)-kept))
		}
		reason := strings.TrimSpace(strings.Join(parts, "\n"))
		longer := action.Note{Title: note.Title, Reason: reason}
		if longer.Validate() == nil {
			return longer
		}
	}
	return note
}
