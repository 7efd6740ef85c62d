// members.go says which changes of the members have yet to be seen.

package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/governance/electorate"
	"concordat/governance/organisation"
	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/tools/follow"
	"concordat/node/tools/govern/roster"
)

const readinessPath = "/gov/recovery/readiness"

// followerTimeout is how long after its last check-in a follower counts as running.
const followerTimeout = 3 * follow.CheckInInterval

// usesFollowers reports whether members rely on followers at all.
func usesFollowers(r *readiness.Report) bool { return r.Rule || len(r.Followers) > 0 }

// listAbsent returns the active members whose followers are not known to be ready.
func listAbsent(r *readiness.Report) []string {
	return slices.DeleteFunc(slices.Clone(r.Electorate.Active), func(id string) bool {
		f := r.Followers[id]
		return f.Ready && f.AgeMillis < followerTimeout.Milliseconds()
	})
}

func nameMembers(r *readiness.Report, ids []string) string {
	const listed = 8
	var names []string
	for _, id := range ids[:min(len(ids), listed)] {
		names = append(names, quote(action.NameWithID(r.Members[id], id)))
	}
	if len(ids) > listed {
		names = append(names, fmt.Sprintf("and %d more", len(ids)-listed))
	}
	return strings.Join(names, ", ")
}

func (s *Summary) judgeMembers(f *Facts) {
	s.describeConsortium(f)
	r := f.Readiness
	if r == nil || !usesFollowers(r) {
		return
	}
	waiting, lasting := describeUnseen(r, f.listChanges(), f.Consortium.Former)
	s.Members = joinParts(cmp.Or(waiting, describeNewcomers(r)), lasting)
}

func joinParts(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), "; ")
}

// describeUnseen describes the oldest change that followers have yet to see, and the newest one
// that only a new authority settles. Each is "" if there is none.
//
// An organisation that has rotated its keys has not left: it has attested that the old ones are its
// own, and its follower has kept its memory. So it stands for its earlier member.
func describeUnseen(r *readiness.Report, changes []electorate.Change,
	former organisation.FormerList) (waiting, lasting string) {
	remembered := electorate.Remembered{}
	for id := range r.Members {
		remembered[id] = r.Followers[id].Seqno
	}
	var uncertain string
	for _, c := range changes {
		c.Former = slices.Clone(c.Former)
		for i, id := range c.Former {
			c.Former[i] = former.AfterRotations(id)
		}
		switch missing, needed := c.Missing(remembered); {
		case needed > len(missing):
			if r.AuthorityAt > 0 && r.AuthorityAt < c.At {
				lasting = describeLeftMajority(r, c, former)
			}
		case needed > 0 && c.Inexact:
			uncertain = fmt.Sprintf("it is unknown whether followers have seen the changes of the members up to transaction %d: no follower has confirmed them for %s, who should run `concordat follow`", c.At, nameMembers(r, missing))
		case needed > 0 && waiting == "":
			waiting = fmt.Sprintf("the change of the members in transaction %d has yet to be seen by the followers of %d of these members: %s; until then a majority of the former members can open an older copy of the ledger, which lacks the change, so have the named members run `concordat follow`", c.At, needed, nameMembers(r, missing))
		}
	}
	return cmp.Or(waiting, uncertain), lasting
}

// describeLeftMajority says who can open a copy from before a change, and what ends that.
func describeLeftMajority(r *readiness.Report, c electorate.Change,
	former organisation.FormerList) string {
	var names []string
	for _, id := range c.Former {
		if f := former.ByMember(id); f != nil {
			names = append(names, f.Describe())
		} else if _, stays := r.Members[id]; !stays {
			names = append(names, "member "+shortIDs([]string{id}))
		}
	}
	return fmt.Sprintf("the former members %s were a majority until transaction %d, so whoever has all their keys can reopen a copy of the ledger from before that transaction, and clients that trust ca_cert.pem would take it for the service. "+
		"If you distrust them, vote for `concordat gov new set_certificate_authority`, without --until, since an overlap keeps the old authority valid. That vote cuts off all clients: every client must get the new ca_cert.pem at once",
		strings.Join(names, " and "), c.At)
}

// describeNewcomers warns if too few followers run to see the next activation. One that has just
// died still seems to run, so each must also have confirmed the vote.
func describeNewcomers(r *readiness.Report) string {
	active, absent := r.Electorate.Active, listAbsent(r)
	hasNewcomer := len(r.Members) > len(active)
	for _, id := range active {
		if r.Followers[id].Seqno < r.Electorate.Written && !slices.Contains(absent, id) {
			absent = append(absent, id)
		}
	}
	if !hasNewcomer || 2*len(absent) <= len(active) {
		return ""
	}
	return fmt.Sprintf("too few followers keep up to see a new member become active, so a majority of the present members could open an older copy of the ledger afterwards, which lacks the new member: first have these members run `concordat follow`: %s", nameMembers(r, absent))
}

// seenTimeout is how long a command waits for followers that run, and seenInterval how often it
// asks.
const (
	seenTimeout  = 3 * time.Second
	seenInterval = 300 * time.Millisecond
)

// ChangeWarning returns what a member must know after its committed transaction. That is "" unless
// it wrote to the members, and followers have yet to see a change.
func ChangeWarning(ctx context.Context, c *client.Client, at ledger.Seqno) string {
	const unknown = "it is unknown whether followers have seen each change of the members: ask `concordat status`"
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := awaitLocalCommit(ctx, c, at)
	if ctx.Err() != nil {
		return unknown
	}
	if err != nil || !r.Electorate.Opened || r.Electorate.Written < at {
		return "" // CCF's nodes do not tell
	}
	former, _ := roster.FetchFormer(ctx, c) // CCF's nodes do not tell
	for deadline := time.Now().Add(seenTimeout); ; {
		r, err = fetchReadiness(ctx, c, readinessPath)
		if err != nil {
			return unknown
		}
		if !usesFollowers(r) {
			return ""
		}
		waiting, lasting := describeUnseen(r, r.Electorate.Changes, former)
		waiting = cmp.Or(waiting, describeNewcomers(r))
		if waiting == "" || !isFollowerBehind(r, at) || time.Now().After(deadline) {
			return joinParts(waiting, lasting)
		}
		_ = retry.Sleep(ctx, seenInterval) // the next request fails too
	}
}

// awaitLocalCommit returns a node's own report, once that covers a seqno. A backup learns of a
// commit later than the client whose requests it forwards.
func awaitLocalCommit(ctx context.Context, c *client.Client,
	at ledger.Seqno) (*readiness.Report, error) {
	const interval = 20 * time.Millisecond
	for {
		r, err := fetchReadiness(ctx, c, readinessPath+"?local=true")
		if err != nil || r.Committed >= at || len(r.Members) == 0 {
			return r, err
		}
		_ = retry.Sleep(ctx, interval) // the next request fails too
	}
}

// isFollowerBehind reports whether a follower that runs has yet to report a seqno.
func isFollowerBehind(r *readiness.Report, at ledger.Seqno) bool {
	absent := listAbsent(r)
	return slices.ContainsFunc(r.Electorate.Active, func(id string) bool {
		return r.Followers[id].Seqno < at && !slices.Contains(absent, id)
	})
}

func fetchReadiness(ctx context.Context, c *client.Client, path string) (*readiness.Report, error) {
	r := new(readiness.Report)
	if err := c.GetJSON(ctx, path, r); err != nil {
		return nil, err
	}
	return r, nil
}
