package features

import (
	"fmt"

	"concordat/governance/tables"
)

// OldestPeer is the oldest release whose nodes this program works beside: the previous one. Each
// release raises it. Stored data has no such limit.
const OldestPeer = "0.7.0"

// IsTooOld reports whether a version comes before OldestPeer. One without numbers does not.
func IsTooOld(version string) bool {
	return CompareVersions(version, "") > 0 && CompareVersions(version, OldestPeer) < 0
}

// DeclaresTooOld reports whether a node has declared a version before OldestPeer.
func DeclaresTooOld(n *tables.NodeInfo) bool { return IsTooOld(OfNode(n).Version) }

// RunsTooOld is DeclaresTooOld for a node that is known to run Concordat and not CCF. Such a node
// is also too old if it declares nothing.
func RunsTooOld(n *tables.NodeInfo) bool { return OfNode(n).Version == "" || DeclaresTooOld(n) }

// TooOldError refuses a node or a program of a release before OldestPeer.
type TooOldError struct {
	// Subject names the node or the program.
	Subject string
}

func (e TooOldError) Error() string {
	return fmt.Sprintf("%s is of a release before %s, the oldest that this version works beside: upgrade to %[2]s first, with the tools of %[2]s, and end its trial", e.Subject, OldestPeer)
}
