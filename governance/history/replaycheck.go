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

	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

const (
	// usualSendDelay is how long after its signature a request usually reaches the node, at most.
	usualSendDelay = time.Minute
	// timeLockDelay stands for any longer delay, such as that of a request signed in a vault.
	timeLockDelay = 100 * 365 * 24 * time.Hour
)

// replayScripts runs the scripts again, on the state that the service had, and compares the
// results. Earlier releases did not record the time that scripts saw. It was after the signature.
func (x *entryCheck) replayScripts(c *proposalChange, req *cose.Request) {
	if x.r.replayer == nil || x.event.Kind != Proposal && x.event.Kind != Ballot {
		return
	}
	text, _ := x.rowAfter(tables.ProposalsTable, c.id)
	q := ReplayRequest{
		New: c.isNew, Proposal: c.id, Text: string(text), Info: c.before, Recorded: x.ws,
		OlderForm: x.event.Signature == OlderForm, Time: x.signedTime(req),
	}
	q.Info.Ballots = c.after.Ballots
	if len(c.newBallots) > 0 {
		q.Caster = c.newBallots[0]
	}
	x.decodeWrittenCell(tables.ScriptInputsTable, &q.Inputs)
	x.checkRecordedTimes(q)
	x.replayAtPossibleTimes(c, q)
}

// replayAtPossibleTimes replays an entry. If that fails for lack of a recorded time, it tries
// later times, and keeps the first verdict unless one of them explains the entry.
func (x *entryCheck) replayAtPossibleTimes(c *proposalChange, q ReplayRequest) {
	before := *x.event
	before.Remarks = slices.Clip(before.Remarks) // each attempt appends to a copy
	before.Discrepancies = slices.Clip(before.Discrepancies)
	explained := func() bool { return len(x.event.Discrepancies) == len(before.Discrepancies) }
	if a := x.runReplay(c, q); explained() || !a.Assumed || q.OlderForm {
		return
	}
	first, signed := *x.event, q.Time
	for _, delay := range append(x.departureDelays(signed), usualSendDelay, timeLockDelay) {
		*x.event, q.Time = before, signed.Add(delay)
		if x.runReplay(c, q); !explained() {
			continue
		}
		if delay > usualSendDelay && x.abortErr == nil {
			x.addRemark("scripts read a clock that the entry does not record: they give this result only if the request arrived long after the member's signature")
		}
		return
	}
	*x.event = first
}

// departureDelays returns how long after a signature the entry says that a member left, if one did.
// The constitution took that time from the node's clock.
func (x *entryCheck) departureDelays(signed time.Time) []time.Duration {
	for _, r := range x.changedRows(tables.FormerMembersTable) {
		var row organisation.Former
		_ = jsondoc.Unmarshal(r.after, &row) // describeFormerMember reports a bad row
		left, err := time.Parse(time.RFC3339, row.Left)
		if err == nil && row.ProposalID == x.event.Proposal {
			return []time.Duration{left.Sub(signed)}
		}
	}
	return nil
}

// signedTime returns the time of the request's signature. The older form has none: then it is the
// start of the service's certificate.
func (x *entryCheck) signedTime(req *cose.Request) time.Time {
	if req != nil && req.HasCreatedAt {
		return time.Unix(int64(min(req.CreatedAt, maxTimestamp)), 0)
	}
	if cert, err := keys.ParseCertPEM([]byte(x.serviceInfo(x.rowBefore).Cert)); err == nil {
		return cert.NotBefore
	}
	return time.Unix(0, 0)
}

// clockSkew is how far a recorded time may be from that of the request without a remark.
const clockSkew = 24 * time.Hour

// checkRecordedTimes points out a node's clock that disagrees with the member's. The host sets it.
func (x *entryCheck) checkRecordedTimes(q ReplayRequest) {
	for _, script := range slices.Sorted(maps.Keys(q.Inputs)) {
		if ms := q.Inputs[script].Time; ms != nil &&
			time.UnixMilli(*ms).Sub(q.Time).Abs() > clockSkew {
			x.addRemark("scripts read the node's clock, which said %s: that is more than a day from the time of the member's signature",
				time.UnixMilli(*ms).UTC().Format(time.RFC3339))
			return
		}
	}
}

// runReplay sends one request to the replayer, and checks its result.
func (x *entryCheck) runReplay(c *proposalChange, q ReplayRequest) ReplayResult {
	if x.abortErr = x.ctx.Err(); x.abortErr != nil {
		return ReplayResult{}
	}
	q.Tx = x.r.state.store.Begin()
	defer q.Tx.Release()
	a, err := x.r.replayer.Replay(x.ctx, q)
	switch {
	case err == nil:
		x.checkReplayResult(c, q, a)
		return a
	case x.ctx.Err() != nil:
		x.abortErr = x.ctx.Err()
	case errors.Is(err, ErrNotRun):
		x.addRemark("%v", ErrNotRun)
		x.event.NotRun = c.after.State != tables.Open
		x.countUnproven(c)
	case errors.Is(err, ErrNoVerdict):
		x.abortErr = fmt.Errorf("transaction %v: %w", x.id, err)
	default:
		x.addDiscrepancy("its scripts cannot be run again: %v", err)
	}
	return ReplayResult{}
}

func (x *entryCheck) checkReplayResult(c *proposalChange, q ReplayRequest, a ReplayResult) {
	if why := a.LegacyError + a.Refused; q.OlderForm && why != "" {
		x.addRemark("not run again to the end: scripts of that release call a function that no longer exists (%s)",
			firstLine(why))
		if a.Refused != "" || a.State == tables.Accepted && a.Writes == nil {
			x.countUnproven(c)
		}
	} else {
		x.event.Replayed = true
	}
	if a.Refused == "" {
		x.compareOutcome(c, a)
	} else if !q.OlderForm {
		x.addDiscrepancy("run again, the request is refused: %s", firstLine(a.Refused))
	}
}

// countUnproven counts a decision that only the ledger's own word supports.
func (x *entryCheck) countUnproven(c *proposalChange) {
	if c.after.State != tables.Open {
		x.r.summary.Unproven++
	}
}

// Record writes the rows that a service has written before it asks for a decision.
func (q *ReplayRequest) Record() error {
	for _, table := range []string{
		tables.ProposalsTable, tables.CoseHistoryTable, tables.RecentProposalsTable,
	} {
		m, _ := q.Recorded.Map(table)
		for _, w := range m.Writes {
			q.Tx.Map(table).Put(w.Key, w.Value)
		}
		for _, k := range m.Removes {
			// closed proposals are pruned after the decision
			if table == tables.RecentProposalsTable {
				q.Tx.Map(table).Delete(k)
			}
		}
	}
	q.seedApplicationRows()
	return tables.ProposalsInfo.Put(q.Tx, q.Proposal, q.Info)
}

// seedApplicationRows writes rows where the entry removes rows of applications, because a reader
// does not keep their tables. So an action that clears a table removes the same rows. Scripts of
// members cannot read them, and rows that they leave alone do not count as removed.
func (q *ReplayRequest) seedApplicationRows() {
	for _, m := range q.Recorded {
		if isFrameworkTable(m.Name) || !ledger.IsPublic(m.Name) {
			continue
		}
		for _, k := range m.Removes {
			q.Tx.Map(m.Name).Put(k, []byte{0})
		}
	}
}

// compareOutcome compares the recorded outcome with that of the replay.
func (x *entryCheck) compareOutcome(c *proposalChange, a ReplayResult) {
	if a.State != c.after.State {
		x.addDiscrepancy("the proposal is recorded as %s; by the constitution in force it is %s",
			c.after.State, a.State)
		return
	}
	for _, voter := range a.Unrepeated {
		x.addRemark("the ballot of member %s cannot be repeated: it depends on a clock, random numbers or the limits of a machine. The other ballots %s",
			shortID(voter), ifElse(a.State == tables.Open, "leave the proposal open",
				"decide alone"))
	}
	x.remarkOnBallotsNotRun(c, a.NotRun)
	for _, voter := range slices.Sorted(maps.Keys(c.after.Ballots)) {
		was, is := ballotOutcome(voter, c.after.FinalVotes, c.after.VoteFailures),
			ballotOutcome(voter, a.Votes, a.Failures)
		if x.event.Kind == Ballot && voter == x.event.MemberID && x.event.Vote == "" &&
			!slices.Contains(a.Unrepeated, voter) && !slices.Contains(a.NotRun, voter) {
			x.event.Vote = is
		}
		if c.after.State != tables.Open && was != is {
			x.addDiscrepancy("the ballot of member %s is recorded as %s; run again, it is %s",
				shortID(voter), was, is)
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

// remarkOnBallotsNotRun names the ballots that count as recorded. A yes among them may have
// decided.
func (x *entryCheck) remarkOnBallotsNotRun(c *proposalChange, voters []string) {
	for _, voter := range voters {
		x.addRemark("the ballot of member %s is a script, and counts as recorded: this program's JavaScript engine is not confined, so it does not run that script",
			shortID(voter))
	}
	if slices.ContainsFunc(voters, func(voter string) bool { return c.after.FinalVotes[voter] }) {
		x.countUnproven(c)
	}
}

// compareSecrets compares what only a node can write with what the proposal asks of it.
func (x *entryCheck) compareSecrets(a ReplayResult) {
	_, recorded := x.ws.Single(tables.EncryptedSecretsTable)
	if recorded = recorded && !x.isLocalUnsealing(); recorded != a.NewSecret {
		x.addDiscrepancy("%s", ifElse(recorded,
			"the entry has a new ledger secret, which the proposal does not ask for",
			"the proposal asks for a new ledger secret, the entry has none"))
	}
	if _, recorded := x.ws.Single(tables.RecoverySharesTable); recorded != a.NewShares {
		x.addDiscrepancy("%s", ifElse(recorded,
			"the entry deals new recovery shares, which the proposal does not ask for",
			"the proposal asks for new recovery shares, the entry has none"))
	}
}

func ballotOutcome(voter string, votes map[string]bool,
	failures map[string]tables.ScriptFailure) string {
	if yes, ok := votes[voter]; ok {
		return ifElse(yes, Yes, No)
	}
	if _, ok := failures[voter]; ok {
		return Failed
	}
	return "not counted"
}

// isUnreplayableTable reports whether a replay cannot make the rows of a table: they have keys,
// random numbers, code for another engine, or the wording of an exception. The tables of proposals
// are compared in other ways.
func isUnreplayableTable(table string) bool {
	switch table {
	case tables.ModulesBytecode, tables.ModulesEngine, tables.ProposalsTable,
		tables.ProposalsInfoTable, tables.HistoryTable:
		return true
	}
	return strings.HasPrefix(table, internalPrefix) || !ledger.IsPublic(table)
}

const internalPrefix = tables.FrameworkPublicPrefix + "internal."

// compareWrites checks that an accepted proposal does what it says and nothing else.
func (x *entryCheck) compareWrites(a ReplayResult) {
	was, is := x.flattenWrites(x.ws), x.flattenWrites(a.Writes)
	if a.GeneratedKey {
		x.addRemark("the constitution generated a secret key: the rows of its own tables cannot be repeated, and are not compared")
		maps.DeleteFunc(was, inCustomTable)
		maps.DeleteFunc(is, inCustomTable)
	}
	for _, key := range slices.Sorted(maps.Keys(was)) {
		value, ok := is[key]
		switch {
		case !ok:
			x.addDiscrepancy("the entry %s, which the proposal does not do",
				describeRowWrite(key, was[key]))
		case bytes.Equal(value, was[key]):
		case sameJSON(key, value, was[key]):
			x.addRemark("the entry %s; carried out again, the proposal writes the same JSON in other bytes",
				describeRowWrite(key, was[key]))
		default:
			x.addDiscrepancy("the entry %s; carried out again, the proposal gives it another value",
				describeRowWrite(key, was[key]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(is)) {
		if _, ok := was[key]; !ok {
			x.addDiscrepancy("the proposal %s, the entry does not", describeRowWrite(key, is[key]))
		}
	}
}

// inCustomTable reports whether a row of flattenWrites is in a table that a constitution made up.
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
	return table.Reencode != nil && errA == nil && errB == nil &&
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

// describeRowWrite names what a write set does to one row.
func describeRowWrite(k string, value []byte) string {
	table, key, _ := strings.Cut(k, "\x00")
	return fmt.Sprintf("%s row %.80q of %s", ifElse(value == nil, "removes", "writes"), key, table)
}

// flattenWrites returns the rows that a write set really changes as one map. A removed row is nil.
func (x *entryCheck) flattenWrites(ws ledger.WriteSet) map[string][]byte {
	out := map[string][]byte{}
	for _, m := range ws {
		if isUnreplayableTable(m.Name) {
			continue
		}
		for _, w := range m.Writes {
			out[m.Name+"\x00"+string(w.Key)] = append([]byte{}, w.Value...)
		}
		for _, k := range m.Removes {
			if _, there := x.rowBefore(m.Name, string(k)); there || !isFrameworkTable(m.Name) {
				out[m.Name+"\x00"+string(k)] = nil
			}
		}
	}
	return out
}
