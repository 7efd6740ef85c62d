package sites

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"concordat/node/tools/develop/load"
)

// Sizes of values. The small one is that of the other benchmarks.
const (
	SmallValue = 256
	LargeValue = 900_000
)

// Writes describes what a connection sends.
type Writes struct {
	User string
	Size int
	// NoWait has a write answered before its commit.
	NoWait bool
}

// Connect opens a user's connection to the organisation's node.
func (o *Org) Connect(user string) (*load.HTTP, error) {
	prefix := filepath.Join(o.usersDir, user)
	identity, err := tls.LoadX509KeyPair(prefix+"_cert.pem", prefix+"_privk.pem")
	if err != nil {
		return nil, err
	}
	trusted, err := os.ReadFile(filepath.Join(o.usersDir, "ca_cert.pem"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(trusted)
	c, err := o.Dial(o.address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(c, &tls.Config{
		RootCAs: roots, ServerName: o.Addr.String(), Certificates: []tls.Certificate{identity},
	})
	deadline := time.Now().Add(connTimeout)
	if err := errors.Join(c.SetDeadline(deadline), secure.Handshake()); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return load.NewHTTP(secure), nil
}

// connTimeout bounds all use of one connection, so that a node that hangs ends the run.
const connTimeout = 5 * time.Minute

// lastKey gives each write a key of its own.
var lastKey atomic.Int64

// dialWriter opens a connection that writes a value which cannot be compressed.
func (o *Org) dialWriter(w Writes) (*load.HTTP, error) {
	c, err := o.Connect(w.User)
	if err != nil {
		return nil, err
	}
	value, wait := make([]byte, w.Size), "x-concordat-wait: committed\r\n"
	_, _ = rand.Read(value) // it never fails
	if w.NoWait {
		wait = ""
	}
	var request []byte
	c.Next = func() []byte {
		request = fmt.Appendf(request[:0], "POST /app/log/private/raw_text/%d HTTP/1.1\r\nhost: site\r\n"+
			"content-type: text/plain\r\n%scontent-length: %d\r\n\r\n", lastKey.Add(1), wait, w.Size)
		request = append(request, value...)
		return request
	}
	return c, nil
}

// Dialer opens the connection with this number.
type Dialer func(n int) (load.Caller, error)

// Writer dials connections that write at the organisation's node.
func (o *Org) Writer(w Writes) Dialer {
	return func(int) (load.Caller, error) { return o.dialWriter(w) }
}

// InTurn spreads connections evenly over several dialers.
func InTurn(dialers ...Dialer) Dialer {
	return func(n int) (load.Caller, error) { return dialers[n%len(dialers)](n) }
}

// With calls f with so many connections.
func (dial Dialer) With(connections int, f func([]load.Caller) error) error {
	var callers []load.Caller
	for n := range connections {
		c, err := dial(n)
		if err != nil {
			return err
		}
		defer c.Close()
		callers = append(callers, c)
	}
	return f(callers)
}

// WriteAll makes so many writes on so many connections, and returns how long they took.
func (dial Dialer) WriteAll(writes, connections int) (took time.Duration, err error) {
	err = dial.With(connections, func(callers []load.Caller) error {
		var begun, done atomic.Int64
		var failure atomic.Pointer[error]
		var all sync.WaitGroup
		began := time.Now()
		for _, c := range callers {
			all.Go(func() {
				for failure.Load() == nil && begun.Add(1) <= int64(writes) {
					if err := writeOnce(c); err != nil {
						failure.CompareAndSwap(nil, &err)
						return
					}
					done.Add(1)
				}
			})
		}
		all.Wait()
		took = time.Since(began)
		if err := failure.Load(); err != nil {
			return fmt.Errorf("only %d of %d writes succeeded: %w", done.Load(), writes, *err)
		}
		return nil
	})
	return took, err
}

// retryDelay is the least that Retry-After can ask for.
const retryDelay = time.Second

// writeOnce repeats a write that is refused, until the connection's time is up.
func writeOnce(c load.Caller) error {
	for ; ; time.Sleep(retryDelay) {
		if refused, err := call(c); err != nil || !refused {
			return err
		}
	}
}

func call(c load.Caller) (refused bool, err error) {
	if err := errors.Join(c.Send(), c.Flush()); err != nil {
		return false, err
	}
	return c.Receive()
}
