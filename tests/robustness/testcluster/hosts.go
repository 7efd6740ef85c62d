package testcluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"concordat/node/client"
	"concordat/tests/robustness/sick"
)

// DefaultMessageTimeout gives a node the time between heartbeats that it has by default. It is for
// Options.Adjust.
func DefaultMessageTimeout(_ int, config map[string]any) {
	delete(config["consensus"].(map[string]any), "message_timeout")
}

// NodeElectionTimeout is the election timeout that a node has by default.
const NodeElectionTimeout = 5 * time.Second

// startOnHost starts a node whose folders for ledger and state lead to the disks of its host.
func startOnHost(h *sick.Host, cmd *exec.Cmd) error {
	err := errors.Join(os.Symlink(h.LedgerDir(), filepath.Join(cmd.Dir, "ledger")),
		os.Symlink(h.StateDir(), filepath.Join(cmd.Dir, "state")))
	if err != nil {
		return err
	}
	return h.Start(cmd)
}

// Users has a client for each node of a service with the register app. It implements sick.Service.
type Users []*client.Client

// Users returns clients of the nodes that run.
func (c *Cluster) Users() (users Users, err error) {
	for _, n := range c.Nodes() {
		k, err := c.Client(n)
		if err != nil {
			return nil, err
		}
		users = append(users, k)
	}
	return users, nil
}

// Write implements sick.Service. It writes no register, so a history need not know of it.
func (u Users) Write(ctx context.Context, node, size int) error {
	return u.Put(ctx, node, "/app/fence", size)
}

// Put sends random letters, and waits for the commit.
func (u Users) Put(ctx context.Context, node int, path string, size int) error {
	value := make([]byte, size)
	for i := range value {
		value[i] = 'a' + rand.N[byte](26)
	}
	header := http.Header{"Content-Type": {"text/plain"}, "X-Concordat-Wait": {"committed;timeout=20s"}}
	for {
		err := answerError(u[node].Do(ctx, http.MethodPut, path, header, value))
		// After an election a node refuses one request on each older connection, and closes it.
		// The libraries repeat such a request too.
		if e, ok := errors.AsType[*client.ServiceError](err); !ok ||
			e.Code != "SessionConsistencyLost" {
			return err
		}
	}
}

// Read implements sick.Service.
func (u Users) Read(ctx context.Context, node int) error {
	return answerError(u[node].Do(ctx, http.MethodGet, "/app/register/none", nil, nil))
}

func answerError(a *client.Answer, err error) error {
	if err != nil {
		return err
	}
	return a.Err()
}

// Close closes the connections.
func (u Users) Close() {
	for _, k := range u {
		k.Close()
	}
}
