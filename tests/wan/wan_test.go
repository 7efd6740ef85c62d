//go:build integration

package wan_test

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/wan"
	"concordat/tests/wan/wantest"
)

// connect returns both ends of a connection between two new sites.
func connect(t *testing.T, link wan.Link) (from, to *wan.Site, sender, receiver net.Conn) {
	n := wantest.New(t)
	from, to = wantest.Add(t, n, link), wantest.Add(t, n, link)
	l := fixture.Must(to.Listen(0))(t)
	defer l.Close()
	sender = fixture.Must(from.Dial(l.Addr().String()))(t)
	t.Cleanup(func() { _ = sender.Close() })
	receiver = fixture.Must(l.Accept())(t)
	t.Cleanup(func() { _ = receiver.Close() })
	return from, to, sender, receiver
}

// transfer sends so many bytes, and returns how long they took.
func transfer(t *testing.T, sender, receiver net.Conn, size int) time.Duration {
	sent, received := make([]byte, size), make([]byte, size)
	_, _ = rand.Read(sent)
	began, written := time.Now(), make(chan error)
	go func() {
		_, err := sender.Write(sent)
		written <- err
	}()
	fixture.Must(io.ReadFull(receiver, received))(t)
	fixture.Check(t, <-written)
	fixture.Equal(t, bytes.Equal(sent, received), true)
	return time.Since(began)
}

// The times are only lower bounds, which hold on a machine of any speed.
func TestALinkDelaysLimitsAndCounts(t *testing.T) {
	const size, roundTrip = 2_000_000, 40 * time.Millisecond
	link := wan.Link{Mbit: 20, RoundTrip: roundTrip, Queue: time.Minute}
	from, to, sender, receiver := connect(t, link)
	took := transfer(t, sender, receiver, 1) + transfer(t, receiver, sender, 1)
	if took < roundTrip {
		t.Errorf("a round trip took %v", took)
	}
	if took := transfer(t, sender, receiver, size); took < 800*time.Millisecond {
		t.Errorf("2 MB took %v at 20 Mbit/s", took)
	}
	const withHeaders = size * 1500 / 1448
	data, acks := from.Sent(), to.Sent()
	if data < withHeaders || data > size*3/2 || acks == 0 || acks > size/20 {
		t.Errorf("the sites sent %d and %d bytes for %d", data, acks, size)
	}
}

func TestLostPacketsAreSentAgain(t *testing.T) {
	const size = 1_000_000
	from, _, sender, receiver := connect(t, wan.Link{})
	fixture.Check(t, from.SetLink(wan.Link{Loss: 0.1}))
	transfer(t, sender, receiver, size)
	if from.Sent() < size*108/100 {
		t.Errorf("the site sent only %d bytes for %d", from.Sent(), size)
	}
}

func TestASiteIsCutOffAndComesBack(t *testing.T) {
	_, to, sender, receiver := connect(t, wan.Link{})
	fixture.Check(t, to.SetLink(wan.Link{Loss: 1}))
	fixture.Must(sender.Write([]byte{1}))(t)
	fixture.Check(t, receiver.SetDeadline(time.Now().Add(100*time.Millisecond)))
	_, err := receiver.Read([]byte{0})
	fixture.Fails(t, err, "timeout")
	fixture.Check(t, to.SetLink(wan.Link{}))
	fixture.Check(t, receiver.SetDeadline(time.Time{}))
	fixture.Must(receiver.Read([]byte{0}))(t)
}

func TestOnlyAnIsolatedProcessIsAttached(t *testing.T) {
	fixture.Fails(t, wantest.New(t).Attach(), "call Isolate first")
}

const childEnv = "WAN_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		wantest.Main()
	}
	m.Run()
}

// child returns a command that runs the calling test again, with LINKS.
func child(t *testing.T) *exec.Cmd {
	wantest.Add(t, wantest.New(t), wan.Link{}) // says what is missing
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childEnv+"=1", "LINKS=1mbit,1h")
	return cmd
}

func TestAnAttachedProcessPassesNoLink(t *testing.T) {
	if os.Getenv(childEnv) == "" {
		out, err := child(t).CombinedOutput()
		fixture.Check(t, err, string(out))
		return
	}
	n, link := wantest.Chosen(t)
	l := fixture.Must(wantest.Add(t, n, link).Listen(0))(t)
	sender := fixture.Must(net.Dial("tcp", l.Addr().String()))(t)
	transfer(t, fixture.Must(l.Accept())(t), sender, 1_000_000)
	fixture.Equal(t, n.Sent(), 0)
}

// A namespace lasts as long as a process is in it. The one at the site holds a pipe open.
func TestProcessesAtSitesEndWithAKilledTest(t *testing.T) {
	if os.Getenv(childEnv) != "" {
		n, link := wantest.Chosen(t)
		sleeper := exec.Command("sleep", "1000")
		sleeper.Stdout = os.Stdout
		fixture.Check(t, wantest.Add(t, n, link).Start(sleeper))
		fmt.Println("started")
		fixture.Check(t, sleeper.Wait())
		return
	}
	cmd := child(t)
	out := bufio.NewReader(fixture.Must(cmd.StdoutPipe())(t))
	fixture.Check(t, cmd.Start())
	fixture.Equal(t, fixture.Must(out.ReadString('\n'))(t), "started\n")
	fixture.Check(t, cmd.Process.Kill())
	fixture.Must(io.Copy(io.Discard, out))(t)
	fixture.Fails(t, cmd.Wait(), "killed")
}
