// trial.go finds out on which machine a folder is, where neither machine reaches its own address.
// The primary dials each node that asks for a seat, so it can tell.

package move

import (
	"context"
	"fmt"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/nodeapi"
)

const (
	// trialInterval is the time between two questions to the service during a trial.
	trialInterval = time.Second
	// trialFailures is how often in a row the primary must say that it does not reach the node. A
	// router may come up a little later than the machine behind it.
	trialFailures = 15
	// askingTimeout is how long a node counts as asking for a seat after its last request.
	askingTimeout = 10 * time.Second
)

// Trial is a start of the node at one of the two addresses of an open move.
type Trial struct {
	folder Folder
	move   tables.Move
	// tried is the configuration of this start, and other the one with the other address.
	tried, other configuration
	service      *client.Client
	urls         []string // of the other nodes
}

// Await watches the node that was started for the trial. If the primary does not reach it, Await
// gives the configuration the other address, and returns a note: the node must start again then. It
// returns "" once the move is over, or when the context ends.
func (t *Trial) Await(ctx context.Context) (note string, err error) {
	defer t.service.Close()
	operator := t.folder.Operator()
	for failures, at := 0, 0; failures < trialFailures; {
		if retry.Sleep(ctx, trialInterval) != nil {
			return "", nil
		}
		switch isOpen, isMissed, err := t.observe(ctx, t.service.At(t.urls[at]), operator); {
		case err != nil: // that node may be removed, or cut off from the primary
			failures, at = 0, (at+1)%len(t.urls)
		case !isOpen:
			return "", nil
		case isMissed:
			failures++
		default:
			failures = 0
		}
	}
	from, to := t.move.From, t.move.Address
	if t.tried.interfaceAt(from) == nil {
		from, to = to, from
	}
	return fmt.Sprintf("the primary does not reach the node at %s, so it tries %s", from, to),
		t.folder.writePlace(t.other)
}

// observe reports whether the move is still open, and whether the primary fails to dial a node of
// the operator that asks for a seat. That is another machine's if this folder's node has the seat.
func (t *Trial) observe(ctx context.Context, node *client.Client,
	operator string) (isOpen, isMissed bool, err error) {
	var lag nodeapi.Lag
	// This comes first: a backup forwards it, and then the next read of the connection too.
	if err := node.GetJSON(ctx, nodeapi.LagPath, &lag); err != nil {
		return false, false, err
	}
	var state State
	if err := node.GetJSON(ctx, "/node/network/vacant_seats", &state); err != nil {
		return false, false, err
	}
	own, hasSeat := t.folder.nodeID(), false
	for _, n := range lag.Nodes {
		if n.Operator == operator && n.WasHeardWithin(askingTimeout) {
			isMissed = isMissed || n.Unreachable
			hasSeat = hasSeat || n.ID == own && n.Status == tables.NodeTrusted && !n.Stopped
		}
	}
	m := state.MoveOf(operator)
	return m != nil && m.Move == t.move, isMissed && !hasSeat, nil
}

// nodeID returns the id that the node had at its last start, "" if the folder does not tell.
func (f Folder) nodeID() string {
	cert, err := keys.ParseCertPEM(f.read(nodeCertFile))
	if err != nil {
		return ""
	}
	return keys.CertKeyID(cert)
}
