// waiting.go says what keeps a service from opening.

package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/node/client"
	"concordat/node/cluster/boot"
	"concordat/node/nodeapi"
)

// Seat is what the node at an address says about its boot. It is never verified.
type Seat struct {
	Address     string `json:"-"`
	Node        string `json:"node_id"`
	Phase       boot.Phase
	WaitingFor  string `json:"waiting_for"`
	Position    boot.Position
	Floor       boot.Position
	Time        int64
	Retired     bool
	Stuck, Idle bool
	// ClockAhead compares its clock with that of this machine. It is 0 if the node does not tell.
	ClockAhead time.Duration `json:"-"`
}

// probeSeat returns nil unless a node with command.type Auto answers. One that waits has no
// certificate, and answers without TLS.
func probeSeat(ctx context.Context, url string) *Seat {
	for _, scheme := range []string{"https://", "http://"} {
		s := &Seat{Address: strings.TrimPrefix(url, "https://")}
		err := client.GetUnverifiedJSON(ctx, scheme+s.Address, boot.Path, s)
		if err == nil && s.Phase != "" {
			if s.Time != 0 {
				s.ClockAhead = time.Until(time.Unix(s.Time, 0))
			}
			return s
		}
	}
	return nil
}

// isServing reports whether the service is known to be open, and has a primary.
func (f *Facts) isServing() bool {
	n := f.Network
	return n != nil && f.Unverified == nil && n.Status == tables.ServiceOpen && n.Primary != ""
}

// HasLateNode reports whether a node that has a seat did not serve when it was asked. After a
// recovery the primary opens the service before the other nodes have read the private ledger. They
// are also asked before the primary is, so what they said may be outdated.
func (f *Facts) HasLateNode() bool {
	return slices.ContainsFunc(f.Seats, func(s Seat) bool {
		return s.WaitingFor != "" && slices.ContainsFunc(f.Progress, func(p nodeapi.Progress) bool {
			return p.ID == s.Node && p.Status == tables.NodeTrusted
		})
	})
}

// describeNoPrimary says what follows if no node that was asked names a primary.
func describeNoPrimary(seats []Seat) string {
	if len(seats) > 0 && !slices.ContainsFunc(seats, func(s Seat) bool { return !s.Retired }) {
		return "unknown, since only a retired node answers: name another with --url"
	}
	return "down: its nodes have no primary"
}

// describeSeats returns the reason of each node that waits. Equal ones are said once.
func describeSeats(f *Facts) (lines []string) {
	seats := f.Seats
	if f.Waiting != "" && len(seats) > 0 {
		seats = seats[1:] // the line about the service has that one
	}
	var reasons []string
	addresses := map[string][]string{}
	for _, s := range seats {
		if s.WaitingFor != "" && !slices.Contains(reasons, s.WaitingFor) {
			reasons = append(reasons, s.WaitingFor)
		}
		addresses[s.WaitingFor] = append(addresses[s.WaitingFor], quote(s.Address))
	}
	for _, reason := range reasons {
		lines = append(lines,
			"(unverified) "+strings.Join(addresses[reason], ", ")+": "+quote(reason))
	}
	return lines
}

// describeRemedy returns a step that loses nothing and may end the wait, "" if none is known.
func describeRemedy(f *Facts) string {
	if f.isServing() || f.Network != nil && f.Network.Status == tables.ServiceWaiting {
		return ""
	}
	return joinParts(describeWrongClocks(f), describeBetterLedger(f.Seats))
}

// describeWrongClocks names the nodes that disagree with another one, and with this machine.
func describeWrongClocks(f *Facts) string {
	var wrong []string
	for _, s := range f.Seats {
		differs := func(o Seat) bool { return (s.ClockAhead - o.ClockAhead).Abs() > maxClockSkew }
		if s.ClockAhead.Abs() > maxClockSkew/2 && slices.ContainsFunc(f.Seats, differs) {
			wrong = append(wrong, quote(s.Address))
		}
	}
	if len(wrong) == 0 {
		return ""
	}
	return "have the operator set the clock at " + strings.Join(wrong, ", ") +
		", and restart the node there"
}

func describeBetterLedger(seats []Seat) string {
	for _, better := range seats {
		var older []string
		for _, s := range seats {
			if better.Phase == boot.Waiting && s.Phase == boot.Successor &&
				better.Position.After(s.Position) {
				older = append(older, quote(s.Address))
			}
		}
		if len(older) > 0 {
			return fmt.Sprintf("accept no loss: the node at %s says that it has a better ledger than the one that is being recovered; if the service still waits in a minute, have the operators restart %s", quote(better.Address), strings.Join(older, ", "))
		}
	}
	return ""
}
