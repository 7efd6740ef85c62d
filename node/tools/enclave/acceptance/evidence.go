// evidence.go fetches and records the evidence of nodes, and has it verified.

package acceptance

import (
	"context"
	"errors"
	"path"
	"sync/atomic"

	"concordat/ledger/keys"
	"concordat/node/attest"
	"concordat/node/client"
	"concordat/node/tools/govern/founding"
)

// fetchUnverified gets a path from a node of any service, and returns the evidence that the node
// showed on that connection.
func fetchUnverified(ctx context.Context, url, path string, v any) (*client.Evidence, error) {
	cert, err := client.ServiceOf(ctx, url)
	if err != nil {
		return nil, err
	}
	var shown atomic.Pointer[client.Evidence]
	keep := func(e *client.Evidence) error {
		shown.CompareAndSwap(nil, e)
		return nil
	}
	node, err := client.New(client.Options{URL: url, ServiceCert: cert, Demand: keep})
	if err != nil {
		return nil, err
	}
	defer node.Close()
	if err := node.GetJSON(ctx, path, v); err != nil {
		return nil, err
	}
	return shown.Load(), nil
}

// recordEvidence writes the files that `concordat attest check` takes.
func (c *check) recordEvidence(ctx context.Context, name, url string) (*client.Evidence, error) {
	e, err := fetchUnverified(ctx, url, "/node/version", &struct{}{})
	if err != nil {
		return nil, err
	}
	c.out.write(path.Join("evidence", name, "evidence.bin"), e.Quote)
	c.out.write(path.Join("evidence", name, "collateral.bin"), e.Endorsements)
	c.out.write(path.Join("evidence", name, "node_pubk.der"), e.Key)
	return e, nil
}

// awaitEvidence asks until the node answers.
func (c *check) awaitEvidence(ctx context.Context, name string,
	m *machine) (e *client.Evidence, err error) {
	if err := m.awaitText(ctx, logStarted); err != nil {
		return nil, err
	}
	_ = m.Poll(ctx, pollInterval, func() (bool, error) { // the last request's error says more
		e, err = c.recordEvidence(ctx, name, m.url())
		return err == nil, nil
	})
	if err != nil {
		return nil, m.explain(err)
	}
	return e, nil
}

// nodeClaims is a node in the output of `attest verify`.
type nodeClaims struct {
	ID           string        `json:"node_id"`
	Format       attest.Format `json:"format"`
	Measurement  string        `json:"measurement"`
	HostData     string        `json:"host_data"`
	Debug        bool          `json:"debug"`
	FirmwareOnly bool          `json:"firmware_only"`
	TCB          struct {
		CPUID   string `json:"cpuid"`
		Version string `json:"version"`
		Launch  string `json:"launch_version"`
	} `json:"tcb"`
}

// match compares the values that members list on the code's platform.
func (n *nodeClaims) match(code *founding.Code) bool {
	return (code.Measurement == "" || n.Measurement == code.Measurement) &&
		(code.HostData == "" || n.HostData == code.HostData)
}

// verifyNode returns the verified claims of the node that showed the evidence.
func (c *check) verifyNode(ctx context.Context, url string,
	e *client.Evidence) (*nodeClaims, error) {
	var service struct{ Nodes []nodeClaims }
	args := append(words("attest verify --output json", url), listFlag("--allow", c.code.Allowed())...)
	if err := c.query(ctx, &service, args...); err != nil {
		return nil, err
	}
	for _, n := range service.Nodes {
		if n.ID == keys.NodeID(e.Key) {
			return &n, nil
		}
	}
	return nil, errors.New("its service does not trust this node: check again once it has joined")
}

func (c *check) verifyMachine(ctx context.Context, name string, m *machine) (*nodeClaims, error) {
	e, err := c.awaitEvidence(ctx, name, m)
	if err != nil {
		return nil, err
	}
	return c.verifyNode(ctx, m.url(), e)
}
