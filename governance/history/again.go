package history

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

const (
	// sendingTime is how long after its signature a request usually reaches the node, at most.
	sendingTime = time.Minute
	// afterAnyTimeLock stands for any longer delay, such as that of a request signed in a vault.
	afterAnyTimeLock = 100 * 365 * 24 * time.Hour
)

// replay runs the scripts again, on the state that the service had, and compares the results.
// Earlier releases did not record the time that scripts saw. It was after the signature.
func (x *entry) replay(c *change, req *cose.Request) {
	if x.r.replay == nil || x.event.Kind != Proposal && x.event.Kind != Ballot {
		return
	}
	text, _ := x.now(tables.ProposalsTable, c.id)
	q := Question{
		New: c.isNew, Proposal: c.id, Text: string(text), Info: c.before, Recorded: x.ws,
		Older: x.event.Signature == OlderForm, Time: x.signedTime(req),
	}
	q.Info.Ballots = c.after.Ballots
	if len(c.newBallots) > 0 {
		q.Caster = c.newBallots[0]
	}
	x.cell(tables.ScriptInputsTable, &q.Inputs)
	x.recordedTimes(q)
	x.askAtPossibleTimes(c, q)
}

// askAtPossibleTimes asks about an entry. If that fails for lack of a recorded time, it tries later
// times, and keeps the first verdict unless one of them explains the entry.
func (x *entry) askAtPossibleTimes(c *change, q Question) {
	before := *x.event
	before.Remarks = slices.Clip(before.Remarks) // each attempt appends to a copy
	before.Discrepancies = slices.Clip(before.Discrepancies)
	explained := func() bool { return len(x.event.Discrepancies) == len(before.Discrepancies) }
	if a := x.ask(c, q); explained() || !a.Assumed || q.Older {
		return
	}
	first, signed := *x.event, q.Time
	for _, delay := range []time.Duration{sendingTime, afterAnyTimeLock} {
		*x.event, q.Time = before, signed.Add(delay)
		if x.ask(c, q); !explained() {
			continue
		}
		if delay > sendingTime && x.stopped == nil {
			x.remark("scripts read a clock that the entry does not record: they give this result only if the request arrived long after the member's signature")
		}
		return
	}
	*x.event = first
}

// signedTime returns the time of the request's signature. The older form has none: then it is the
// start of the service's certificate.
func (x *entry) signedTime(req *cose.Request) time.Time {
	if req != nil && req.HasCreatedAt {
		return time.Unix(int64(min(req.CreatedAt, maxStamp)), 0)
	}
	if cert, err := keys.ParseCertPEM([]byte(x.service(x.old).Cert)); err == nil {
		return cert.NotBefore
	}
	return time.Unix(0, 0)
}

// clockSkew is how far a recorded time may be from that of the request without a remark.
const clockSkew = 24 * time.Hour

// recordedTimes points out a node's clock that disagrees with the member's. The host sets it.
func (x *entry) recordedTimes(q Question) {
	for _, script := range slices.Sorted(maps.Keys(q.Inputs)) {
		if ms := q.Inputs[script].Time; ms != nil &&
			time.UnixMilli(*ms).Sub(q.Time).Abs() > clockSkew {
			x.remark("scripts read the node's clock, which said %s: that is more than a day from the time of the member's signature",
				time.UnixMilli(*ms).UTC().Format(time.RFC3339))
			return
		}
	}
}

// ask puts one question to the replayer, and judges its answer.
func (x *entry) ask(c *change, q Question) Answer {
	if x.stopped = x.ctx.Err(); x.stopped != nil {
		return Answer{}
	}
	q.Tx = x.r.state.store.Begin()
	defer q.Tx.Release()
	a, err := x.r.replay.Replay(x.ctx, q)
	switch {
	case err == nil:
		x.judge(c, q, a)
		return a
	case x.ctx.Err() != nil:
		x.stopped = x.ctx.Err()
	case errors.Is(err, ErrNoVerdict):
		x.stopped = fmt.Errorf("transaction %v: %w", x.id, err)
	default:
		x.wrong("its scripts cannot be run again: %v", err)
	}
	return Answer{}
}

func (x *entry) judge(c *change, q Question, a Answer) {
	if why := a.Gone + a.Refused; q.Older && why != "" {
		x.remark("not run again to the end: scripts of that release call a function that no longer exists (%s)",
			firstLine(why))
		if a.Refused != "" || a.State == tables.Accepted && a.Writes == nil {
			x.unproven(c)
		}
	} else {
		x.event.Replayed = true
	}
	if a.Refused == "" {
		x.compare(c, a)
	} else if !q.Older {
		x.wrong("run again, the request is refused: %s", firstLine(a.Refused))
	}
}

// unproven counts a decision that only the ledger's own word supports.
func (x *entry) unproven(c *change) {
	if c.after.State != tables.Open {
		x.r.summary.Unproven++
	}
}

// Record writes the rows that a service has written before it asks for a decision.
func (q *Question) Record() error {
	for _, table := range []string{
		tables.ProposalsTable, tables.CoseHistoryTable, tables.RecentProposalsTable,
	} {
		m, _ := q.Recorded.Map(table)
		for _, w := range m.Writes {
			q.Tx.Map(table).Put(w.Key, w.Value)
		}
		for _, k := range m.Removes {
			// closed proposals are forgotten after the decision
			if table == tables.RecentProposalsTable {
				q.Tx.Map(table).Delete(k)
			}
		}
	}
	q.applicationRows()
	return tables.ProposalsInfo.Put(q.Tx, q.Proposal, q.Info)
}

// applicationRows writes rows where the entry removes rows of applications, because a reader does
// not keep their tables. So an action that clears a table removes the same rows. Scripts of members
// cannot read them, and rows that they leave alone do not count as removed.
func (q *Question) applicationRows() {
	for _, m := range q.Recorded {
		if framework(m.Name) || !ledger.IsPublic(m.Name) {
			continue
		}
		for _, k := range m.Removes {
			q.Tx.Map(m.Name).Put(k, []byte{0})
		}
	}
}

// compare compares the recorded outcome with that of the replay.
func (x *entry) compare(c *change, a Answer) {
	if a.State != c.after.State {
		x.wrong("the proposal is recorded as %s; by the constitution in force it is %s",
			c.after.State, a.State)
		return
	}
	for _, voter := range a.Unrepeated {
		x.remark("the ballot of member %s cannot be repeated: it depends on a clock, random numbers or the limits of a machine. The other ballots %s",
			short(voter), pick(a.State == tables.Open, "leave the proposal open", "decide alone"))
	}
	for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
		was, is := outcome(voter, c.after.FinalVotes, c.after.VoteFailures),
			outcome(voter, a.Votes, a.Failures)
		if x.event.Kind == Ballot && voter == x.event.MemberID && x.event.Vote == "" &&
			!slices.Contains(a.Unrepeated, voter) {
			x.event.Vote = is
		}
		if c.after.State != tables.Open && was != is {
			x.wrong("the ballot of member %s is recorded as %s; run again, it is %s",
				short(voter), was, is)
		}
	}
	if a.State == tables.Accepted && a.Writes == nil {
		return
	}
	x.compareWrites(a)
	if a.State != tables.Accepted {
		return
	}
	x.compareSecrets(a)
}

// compareSecrets compares what only a node can write with what the proposal asks of it.
func (x *entry) compareSecrets(a Answer) {
	_, recorded := x.ws.Single(tables.EncryptedSecretsTable)
	if recorded = recorded && !x.unsealed(); recorded != a.NewSecret {
		x.wrong("%s", pick(recorded,
			"the entry has a new ledger secret, which the proposal does not ask for",
			"the proposal asks for a new ledger secret, the entry has none"))
	}
	if _, recorded := x.ws.Single(tables.RecoverySharesTable); recorded != a.NewShares {
		x.wrong("%s", pick(recorded,
			"the entry deals new recovery shares, which the proposal does not ask for",
			"the proposal asks for new recovery shares, the entry has none"))
	}
}

func outcome(voter string, votes map[string]bool, failures map[string]tables.ScriptFailure) string {
	if yes, ok := votes[voter]; ok {
		return pick(yes, Yes, No)
	}
	if _, ok := failures[voter]; ok {
		return Failed
	}
	return "not counted"
}

// incomparable reports whether a replay cannot make the rows of a table: they have keys, random
// numbers, code for another engine, or the wording of an exception. The tables of proposals are
// compared in other ways.
func incomparable(table string) bool {
	switch table {
	case tables.ModulesBytecode, tables.ModulesEngine, tables.ProposalsTable,
		tables.ProposalsInfoTable, tables.HistoryTable:
		return true
	}
	return strings.HasPrefix(table, internalPrefix) || !ledger.IsPublic(table)
}

const internalPrefix = tables.FrameworkPublicPrefix + "internal."

// compareWrites checks that an accepted proposal does what it says and nothing else.
func (x *entry) compareWrites(a Answer) {
	was, is := x.flat(x.ws), x.flat(a.Writes)
	if a.GeneratedKey {
		x.remark("the constitution generated a secret key: the rows of its own tables cannot be repeated, and are not compared")
		maps.DeleteFunc(was, inCustomTable)
		maps.DeleteFunc(is, inCustomTable)
	}
	for _, key := range slices.Sorted(maps.Keys(was)) {
		value, ok := is[key]
		switch {
		case !ok:
			x.wrong("the entry %s, which the proposal does not do", rowText(key, was[key]))
		case bytes.Equal(value, was[key]):
		case sameJSON(key, value, was[key]):
			x.remark("the entry %s; carried out again, the proposal writes the same JSON in other bytes",
				rowText(key, was[key]))
		default:
			x.wrong("the entry %s; carried out again, the proposal gives it another value",
				rowText(key, was[key]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(is)) {
		if _, ok := was[key]; !ok {
			x.wrong("the proposal %s, the entry does not", rowText(key, is[key]))
		}
	}
}

// inCustomTable reports whether a row of flat is in a table that a constitution made up.
func inCustomTable(row string, _ []byte) bool {
	table, _, _ := strings.Cut(row, "\x00")
	_, known := tables.Find(table)
	return !known
}

// sameJSON reports whether two rows of a framework table of JSON differ only in blanks, escapes and
// the order of members.
func sameJSON(key string, a, b []byte) bool {
	name, _, _ := strings.Cut(key, "\x00")
	table, _ := tables.Find(name)
	x, errA := jsondoc.Parse(a)
	y, errB := jsondoc.Parse(b)
	return table.Check != nil && errA == nil && errB == nil &&
		bytes.Equal(x.Canonical().Append(nil), y.Canonical().Append(nil)) &&
		maps.Equal(countTokens(a), countTokens(b))
}

// countTokens counts the tokens of valid JSON. They keep what the canonical form drops: the first
// value of a repeated name, and the last digits of a long number.
func countTokens(text []byte) map[json.Token]int {
	counts, d := map[json.Token]int{}, json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		counts[token]++
	}
	return counts
}

// rowText names what a write set does to one row.
func rowText(k string, value []byte) string {
	table, key, _ := strings.Cut(k, "\x00")
	return fmt.Sprintf("%s row %.80q of %s", pick(value == nil, "removes", "writes"), key, table)
}

// flat returns the rows that a write set really changes as one map. A removed row is nil.
func (x *entry) flat(ws ledger.WriteSet) map[string][]byte {
	out := map[string][]byte{}
	for _, m := range ws {
		if incomparable(m.Name) {
			continue
		}
		for _, w := range m.Writes {
			out[m.Name+"\x00"+string(w.Key)] = append([]byte{}, w.Value...)
		}
		for _, k := range m.Removes {
			if _, there := x.old(m.Name, string(k)); there || !framework(m.Name) {
				out[m.Name+"\x00"+string(k)] = nil
			}
		}
	}
	return out
}
