package drill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture"
	"concordat/tests/robustness/testcluster"
	"concordat/tests/service"
)

// Node is one process.
type Node struct {
	*service.Process
	s   *Service
	Dir string
	ID  string
	url string
}

// CopyLedger copies the ledger files of a running node.
func (n *Node) CopyLedger(to string) {
	n.s.Helper()
	n.s.failOnError(testcluster.WhilePaused(n.PID(), func() error {
		return os.CopyFS(to, os.DirFS(filepath.Join(n.Dir, "ledger")))
	}))
}

// Pause stops the node's process for a while.
func (n *Node) Pause(d time.Duration) {
	n.s.Helper()
	n.s.failOnError(testcluster.WhilePaused(n.PID(), func() error { time.Sleep(d); return nil }))
}

// WaitLog waits until the log has a text.
func (n *Node) WaitLog(text string) {
	n.s.Helper()
	n.s.retryUntilOK(n.Dir+" should say "+text, func() error {
		if err := n.checkAlive(); err != nil {
			return permanentError{err}
		}
		if !strings.Contains(n.Log(), text) {
			return errors.New("it does not")
		}
		return nil
	})
}

// WaitFailure waits for the process to end with an error, and returns its last words.
func (n *Node) WaitFailure() string {
	n.s.Helper()
	if n.WaitEnd() == nil {
		n.s.Errorf("%s ended as if all was well:\n%s", n.Dir, n.Log())
	}
	lines := strings.Split(strings.TrimSpace(n.Log()), "\n")
	return lines[len(lines)-1]
}

func (n *Node) checkAlive() error {
	if ended, err := n.Ended(); ended {
		return permanentError{fmt.Errorf("%s ended: %w", n.Dir, err)}
	}
	return nil
}

// URL returns the node's address.
func (n *Node) URL() (string, error) {
	if n.url != "" {
		return n.url, nil
	}
	address, err := nodeproc.ReadAddress(n.Dir, rpcInterface)
	if err != nil {
		return "", err
	}
	n.url = "https://" + address
	return n.url, nil
}

func (n *Node) hostPort() string {
	n.s.Helper()
	url := fixture.Must(n.URL())(n.s)
	return strings.TrimPrefix(url, "https://")
}

// Client returns a client of the node that trusts the newest identity.
func (n *Node) Client() (*client.Client, error) {
	url, err := n.URL()
	if err != nil {
		return nil, err
	}
	return client.New(client.Options{URL: url, ServiceCert: n.s.Cert})
}

// Get reads JSON.
func (n *Node) Get(path string, v any) error {
	if err := n.checkAlive(); err != nil {
		return err
	}
	c, err := n.Client()
	if err != nil {
		return err
	}
	defer c.Close()
	return c.GetJSON(n.s.Context(), path, v)
}

// State returns the node's state, "" if it does not answer.
func (n *Node) State() string {
	var v struct{ State string }
	_ = n.Get("/node/state", &v)
	return v.State
}

// waitJSONField waits until a request is answered with this text at a member of the JSON.
func (n *Node) waitJSONField(what, path, member, want string) {
	n.s.Helper()
	n.s.retryUntilOK(what+" becomes "+want, func() error {
		var v map[string]any
		err := n.Get(path, &v)
		if err == nil && v[member] != want {
			err = fmt.Errorf("it is %v", v[member])
		}
		return err
	})
}

// WaitState waits until the node reports a state.
func (n *Node) WaitState(want string) {
	n.s.Helper()
	n.waitJSONField(filepath.Base(n.Dir), "/node/state", "state", want)
	if n.ID == "" {
		n.s.retryUntilOK("the service knows the node", func() error { return n.findID(n) })
	}
}

type nodeList struct {
	Nodes []struct {
		ID         string `json:"node_id"`
		Status     string
		Interfaces map[string]struct {
			Published string `json:"published_address"`
		} `json:"rpc_interfaces"`
	}
}

// findID asks another node for the id that the service gave to this one.
func (n *Node) findID(via *Node) error {
	url, err := n.URL()
	if err != nil {
		return err
	}
	var list nodeList
	if err := via.Get("/node/network/nodes", &list); err != nil {
		return err
	}
	for _, m := range list.Nodes {
		if "https://"+m.Interfaces[rpcInterface].Published == url && m.Status != "Retired" {
			n.ID = m.ID
			return nil
		}
	}
	return fmt.Errorf("the service knows no node at %s", url)
}

func (n *Node) fetchNodeStatus(via *Node) string {
	n.s.Helper()
	var list nodeList
	n.s.failOnError(via.Get("/node/network/nodes", &list))
	for _, m := range list.Nodes {
		if m.ID == n.ID {
			return m.Status
		}
	}
	return ""
}

// Status returns the status of the service, as this node reports it.
func (n *Node) Status() (status string, recoveries int) {
	n.s.Helper()
	var v struct {
		Status string `json:"service_status"`
		Count  int    `json:"recovery_count"`
	}
	n.s.failOnError(n.Get("/node/network", &v))
	return v.Status, v.Count
}

// WaitStatus waits until the service has a status.
func (n *Node) WaitStatus(want string) {
	n.s.Helper()
	n.waitJSONField("the service", "/node/network", "service_status", want)
}

// Commit returns the newest committed transaction that the node knows of.
func (n *Node) Commit() ledger.TxID {
	n.s.Helper()
	var v struct {
		ID string `json:"transaction_id"`
	}
	n.s.failOnError(n.Get("/node/commit", &v))
	return fixture.Must(ledger.ParseTxID(v.ID))(n.s)
}

// WaitWholeLedger waits until a node that started from a snapshot also has the files before it.
func (n *Node) WaitWholeLedger() {
	n.s.Helper()
	n.WaitLedgerFrom(1)
}

// WaitLedgerFrom does the same as WaitWholeLedger, for a ledger that begins later.
func (n *Node) WaitLedgerFrom(first ledger.Seqno) {
	n.s.Helper()
	n.s.retryUntilOK(filepath.Base(n.Dir)+" has the whole ledger", func() error {
		first, err := filepath.Glob(filepath.Join(n.Dir,
			"ledger", fmt.Sprintf("ledger_%d-*", first)))
		if err == nil && len(first) == 0 {
			err = errors.New("its first file is missing")
		}
		return err
	})
}

// WaitError waits until a request is answered with an error that has a text.
func (n *Node) WaitError(path, text string) {
	n.s.Helper()
	n.s.retryUntilOK("GET "+path, func() error {
		var v any
		if err := n.Get(path, &v); err == nil || !strings.Contains(err.Error(), text) {
			return fmt.Errorf("the answer is %v, %v", v, err)
		}
		return nil
	})
}

// WaitRemovable waits until this node reports that another one may be stopped and wiped.
func (n *Node) WaitRemovable(other *Node) {
	n.s.Helper()
	n.s.retryUntilOK(filepath.Base(other.Dir)+" may go", func() error {
		var list nodeList
		err := n.Get("/node/network/removable_nodes", &list)
		for _, m := range list.Nodes {
			if m.ID == other.ID {
				return nil
			}
		}
		return errors.Join(err, errors.New("it has to stay"))
	})
}
