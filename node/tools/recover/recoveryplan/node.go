package recoveryplan

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/node/client"
	"concordat/node/tools/operate/nodeproc"
	"concordat/node/tools/recover/backup"
)

const (
	pollInterval = 50 * time.Millisecond
	// stopTimeout is how long a node may take to end.
	stopTimeout = 30 * time.Second
	// validDays is the validity of the certificates, which only the rehearsal uses.
	validDays    = 2
	rpcInterface = "rehearsal"
)

// nodeProcess is the process that recovers the copy.
type nodeProcess struct {
	dir  string
	proc *nodeproc.Process
	*client.Client
}

// runPublicRecovery starts a node with the copy, and waits until a new service goes on after it.
func (r *rehearsalRun) runPublicRecovery(ctx context.Context) (string, bool, error) {
	if err := r.prepareNodeDir(ctx); err != nil {
		return "", false, err
	}
	if err := r.report.Copy.Keyring.CopyTo(filepath.Join(r.Sandbox, "keyring")); err != nil {
		return "", false, err
	}
	n, err := startNode(r.Binary, r.Sandbox)
	if err != nil {
		return "", false, err
	}
	r.node = n
	if err := n.pollUntil(ctx, n.tryConnect); err != nil {
		return "", false, err
	}
	if err := n.pollUntil(ctx, r.stateCondition("PartOfPublicNetwork")); err != nil {
		return "", false, err
	}
	first := ledger.TxID{
		View: r.report.Copy.LastSigned.View + 2, Seqno: r.report.Copy.LastSigned.Seqno + 1,
	}
	if err := n.WaitCommitted(ctx, first); err != nil {
		return "", false, err
	}
	return fmt.Sprintf("a node read the public ledger, and a service with a new identity continues after it with %s", first), false, nil
}

// prepareNodeDir writes the node's configuration, and copies the files that the node will change.
func (r *rehearsalRun) prepareNodeDir(ctx context.Context) error {
	c := r.report.Copy
	own := filepath.Join(r.Sandbox, "ledger")
	err := os.Mkdir(own, 0o700)
	if err == nil && c.HasTail {
		_, err = backup.UnpackTail(ctx, backup.Dir(filepath.Dir(c.Ledger)), own)
	} else if err == nil {
		err = copyUncommitted(c.Ledger, own)
	}
	if err != nil {
		return err
	}
	archives := []string{}
	for _, dir := range c.committedDirs() {
		if dir, err = filepath.Abs(dir); err != nil {
			return err
		}
		archives = append(archives, dir)
	}
	snapshots := map[string]any{"directory": "snapshots"}
	for _, s := range c.Snapshots {
		if s.Usable {
			if snapshots["read_only_directory"],
				err = filepath.Abs(filepath.Dir(s.Path)); err != nil {
				return err
			}
			break
		}
	}
	if err := os.WriteFile(filepath.Join(r.Sandbox, "previous.pem"), []byte(c.Service.Certificate),
		0o600); err != nil {
		return err
	}
	text, err := json.MarshalIndent(map[string]any{
		"network": map[string]any{
			"node_to_node_interface": map[string]any{"bind_address": "127.0.0.1:0"},
			"rpc_interfaces": map[string]any{rpcInterface: map[string]any{
				"bind_address": "127.0.0.1:0",
				// for the list of the files of models
				"enabled_operator_features": []string{"LedgerChunkRead"},
			}},
		},
		"command": map[string]any{"type": "Recover", "recover": map[string]any{
			"previous_service_identity_file":            "previous.pem",
			"initial_service_certificate_validity_days": validDays,
		}},
		"node_certificate": map[string]any{"initial_validity_days": validDays},
		"ledger": map[string]any{
			"directory": "ledger", "read_only_directories": archives,
		},
		"snapshots": snapshots,
		// Only a virtual node may read the copy where it is, outside its own folder.
		"attestation": map[string]any{"platform": "Virtual"},
		"output_files": map[string]any{
			"pid_file": "node.pid", "rpc_addresses_file": nodeproc.AddressesFile,
		},
		"jwt": map[string]any{"key_refresh_interval": "1000h"}, // contacts no token issuer
	}, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.Sandbox, nodeproc.ConfigFile), text, 0o600)
}

// copyUncommitted copies the files that are not committed, because a recovery cuts and renames
// them.
func copyUncommitted(from, to string) error {
	list, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, e := range list {
		if n, ok := chunk.ParseName(e.Name()); !ok || n.Committed && !n.Recovery {
			continue
		}
		in, err := os.Open(filepath.Join(from, e.Name()))
		if err != nil {
			return err
		}
		out, err := os.OpenFile(filepath.Join(to, e.Name()),
			os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			_, err = io.Copy(out, in)
			err = errors.Join(err, out.Close())
		}
		if err := errors.Join(err, in.Close()); err != nil {
			return err
		}
	}
	return nil
}

func startNode(binary, dir string) (*nodeProcess, error) {
	cmd := nodeproc.Command(binary)
	// Such variables would override the configuration file. They may name the folders of a node
	// that runs on this machine.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "CONCORDAT_")
	})
	// With a process group of its own, the node gets no interrupt from the terminal. The rehearsal
	// gets it, and ends the node.
	nodeproc.SetOwnGroup(cmd)
	n := &nodeProcess{dir: dir, proc: nodeproc.New(cmd, dir)}
	if err := n.proc.Start(); err != nil {
		return nil, err
	}
	return n, nil
}

func (n *nodeProcess) stop() error {
	if n.Client != nil {
		n.Close()
	}
	_ = n.proc.Signal(syscall.SIGTERM)
	if !n.proc.WaitExit(stopTimeout) {
		n.proc.Kill()
		return errors.New("the node did not stop in time and was killed")
	}
	return nil
}

// pollUntil calls done again and again until it returns true. It returns an error if the node ends.
func (n *nodeProcess) pollUntil(ctx context.Context,
	done func(context.Context) (bool, error)) error {
	err := n.proc.Poll(ctx, pollInterval, func() (bool, error) { return done(ctx) })
	if errors.Is(err, nodeproc.ErrExited) {
		return fmt.Errorf("the node exited: %s", n.lastLogLine())
	}
	return err
}

// lastLogLine returns the last line of the node's log, which usually names the error.
func (n *nodeProcess) lastLogLine() string {
	line, err := n.proc.LastLogLine()
	if err != nil {
		return err.Error()
	}
	return strings.TrimPrefix(line, "concordat: ")
}

// tryConnect makes the client from the files that the node writes when it starts. It returns false
// while they are missing.
func (n *nodeProcess) tryConnect(context.Context) (bool, error) {
	address, err := nodeproc.ReadAddress(n.dir, rpcInterface)
	if err != nil {
		return false, nil // it is not written yet
	}
	cert, err := textfile.ReadBounded(filepath.Join(n.dir, "service_cert.pem"),
		textfile.MaxTextSize)
	if err != nil {
		return false, err
	}
	n.Client, err = client.New(client.Options{URL: "https://" + address, ServiceCert: cert})
	return err == nil, err
}

// stateCondition returns a function that reports whether the node is in a state. It also reports
// the node's progress.
func (r *rehearsalRun) stateCondition(state string) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		var now struct {
			State  string       `json:"state"`
			Done   ledger.Seqno `json:"last_recovered_seqno"`
			Target ledger.Seqno `json:"recovery_target_seqno"`
		}
		if err := r.node.GetJSON(ctx, "/node/state", &now); err != nil {
			return false, nil // it does not serve yet
		}
		if r.OnProgress != nil && now.Target > 0 {
			r.OnProgress(now.State, now.Done, now.Target)
		}
		return now.State == state, nil
	}
}
