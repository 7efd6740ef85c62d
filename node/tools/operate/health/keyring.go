// keyring.go says who has the keyring of erasable data, and who keeps erasures from being complete.

package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/ledger/base/escape"
	"concordat/ledger/keyring"
	"concordat/ledger/refusal"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/guard"
)

// reportDelay is how long holders may take to remove an expired file and to report that.
const reportDelay = 10 * time.Minute

// Erasures are the numbers of a service whose members voted for set_erasure.
type Erasures struct {
	Total      uint64 `json:"total"`
	Incomplete uint64 `json:"incomplete"`
	Limit      uint64 `json:"limit"`
	// ByRecoveries counts those of Total whose keys were missing in a recovery.
	ByRecoveries uint64 `json:"by_recoveries,omitempty"`
	// RetainedBy has those who have not reported that their older keyrings are gone.
	RetainedBy []Retainer `json:"retained_by,omitempty"`
}

// Retainer is an organisation, a node or a backup that may still have an erased key.
type Retainer struct {
	Name string `json:"name"`
	// Since is the time of the oldest such erasure.
	Since   time.Time `json:"since"`
	Overdue bool      `json:"overdue"`
}

// fetchKeyring leaves it unknown behind a gateway that does not pass the route on.
func (f *Facts) fetchKeyring(ctx context.Context, c *client.Client) (err error) {
	f.Keyring, err = c.Keyring(ctx)
	if e, ok := errors.AsType[*client.ServiceError](err); ok &&
		(e.Code == "" || e.Code == refusal.CodeServiceClosed) {
		f.IsKeyringClosed = e.Code != ""
		return nil
	}
	return err
}

func (s *Summary) judgeKeyring(f *Facts, now time.Time) {
	if f.IsKeyringClosed && slices.Contains(f.Upgrade.Features, "erasure") {
		s.Keyring = "unknown, since the service is closed to unauthorised clients: name a key with --reader-key"
		s.report(Notice, "its keyring is not checked")
	}
	k := f.Keyring
	switch {
	case k == nil || !k.Enabled:
	case k.Record == nil || !k.Record.Ready:
		s.Keyring = "not ready: apps can seal once more than half of the nodes have stored it"
		s.report(NotReady, "its keyring is not ready")
		s.judgeKeyringDisks(k)
	case k.MissingKeys() > 0:
		s.judgeMissingKeys(k)
		s.judgeKeyringDisks(k)
	case !slices.ContainsFunc(k.Nodes, func(n keyring.NodeStatus) bool { return n.Loaded }):
		s.judgeMissingKeyring(k)
		s.judgeKeyringDisks(k)
	default:
		s.Keyring = joinParts(s.judgeKeyringNodes(k), s.judgeKeyringCopies(k),
			s.judgeErasures(f, now), s.judgeSubjects(k))
	}
}

func (s *Summary) judgeMissingKeys(k *keyring.Status) {
	subjects := escape.Plural(k.MissingKeys(), "subject", "subjects")
	s.Keyring = "incomplete: the nodes' files are of another recovery, and have no key for " +
		subjects + " that nobody has erased; calls on sealed data get 503"
	s.report(NotReady, "its keyring is incomplete")
	s.addTask("an operator has to copy older files of the keyring, from a follower or a backup, into a node's folder keyring; only if nobody has one, members erase %s, and keep all others, with %s",
		subjects, witness.KeyringGap{LossID: quote(k.Record.LossID())}.Vote())
}

func (s *Summary) judgeMissingKeyring(k *keyring.Status) {
	problem, condition := "no node has loaded its keyring", "if that lasts, "
	gap := guard.FindKeyringGap(*k.Record, k.Nodes)
	switch {
	case gap == nil:
		s.Keyring = "not loaded yet, although a node has a file of it"
	case gap.Unknown != "":
		s.Keyring = "not found yet: " + quote(gap.Unknown)
	default:
		s.Keyring, problem, condition = "LOST: no node has a file of it", "its keyring is LOST", ""
	}
	s.Keyring += "; calls on sealed data get 503"
	s.report(NotReady, problem)
	if gap == nil {
		s.addTask("if that lasts, the primary's log says what it waits for")
		return
	}
	s.addTask("%san operator has to copy the folder keyring of a follower or a backup beside a node's ledger; only if nobody has one, members give up the sealed data with %s",
		condition, witness.KeyringGap{LossID: quote(k.Record.LossID())}.Vote())
}

func (s *Summary) judgeKeyringNodes(k *keyring.Status) string {
	loaded := 0
	for _, n := range k.Nodes {
		if n.Loaded {
			loaded++
		} else if !n.Silent {
			node := "node " + shortIDs([]string{n.NodeID})
			s.report(NotReady, node+" lacks the keyring")
			s.addTask("%s answers calls on sealed data with 503 until it has fetched the keyring: if that lasts, read its log", node)
		}
	}
	s.judgeKeyringDisks(k)
	return fmt.Sprintf("on %d of %d nodes", loaded, len(k.Nodes))
}

func (s *Summary) judgeKeyringDisks(k *keyring.Status) {
	for _, n := range k.Nodes {
		fault := "has a damaged file of the keyring"
		task := "its operator has to check its log, and the disk of keyring.directory"
		switch {
		case n.DiskError:
			fault = "cannot read, write or remove its files of the keyring"
		case len(n.Damaged) > 0:
		case len(n.Foreign) > 0:
			fault = "has the keyring of another service in its folder"
			task = "its operator has to give each node its own keyring.directory, or delete " + n.Foreign[0].String() + " if that service is gone"
		default:
			continue
		}
		fault = "node " + shortIDs([]string{n.NodeID}) + " " + fault
		s.report(Notice, fault)
		s.addTask("%s: %s", fault, task)
	}
}

// judgeKeyringCopies looks for a file that would survive the loss of all nodes' disks.
func (s *Summary) judgeKeyringCopies(k *keyring.Status) string {
	var files []keyring.Name
	for _, n := range k.Nodes {
		files = append(files, n.BackupFiles...)
	}
	for _, m := range k.Members {
		if m.Report != nil {
			files = append(files, m.Report.Files...)
		}
	}
	if slices.ContainsFunc(files, k.Record.Fits) {
		return "a follower or backup has a copy"
	}
	s.report(Notice, "no follower or backup has reported a copy of its keyring")
	s.addTask("somebody has to run a follower or `concordat backup run`: all sealed data is lost with the last copy of the keyring")
	return "NO follower or backup has reported a copy"
}

func (s *Summary) judgeErasures(f *Facts, now time.Time) string {
	k := f.Keyring
	e := &Erasures{
		Total: k.Erasures, Incomplete: k.Erasures - min(k.Completed, k.Erasures),
		Limit: k.MaxErasures, ByRecoveries: k.ErasedByRecoveries, RetainedBy: s.judgeRetainers(f,
			now),
	}
	s.Erasures = e
	text := escape.Plural(e.Total, "erasure", "erasures")
	if e.ByRecoveries > 0 {
		text += fmt.Sprintf(" (%d by a recovery whose keyring lacked those subjects)", e.ByRecoveries)
	}
	if e.Incomplete == 0 {
		return text
	}
	text += fmt.Sprintf(", %d not complete (grace period: %s)", e.Incomplete,
		action.FormatPeriod(k.Record.Grace))
	var names []string
	for _, r := range e.RetainedBy {
		names = append(names, r.Name)
	}
	if len(names) > 0 {
		text += "; older keyrings may be left with " + quote(strings.Join(names, ", "))
	}
	return text
}

// judgeSubjects warns from two thirds of the limit on, as the alert does.
func (s *Summary) judgeSubjects(k *keyring.Status) string {
	switch {
	case k.MaxSubjects == 0 || 3*k.Subjects < 2*k.MaxSubjects:
		return ""
	case k.Subjects >= k.MaxSubjects:
		s.report(NotReady, "its keyring takes no new subject")
	default:
		s.report(Notice, "its keyring fills up")
	}
	s.addTask("the app has to erase the subjects that it no longer needs, so that new ones get a key")
	return fmt.Sprintf("%d of at most %d subjects", k.Subjects, k.MaxSubjects)
}

// judgeRetainers warns only after the time for which keyring.Expired may retain a key.
func (s *Summary) judgeRetainers(f *Facts, now time.Time) (list []Retainer) {
	grace := time.Duration(f.Keyring.Record.Grace) * time.Second
	add := func(name string, seconds uint64, remedy string) {
		if seconds == 0 {
			return
		}
		since := time.Unix(int64(seconds), 0).UTC()
		isOverdue := now.Sub(since) > grace+grace/8+reportDelay
		if list = append(list, Retainer{name, since, isOverdue}); isOverdue {
			s.report(Notice, "an erasure is overdue")
			s.addTask("%s may still have a key that was erased at %s: %s", name,
				since.Format(time.RFC3339), remedy)
		}
	}
	for _, m := range f.Keyring.Members {
		add(f.Organisations.MemberLabel(m.MemberID), m.RetainsSince,
			"it has to run its follower, or to remove its older files and run `concordat gov report-keyring`")
		for _, b := range m.Backups {
			add(f.Organisations.MemberLabel(m.MemberID)+"'s backup "+quote(b.Label), b.RetainsSince,
				"its owner has to run `concordat backup run`, or `concordat backup retire --label` if it is gone")
		}
	}
	for _, n := range f.Keyring.Nodes {
		add(f.Organisations.NodeLabel(n.NodeID), n.RetainsSince,
			"its operator has to start it, or to fix its disk")
	}
	return list
}
