package membership

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/attest"
)

// Observation is what the primary knows of the nodes at one moment, beside the tables.
type Observation struct {
	// Committed was read before the transaction began, see IsRowCommitted.
	Committed ledger.Seqno
	// Silent is the time without a sign of life of each voting node, 0 for the primary itself.
	Silent map[string]time.Duration
	// Acked is the last seqno that each voting node is known to have.
	Acked map[string]ledger.Seqno
	// Stopped are the nodes that said that they have stopped.
	Stopped []string
	// Ready reports whether a node that is not trusted yet runs and has nearly the whole ledger.
	Ready func(id string) bool
	// ElectionTimeout is the time after which a silent node counts as gone.
	ElectionTimeout time.Duration
	// Age is the time since this node learned of the newest replacement.
	Age time.Duration
	// JoinVerifier verifies the evidence of nodes that want to join, Joined that of nodes that did.
	JoinVerifier, PeerVerifier attest.Verifier
	// AgreedNow returns the time that a majority of the voters confirms.
	AgreedNow func() (time.Time, error)

	// ineligible is set by chooseReplacement: why each node that waits does not get the seat of a
	// dead one.
	ineligible map[string]string
}

// maxSeatBackoff bounds the wait for a seat where one node dies after the other.
const maxSeatBackoff = time.Hour

// seatChange is a node that may take the seat of another one.
type seatChange struct {
	tables.Replacement
	days            int // validity of the new node's certificate
	newRow, deadRow tables.NodeInfo
}

// replacementSearch is the search for a change. Each of its methods is one of the limits that no
// vote takes away, or a state of a seat.
type replacementSearch struct {
	*Observation
	tx   *kv.Tx
	rule tables.ReplacementRule
	last tables.Replacement // the newest use of any rule
	next tables.Replacement
	rows map[string]tables.NodeInfo
	ids  []string // of rows, in order
	// vacant are the seats that the service inherited, and that no node has taken.
	vacant tables.Seats
}

// chooseReplacement returns the next change, or nil. If a node is dead and keeps its seat, why says
// for what members have to do something.
func (s *Observation) chooseReplacement(tx *kv.Tx) (c *seatChange, why string, err error) {
	x := &replacementSearch{Observation: s, tx: tx, rows: map[string]tables.NodeInfo{}}
	if tables.JoinsBySeat(tx) {
		return nil, "", x.recordMissingSeats()
	}
	if ruled, err := x.loadTables(); err != nil || !ruled {
		return nil, "", err
	}
	dead := x.deadNodes()
	reserved := tx.Map(tables.ReservedSeatsTable).Size()
	if len(dead)+len(x.vacant)+reserved == 0 || !x.allRowsCommitted() {
		return nil, "", nil
	}
	for _, limit := range []func() string{
		x.requireOpenService, x.requireUsesLeft, x.requireLiveMajority,
	} {
		if why = limit(); why != "" {
			x.recordReasons(func(string) string { return why })
			if len(dead) == 0 {
				why = "" // a seat may stay vacant
			}
			return nil, why, nil
		}
	}
	if c := x.completeMove(dead); c != nil {
		return c, "", nil
	}
	if c := x.fillVacantSeat(); c != nil {
		return c, "", nil
	}
	for _, out := range dead {
		for _, in := range x.ids {
			if x.isCandidate(in) && x.vacantSeatAt(in) == "" && x.isSeatAvailable(out) &&
				x.matchesSeat(out, in) && x.rowDifferences(out, in) == "" && x.runsTrustedCode(in) {
				return x.newSeatChange(out, in), "", nil
			}
		}
	}
	x.recordReasons(func(in string) string { return x.ineligibleReason(dead, in) })
	return nil, x.uncoveredReason(dead), nil
}

// isWaiting reports whether a node waits and is ready.
func (x *replacementSearch) isWaiting(id string) bool {
	return x.rows[id].Status == tables.NodePending && x.Ready(id)
}

// isCandidate reports whether a node waits, is ready, and has the features in use.
func (x *replacementSearch) isCandidate(id string) bool {
	return x.isWaiting(id) && x.featureRefusal(id) == ""
}

func (x *replacementSearch) featureRefusal(id string) string {
	row := x.rows[id]
	return features.SeatRefusal(x.tx, &row)
}

// recordReasons notes a reason for each node that waits and is ready.
func (x *replacementSearch) recordReasons(why func(id string) string) {
	x.ineligible = map[string]string{}
	for _, id := range x.ids {
		if x.isWaiting(id) {
			x.ineligible[id] = cmp.Or(x.featureRefusal(id), why(id))
		}
	}
}

const reasonOtherCode = "no living node runs its code, or members do not allow its code or machine: they have to trust it themselves"

// ineligibleReason says why a node takes none of these seats.
func (x *replacementSearch) ineligibleReason(dead []string, in string) string {
	if m := x.moveOf(in); m != nil {
		return x.moveRefusal(m, dead, in)
	}
	hostOf := func(id string) string {
		row := x.rows[id]
		host, _ := row.Seat()
		return host
	}
	seat := slices.IndexFunc(dead, func(out string) bool { return x.matchesSeat(out, in) })
	switch {
	case x.hasReservedSeat(in):
		return x.reservedSeatRefusal(in)
	case len(dead) == 0 || x.vacantSeatAt(in) != "":
		return x.vacantSeatRefusal(in)
	case !slices.ContainsFunc(dead, func(out string) bool { return hostOf(out) == hostOf(in) }):
		return "no dead node has the host of its node_to_node_interface: publish the same one"
	case seat < 0:
		return "its operator is not that of the dead node, or the rule does not name it: check operator.certificate_file"
	case !slices.ContainsFunc(dead, func(out string) bool {
		return x.matchesSeat(out, in) && x.rowDifferences(out, in) == ""
	}):
		return fmt.Sprintf("it differs from the dead node in %s: configure it like that node, or let members trust it", x.rowDifferences(dead[seat], in))
	case !x.runsTrustedCode(in):
		return reasonOtherCode
	}
	return "the node that last took a seat has not run for long enough: wait"
}

// uncoveredReason says which dead node the rule is not for. No new node ever takes its seat.
func (x *replacementSearch) uncoveredReason(dead []string) string {
	for _, id := range dead {
		if operator := x.rows[id].Operator; len(x.rule.Operators) > 0 &&
			!slices.Contains(x.rule.Operators, operator) {
			return fmt.Sprintf("it is not for the operator %q of node %s: members have to remove that node", operator, id)
		}
	}
	return ""
}

// loadTables reads the tables, and reports whether there is a rule in force.
func (x *replacementSearch) loadTables() (ruled bool, err error) {
	if x.rule, ruled, err = tables.ReplacingNodes.Get(x.tx); err != nil || !ruled {
		return false, err
	}
	since, _ := x.tx.Map(tables.NodesReplacement).Version(tables.Z8)
	if x.last, _, err = tables.Replaced.Get(x.tx); err != nil || since > x.Committed {
		return false, err
	}
	x.next = tables.Replacement{Rule: since, Used: 1}
	if x.last.Rule == since {
		x.next.Used = x.last.Used + 1
	}
	x.vacant = tables.ReadVacantSeats(x.tx)
	return true, x.loadNodes()
}

func (x *replacementSearch) loadNodes() error {
	return tables.Nodes.Each(x.tx, func(id string, row tables.NodeInfo) bool {
		x.rows[id], x.ids = row, append(x.ids, id)
		return true
	})
}

// deadNodes returns the voting nodes that have stopped or were silent for the time of the rule, the
// longest first.
func (x *replacementSearch) deadNodes() (ids []string) {
	for _, id := range x.ids {
		silent, votes := x.Silent[id]
		if votes && x.rows[id].Status == tables.NodeTrusted &&
			(x.hasStopped(id) || silent >= x.silenceTimeout()) {
			ids = append(ids, id)
		}
	}
	slices.SortStableFunc(ids, func(a, b string) int {
		return int(x.Silent[b]/time.Second) - int(x.Silent[a]/time.Second)
	})
	return ids
}

func (x *replacementSearch) hasStopped(id string) bool { return slices.Contains(x.Stopped, id) }

// silenceTimeout is longer than an election timeout. A node that is stalled counts as silent for
// just that time, until it was stalled for longer.
func (x *replacementSearch) silenceTimeout() time.Duration {
	return max(time.Duration(x.rule.SilentSeconds)*time.Second, x.ElectionTimeout+time.Nanosecond)
}

// allRowsCommitted: one change at a time. The one before must be committed, or an election may undo
// it.
func (x *replacementSearch) allRowsCommitted() bool {
	return !slices.ContainsFunc(x.ids, func(id string) bool {
		return !IsRowCommitted(x.tx, id, x.Committed)
	})
}

// requireOpenService: while a service is recovered, members decide.
func (x *replacementSearch) requireOpenService() string {
	service, _, err := tables.Service.Get(x.tx)
	if err != nil || service.Status != tables.ServiceOpen {
		return "the service is not open"
	}
	return ""
}

// requireUsesLeft: uses are counted on the ledger, where no clock can stretch them.
func (x *replacementSearch) requireUsesLeft() string {
	if x.next.Used > x.rule.Uses {
		return "all uses of the rule are used up: members have to vote set_node_replacement again, or trust a node themselves"
	}
	return ""
}

// requireLiveMajority: more than half of the old group must live. Consensus asks for that, too.
func (x *replacementSearch) requireLiveMajority() string {
	voters, alive := 0, 0
	for _, id := range x.ids {
		if x.rows[id].Status == tables.NodeTrusted {
			voters++
		}
		if x.isAlive(id) {
			alive++
		}
	}
	if 2*alive <= voters {
		return "half of the nodes or more are silent"
	}
	return ""
}

func (x *replacementSearch) isAlive(id string) bool {
	silent, votes := x.Silent[id]
	return votes && x.rows[id].Status == tables.NodeTrusted && silent < x.ElectionTimeout &&
		!x.hasStopped(id)
}

// isSeatAvailable reports whether a dead node's seat can be taken now. The newest node must have
// had the time to settle. If it died before that, only its own seat waits twice as long each time.
// A node that was told to stop is no sign of a fault: its seat waits for nothing, and holds none.
func (x *replacementSearch) isSeatAvailable(out string) bool {
	if x.hasStopped(out) {
		return true
	}
	if x.newestHasSettled() {
		return true
	}
	if out != x.last.NodeID {
		return x.last.Cause == tables.CauseStopped ||
			x.Age >= time.Duration(x.rule.SettleSeconds)*time.Second
	}
	wait := x.silenceTimeout()
	for range min(x.last.UnsettledDeaths+1, 32) {
		wait = min(2*wait, max(maxSeatBackoff, x.silenceTimeout()))
	}
	return x.Silent[out] >= wait
}

// newestHasSettled reports whether the newest node lived long enough. One that votes no more held
// its seat until members removed it.
func (x *replacementSearch) newestHasSettled() bool {
	silent, votes := x.Silent[x.last.NodeID]
	return !votes || x.Age-silent >= time.Duration(x.rule.SettleSeconds)*time.Second
}

// matchesSeat: no operator gains a seat from another one.
func (x *replacementSearch) matchesSeat(out, in string) bool {
	was, is := x.rows[out], x.rows[in]
	host, operator := was.Seat()
	newHost, newOperator := is.Seat()
	named := x.namesOperator(&is)
	return named && host != "" && host == newHost && operator == newOperator
}

// namesOperator: without operators, the rule is for the virtual platform alone, because anybody can
// start the same code on a genuine machine.
func (x *replacementSearch) namesOperator(is *tables.NodeInfo) bool {
	named := slices.Contains(x.rule.Operators, is.Operator)
	if len(x.rule.Operators) == 0 {
		named = is.QuoteInfo.Format == tables.QuoteVirtual
	}
	return named
}

// rowDifferences: members saw the row of the dead node, and never see that of the new one. It names
// the fields that are not as they must be, "" for none.
func (x *replacementSearch) rowDifferences(out, in string) string {
	was, is := x.rows[out], x.rows[in]
	fields, err := is.Differences(&was)
	if err != nil {
		return "a field that cannot be read"
	}
	return strings.Join(fields, ", ")
}

// runsTrustedCode: the new node runs what a living node runs or an upgrade names, and what is still
// in the tables of trusted code, on a machine that the rule allows.
func (x *replacementSearch) runsTrustedCode(in string) bool {
	row := x.rows[in]
	claims, err := x.JoinVerifier.Verify(EvidenceOf(&row.QuoteInfo))
	block, _ := pem.Decode([]byte(row.PublicKey))
	if err != nil || block == nil || CheckPolicy(x.tx, claims, block.Bytes) != nil {
		return false
	}
	if x.rule.Machines != nil && (claims.TCB == nil || claims.TCB.Chip == "" ||
		!slices.Contains(x.rule.Machines, claims.TCB.Chip)) {
		return false
	}
	if u := x.committedUpgrade(); u != nil && u.Admits(&row) {
		return true
	}
	return slices.ContainsFunc(x.ids, func(id string) bool {
		return x.isAlive(id) && x.runsSameCode(id, claims)
	})
}

// runsSameCode reports whether a voting node runs this code, with the same host data.
func (x *replacementSearch) runsSameCode(id string, code *attest.Claims) bool {
	row := x.rows[id]
	if row.CodeDigest != CodeDigest(code) {
		return false
	}
	claims, err := x.PeerVerifier.Verify(EvidenceOf(&row.QuoteInfo))
	return err == nil && claims.SameCode(code)
}

func (x *replacementSearch) newSeatChange(out, in string) *seatChange {
	c := &seatChange{
		Replacement: x.next, days: int(x.rule.CertificateDays), newRow: x.rows[in],
		deadRow: x.rows[out],
	}
	c.NodeID, c.Replaces = in, out
	c.SilentSeconds = uint64(x.Silent[out] / time.Second)
	if x.hasStopped(out) {
		c.Cause = tables.CauseStopped
	} else if out == x.last.NodeID && !x.newestHasSettled() {
		c.UnsettledDeaths = x.last.UnsettledDeaths + 1
	}
	return c
}
