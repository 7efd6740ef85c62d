// numbers.go says what the size of a consortium and its recovery threshold mean.

package organisation

import "fmt"

// Numbers are those of a consortium once all admitted members have joined.
type Numbers struct {
	Members int
	// Shares is the number of members who hold one, and Threshold how many decrypt the ledger.
	Shares, Threshold int
	// HasOwner: a member's recovery key decrypts the ledger alone.
	HasOwner bool
}

// Majority returns the number of votes that decide under the default constitution.
func (n Numbers) Majority() int { return n.Members/2 + 1 }

// IsBehind reports whether half of the shares, or fewer, decrypt the ledger.
func (n Numbers) IsBehind() bool { return n.Threshold > 0 && 2*n.Threshold <= n.Shares }

// LostKeyCost says what the members can never do again after one of them has lost a key. It is ""
// if they can go on, and for a single member, who knows.
func (n Numbers) LostKeyCost() string {
	const (
		votes      = "with two members each vote needs both, so one lost member key ends all votes for good, also the one that would replace it"
		recoveries = "so one lost recovery key ends all recoveries by shares"
	)
	needsAll := n.Shares > 1 && n.Threshold >= n.Shares && !n.HasOwner
	shares := fmt.Sprintf("a recovery needs %d of %d shares, %s", n.Threshold, n.Shares, recoveries)
	switch {
	case n.Members == 2 && needsAll:
		return votes + "; and " + shares + ": keep a copy of each key, or have a third member, who needs no node"
	case n.Members == 2:
		return votes + ": keep a copy of each key, or have a third member, who needs no node"
	case needsAll:
		return shares + " until members have replaced it: keep a copy of each key, or choose a lower threshold"
	}
	return ""
}
