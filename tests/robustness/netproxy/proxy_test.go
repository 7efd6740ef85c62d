//go:build integration

package netproxy

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// dialEnv is the variable that makes this program a client, which sends its input to an address and
// prints the response.
const dialEnv = "PROXY_TEST_DIAL"

func TestMain(m *testing.M) {
	if address := os.Getenv(dialEnv); address != "" {
		os.Exit(clientMain(address))
	}
	os.Exit(m.Run())
}

func clientMain(address string) int {
	c, err := net.Dial("tcp", address)
	if err != nil {
		return 1
	}
	go func() {
		_, _ = io.Copy(c, os.Stdin)
		_ = c.(*net.TCPConn).CloseWrite()
	}()
	if _, err := io.Copy(os.Stdout, c); err != nil {
		return 2
	}
	return 0
}

// testNet has node 1, a process that dials, and node 2, an echo server in this process.
type testNet struct {
	t     *testing.T
	net   *Net
	in    io.WriteCloser
	lines chan string
	cmd   *exec.Cmd
	pid   atomic.Int64
}

func newTestNet(t *testing.T, known bool) *testNet {
	t.Helper()
	if runtime.GOOS != "linux" {
		fixture.Missing(t, "/proc, by which the proxy tells processes apart")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	fixture.Check(t, err)
	t.Cleanup(func() { l.Close() })
	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { // ends with the connection
				_, _ = io.Copy(c, c)
				c.Close()
			}()
		}
	}()
	w := &testNet{t: t, net: New(), lines: make(chan string, 10)}
	t.Cleanup(func() { _ = w.net.Close() })
	pid := func() int {
		if !known {
			return 0
		}
		return int(w.pid.Load())
	}
	fixture.Must(w.net.Listen(1, func() (string, error) { return "", io.EOF }, pid))(t)
	address, err := w.net.Listen(2, func() (string, error) {
		return l.Addr().String(), nil
	}, os.Getpid)
	fixture.Check(t, err)
	// so that its PID is known before it dials
	w.cmd = exec.Command("/bin/sh", "-c", "sleep 0.1; exec "+os.Args[0])
	w.cmd.Env = append(os.Environ(), dialEnv+"="+address)
	w.in, err = w.cmd.StdinPipe()
	fixture.Check(t, err)
	out := fixture.Must(w.cmd.StdoutPipe())(t)
	fixture.Check(t, w.cmd.Start())
	w.pid.Store(int64(w.cmd.Process.Pid))
	t.Cleanup(func() { _ = w.cmd.Process.Kill(); _ = w.cmd.Wait() })
	go func() { // ends with the process
		for sc := bufio.NewScanner(out); sc.Scan(); {
			w.lines <- sc.Text()
		}
		close(w.lines)
	}()
	return w
}

func (w *testNet) sendLine(line string) {
	w.t.Helper()
	fixture.Must(fmt.Fprintln(w.in, line))(w.t)
}

// receiveLine waits for a response. "" is the end of the connection.
func (w *testNet) receiveLine() string {
	w.t.Helper()
	select {
	case line := <-w.lines:
		return line
	case <-time.After(20 * time.Second):
		w.t.Fatal("nothing came back")
		return ""
	}
}

// expectSilence fails if a response comes within a moment.
func (w *testNet) expectSilence() {
	w.t.Helper()
	select {
	case line, ok := <-w.lines:
		w.t.Fatalf("a cut let %q pass (%t)", line, ok)
	case <-time.After(300 * time.Millisecond):
	}
}

func TestCutsHoldEachDirection(t *testing.T) {
	w := newTestNet(t, true)
	w.sendLine("one")
	if got := w.receiveLine(); got != "one" {
		t.Fatalf("got %q", got)
	}
	for _, cut := range [][2]int{{1, 2}, {2, 1}} {
		there := w.net.Bytes(1, 2)
		w.net.Cut(cut[0], cut[1])
		w.sendLine("held")
		w.expectSilence()
		if arrived := w.net.Bytes(1, 2) - there; (arrived != 0) != (cut[0] == 2) {
			t.Errorf("with %d to %d cut, %d bytes went to node 2", cut[0], cut[1], arrived)
		}
		w.net.HealAll()
		if got := w.receiveLine(); got != "held" {
			t.Fatalf("got %q", got)
		}
	}
	w.in.Close()
	if got := w.receiveLine(); got != "" {
		t.Fatalf("got %q after the end", got)
	}
}

func TestDelay(t *testing.T) {
	w := newTestNet(t, true)
	w.sendLine("one")
	w.receiveLine()
	const delay = 250 * time.Millisecond
	w.net.Delay(1, 2, delay)
	started := time.Now()
	w.sendLine("two")
	if got := w.receiveLine(); got != "two" || time.Since(started) < delay {
		t.Errorf("%q came after %s", got, time.Since(started))
	}
}

func TestResetEndsConnections(t *testing.T) {
	w := newTestNet(t, true)
	w.sendLine("one")
	w.receiveLine()
	w.net.Cut(2, 1)
	w.net.Reset(1, 2)
	fixture.Equal(t, w.receiveLine(), "", "from a connection that was reset")
}

// TestUnknownDialersAreRefused: no cut would stop connections that come from no node's process.
func TestUnknownDialersAreRefused(t *testing.T) {
	w := newTestNet(t, false)
	fixture.Equal(t, w.receiveLine(), "")
	fixture.Equal(t, strings.Join(w.net.UnknownDialers(), "and"), os.Args[0]+" ", "strangers")
	fixture.Equal(t, w.net.Bytes(1, 2), 0, "bytes passed")
}

func TestCloseEndsEverything(t *testing.T) {
	w := newTestNet(t, true)
	w.sendLine("one")
	w.receiveLine()
	w.net.Cut(1, 2)
	w.sendLine(strings.Repeat("x", 1<<20))
	fixture.NoError(t, w.net.Close())
	w.receiveLine()
}
