//go:build integration

package hours

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"concordat/node/client"
)

// roleTimeout is how long the question for its role waits for a node that stands still.
const roleTimeout = 2 * time.Second

// measureDemand returns what explains a node's use of resources: its role, and the connections
// that users hold to it. The users' side counts them, so that one which only the node still holds
// remains a leak.
func measureDemand(ctx context.Context, node *client.Client,
	address string) (map[string]float64, error) {
	values := map[string]float64{isPrimary: 0}
	if saysPrimary(ctx, node) {
		values[isPrimary] = 1
	}
	table, err := os.ReadFile("/proc/thread-self/net/tcp")
	values[userConnections] = countConnections(string(table), netip.MustParseAddrPort(address))
	return values, err
}

func saysPrimary(ctx context.Context, node *client.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, roleTimeout)
	defer cancel()
	a, err := node.Do(ctx, "GET", "/node/primary", nil, nil)
	return err == nil && a.Err() == nil
}

// countConnections counts the established connections to an address in Linux's table of sockets.
func countConnections(table string, to netip.AddrPort) float64 {
	const established = "01"
	host := binary.NativeEndian.Uint32(to.Addr().AsSlice())
	return float64(strings.Count(table, fmt.Sprintf(" %08X:%04X %s ", host, to.Port(), established)))
}

const allNodes = "all nodes"

// demands has the latest result of measureDemand for each node.
type demands map[string]map[string]float64

func (d demands) connections() (sum float64) {
	for _, values := range d {
		sum += values[userConnections]
	}
	return sum
}

// adjust gives a node's point its role, and takes off the one descriptor and goroutine that each
// connection of a user needs. Users move between nodes at faults, so only their sum must be level.
func (d demands) adjust(name seriesName, p point) point {
	if name.measure == descriptors || name.measure == goroutines {
		p.value -= d[name.of][userConnections]
	}
	p.ofPrimary = d[name.of][isPrimary] == 1
	return p
}
