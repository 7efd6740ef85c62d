package ledgercheck

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/recover/backup"
)

// Mark is a committed signature transaction that this machine has seen. A ledger that was cut short
// agrees with itself, and only a mark shows the cut.
type Mark struct {
	ID   ledger.TxID
	Root ledger.Digest // that the transaction signed; zero if unknown
	// Source says who has seen it, as the subject of a sentence.
	Source string
	// Keys has the ids of the service's key, and of those that it was verified under. The mark says
	// nothing about a ledger that is known by none of them.
	Keys []string
	// IsOfCopy: the mark is the end of this very copy, which is known to be older than the others.
	IsOfCopy bool
}

// Knowledge is where a user's marks are.
type Knowledge struct {
	Follower *memdir.Memory
	// FollowerCert is the PEM certificate under which the follower runs, nil if unknown.
	FollowerCert []byte
	Notes        backup.Notes
}

// Marks returns the follower's root and the ends of backups, except those whose loss the member has
// accepted. Call it before the ledger in dirs is read, which may grow meanwhile.
func (k *Knowledge) Marks(dirs []string) (marks []Mark, err error) {
	root, err := k.Follower.Root()
	var losses []*witness.Loss
	if err == nil {
		losses, err = k.Follower.Losses()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return nil, fmt.Errorf("the memory of your follower: %w", err)
	}
	if err == nil && !isLost(losses, root.Service, root.ID) {
		marks = append(marks, Mark{
			ID: root.ID, Root: root.Digest, Source: "your follower",
			Keys: append(backup.KeyIDs(k.FollowerCert), root.Service),
		})
	}
	notes, err := k.Notes.All()
	for _, n := range notes {
		m := Mark{ID: n.Last, Keys: append(n.Trusted, n.Service), IsOfCopy: n.IsRestored}
		switch {
		case n.IsRestored && hasPath(dirs, n.Place):
			m.Source = "the backup that you restored here"
		case n.IsRestored || isLost(losses, n.Service, n.Last):
			continue
		default:
			m.Source = "your backup " + strings.Join(strings.Split(n.Place, "\n"), " ")
		}
		marks = append(marks, m)
	}
	return marks, err
}

func isLost(losses []*witness.Loss, service string, id ledger.TxID) bool {
	return slices.ContainsFunc(losses, func(l *witness.Loss) bool {
		return l.From <= id.Seqno && (l.Of == service ||
			slices.ContainsFunc(l.Earlier, func(r witness.Reign) bool { return r.Of == service }))
	})
}

func hasPath(dirs []string, absolute string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		path, err := filepath.Abs(dir)
		return err == nil && path == absolute
	})
}

// sightings has what an audit has read at the seqnos of marks.
type sightings map[ledger.Seqno]Mark

func newSightings(marks []Mark) sightings {
	s := sightings{}
	for _, m := range marks {
		s[m.ID.Seqno] = Mark{}
	}
	return s
}

func (s sightings) observe(seen audit.Seen) {
	if _, isWanted := s[seen.Seqno]; !isWanted || seen.Entry == nil {
		return
	}
	found := Mark{ID: seen.Entry.ID()}
	if seen.Tree != nil {
		tree := seen.Tree.Frontier()
		found.Root = tree.Root()
	}
	s[seen.Seqno] = found
}

// compare returns how a ledger that verifies falls short of a mark, or "".
func (s sightings) compare(m Mark, r *audit.Report) string {
	found := s[m.ID.Seqno]
	switch {
	case m.ID.Seqno > r.LastSigned.Seqno:
		return fmt.Sprintf("%s has transaction %s, yet the ledger is signed up to %s only",
			m.Source, m.ID, r.LastSigned)
	case found.ID != m.ID || !m.Root.IsZero() && found.Root != m.Root:
		return fmt.Sprintf("%s has transaction %s, yet the ledger has another history there",
			m.Source, m.ID)
	}
	return ""
}

// selectMarks returns those with which a ledger that verifies under a certificate can be compared.
func selectMarks(marks []Mark, r *audit.Report, cert []byte) (selected []Mark) {
	known := backup.KeyIDs(cert)
	for _, p := range r.Parts {
		known = append(known, p.KeyID)
	}
	isKnown := func(id string) bool { return id != "" && slices.Contains(known, id) }
	for _, m := range marks {
		switch {
		case !slices.ContainsFunc(m.Keys, isKnown) || m.ID.Seqno < r.First.Seqno:
		case m.IsOfCopy:
			return []Mark{m}
		default:
			selected = append(selected, m)
		}
	}
	return selected
}
