// instruction.go takes the instruction to found to a node that runs from a copy of its folder.
//
// A Secret comes back with every empty volume, so it must not have that instruction. The founder's
// pod waits for it instead, and the founder's folder hands it over once. Both have the operator's
// key, and accept no other.

package founding

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/client/connection"
	"concordat/node/cluster/boot"
)

const (
	// handOverProtocol keeps other connections with the operator's key from counting.
	handOverProtocol = "concordat-instruction"
	handOverTimeout  = 10 * time.Second
)

var (
	toFound = boot.Instruction{Task: boot.FoundTask}
	done    = boot.Instruction{Task: boot.NoTask}
)

// endFounding is for a folder that has seen its service. Its node may have founded that from a
// copy, as under systemd or on a data disk, and no further copy may found another.
func (f *Folder) endFounding() error {
	i, err := boot.ReadInstruction(f.path(NodeDir))
	if err != nil || i.Task != boot.FoundTask || i.Attempt > 0 { // the node itself wrote that
		return nil // a node that cannot read the file does not start
	}
	return done.Write(f.path(NodeDir))
}

// mustHandOver reports whether the folder's pod waits for the instruction to found.
func (f *Folder) mustHandOver(inv *Invitation) bool {
	if !IsExported(f.dir) || inv.Founder != f.Card.Name || f.exists(serviceCertFile) ||
		f.exists(NodeTrustFile) {
		return false
	}
	i, err := boot.ReadInstruction(f.path(NodeDir))
	return err == nil && i.AllowsFounding()
}

// operatorTLS returns the settings for both ends, from the node's folder.
func operatorTLS(nodeDir string) (*tls.Config, error) {
	cert, errCert := readFile(filepath.Join(nodeDir, operatorCertFile))
	key, errKey := readFile(filepath.Join(nodeDir, operatorKeyFile))
	if err := errors.Join(errCert, errKey); err != nil {
		return nil, err
	}
	own, err := client.Identity(cert, key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates: []tls.Certificate{*own}, MinVersion: tls.VersionTLS13,
		NextProtos: []string{handOverProtocol}, SessionTicketsDisabled: true,
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, // the next line verifies
		VerifyConnection: func(s tls.ConnectionState) error {
			if s.NegotiatedProtocol != handOverProtocol || len(s.PeerCertificates) == 0 ||
				!bytes.Equal(s.PeerCertificates[0].Raw, own.Certificate[0]) {
				return errors.New("it is not a pod that waits for the instruction to found")
			}
			return nil
		},
	}, nil
}

// handOver moves the instruction to found from a node's folder to the pod at an address.
func handOver(ctx context.Context, nodeDir, address string) error {
	settings, err := operatorTLS(nodeDir)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	conn, err := connection.OpenTLS(ctx, settings, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // which ends a read
	if _, err := conn.Write(toFound.Encode()); err != nil {
		return err
	}
	if err := expectInstruction(conn, done); err != nil {
		return err
	}
	return done.Write(nodeDir)
}

func expectInstruction(from io.Reader, want boot.Instruction) error {
	got := make([]byte, len(want.Encode()))
	if _, err := io.ReadFull(from, got); err != nil {
		return err
	}
	if !bytes.Equal(got, want.Encode()) {
		return fmt.Errorf("it does not say %s", want.Task)
	}
	return nil
}

// AwaitInstruction writes the instruction to found into a node's folder, once the founder's own
// folder has handed it over. It returns without one when knowsService says so, which it asks
// every second. It closes the listener.
func AwaitInstruction(ctx context.Context, l net.Listener, nodeDir string,
	knowsService func() bool) error {
	var callers sync.WaitGroup
	defer callers.Wait()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, func() { _ = l.Close() }) // which ends Accept
	settings, err := operatorTLS(nodeDir)
	if err != nil {
		return err
	}
	over := errors.New("the wait is over")
	callers.Go(func() {
		for retry.Sleep(ctx, time.Second) == nil {
			if knowsService() {
				end(over)
			}
		}
	})
	for {
		plain, err := l.Accept()
		if cause := context.Cause(ctx); err != nil && cause == over {
			return nil
		} else if err != nil && cause != nil {
			return cause
		} else if err != nil {
			return err
		}
		callers.Go(func() {
			limited, cancel := context.WithTimeout(ctx, handOverTimeout)
			defer cancel()
			context.AfterFunc(limited, func() { _ = plain.Close() })
			conn := tls.Server(plain, settings)
			if expectInstruction(conn, toFound) != nil {
				return // clients and other nodes call this address too
			}
			if err := toFound.Write(nodeDir); err != nil {
				end(err)
				return
			}
			_, _ = conn.Write(done.Encode()) // or else the founder sees the service
			end(over)
		})
	}
}
