// probe.go has each node do real work, for `concordat status --probe`. None of it needs
// credentials, or adds to the ledger.

package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"concordat/consensus/wellness"
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/silence"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/operate/seeds"
)

// workTimeout is longer than the five seconds after which a node says which work is not done.
const workTimeout = 7 * time.Second

// What a probe finds beside the parts of the health rule.
const (
	partAddress = "address" // no response comes from where clients reach the node
	partRead    = "read"    // the node cannot confirm that it has all that is committed
)

var probeAdvice = map[string]string{
	partAddress: "check that the node runs, and that large packets get through to its address",
	partRead:    "check the node's link to the primary, and its disk",
}

// Work is the result of the work that one node was given.
type Work struct {
	ID string `json:"-"`
	// Failed are the parts that did not finish a write, and Unreached the nodes that did not get a
	// large message. A node of CCF does neither.
	Failed, Unreached []string
	// Fault is why the node did not respond, and ReadFault why it confirmed no linearizable read.
	Fault, ReadFault error `json:"-"`
}

// probeNodes gives work to all trusted nodes at once, at the addresses that the ledger has.
func probeNodes(ctx context.Context, c *client.Client) ([]Work, error) {
	var list struct {
		Nodes []struct {
			ID         string                    `json:"node_id"`
			Interfaces map[string]jsondoc.Opaque `json:"rpc_interfaces"`
		}
	}
	listing, timer := silence.WithTimeout(ctx, probeTimeout)
	defer timer.Stop()
	err := c.GetJSON(listing, "/node/network/nodes?status="+string(tables.NodeTrusted), &list)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	results := make([]Work, len(list.Nodes))
	var all sync.WaitGroup
	for i, n := range list.Nodes {
		w := &results[i]
		w.ID = n.ID
		url, _ := seeds.NodeURL(n.Interfaces)
		if url == "" {
			w.Fault = errors.New("it publishes no address with all endpoints")
			continue
		}
		all.Go(func() { w.Fault = w.writeAndSend(ctx, c.At(url)) })
		all.Go(func() { w.ReadFault = readLinearizably(ctx, c.At(url), n.ID) })
	}
	all.Wait()
	return results, nil
}

func (w *Work) writeAndSend(ctx context.Context, node *client.Client) error {
	a, err := node.Do(ctx, http.MethodPost, "/node/health:probe", nil, nil)
	switch {
	case err != nil:
		return err
	case client.NotThere(a.Err()): // CCF's nodes lack it
		return nil
	case a.Err() != nil:
		return a.Err()
	}
	return json.Unmarshal(a.Body, w)
}

// readLinearizably succeeds if a quorum confirms the primary, and the node has all its commits.
func readLinearizably(ctx context.Context, node *client.Client, id string) error {
	header := http.Header{"X-Concordat-Read": {"linearizable"}}
	a, err := node.Do(ctx, http.MethodGet, "/node/network/nodes/self", header, nil)
	if err != nil {
		return err
	}
	if err := a.Err(); err != nil {
		return err
	}
	var self nodeapi.SelfReport
	if err := json.Unmarshal(a.Body, &self); err != nil || self.ID == id {
		return err
	}
	return fmt.Errorf("node %s answers at its address", shortIDs([]string{self.ID}))
}

// listProbeFindings names each node whose work failed by a fault of its own.
func (f *Facts) listProbeFindings() (list []Finding) {
	for i := range f.Work {
		if part, why := f.judgeWork(&f.Work[i]); part != "" {
			list = append(list, Finding{
				NodeID: f.Work[i].ID, Part: part,
				problem: fmt.Sprintf("fails the probe (%s): %s", quote(part), why),
			})
		}
	}
	return list
}

func (f *Facts) judgeWork(w *Work) (part, why string) {
	unreached := slices.DeleteFunc(slices.Clone(w.Unreached), func(id string) bool {
		return f.explainsFailedSend(w, id)
	})
	switch {
	case w.Fault != nil && f.isBehindStuckLink():
	case w.Fault != nil:
		return partAddress, quote(w.Fault)
	case len(w.Failed) > 0:
		return w.Failed[0], "a small write failed, or did not end in time"
	case len(unreached) > 0 && f.isCutOff(w):
		return wellness.Link.String(), "its large messages reach no other node"
	case len(unreached) > 0:
		return wellness.Link.String(), "its large messages do not reach node " + shortIDs(unreached)
	case w.ReadFault != nil:
		return partRead, quote(w.ReadFault)
	}
	return "", ""
}

// explainsFailedSend reports whether a receiver is to blame: it does not respond to the probe, or
// it reaches no other node while the sender does.
func (f *Facts) explainsFailedSend(sender *Work, receiver string) bool {
	return slices.ContainsFunc(f.Work, func(w Work) bool {
		return w.ID == receiver && (w.Fault != nil || f.isCutOff(&w) && !f.isCutOff(sender))
	})
}

// isBehindStuckLink reports whether only one node responds to the probe, and says that its link is
// stuck. This machine then seems to share that link.
func (f *Facts) isBehindStuckLink() bool {
	responding := slices.DeleteFunc(slices.Clone(f.Work),
		func(w Work) bool { return w.Fault != nil })
	return len(responding) == 1 &&
		slices.ContainsFunc(f.SelfReports, func(r nodeapi.SelfReport) bool {
			return r.ID == responding[0].ID && r.Stalled != nil &&
				r.Stalled.Part == wellness.Link.String()
		})
}

func (f *Facts) isCutOff(w *Work) bool { return len(w.Unreached) >= len(f.Work)-1 }
