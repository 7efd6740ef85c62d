package localuser

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"concordat/tests/fixture"
)

func listen(t *testing.T, address string) net.Listener {
	l := fixture.Must(net.Listen("tcp", address))(t)
	t.Cleanup(func() { l.Close() })
	return l
}

func connect(t *testing.T, l net.Listener) (near *net.TCPConn, far net.Conn) {
	near = fixture.Must(net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr)))(t)
	far = fixture.Must(l.Accept())(t)
	t.Cleanup(func() {
		near.Close()
		far.Close()
	})
	return near, far
}

func check(ctx context.Context, s Set) error {
	return s.Check(httptest.NewRequestWithContext(ctx, "GET", "/", nil))
}

func parse(t *testing.T, names ...string) Set { return fixture.Must(Parse(Flag, names))(t) }

func TestOnlyTheOwnUserAndTheNamedOnesAreAdmitted(t *testing.T) {
	other := uint32(os.Geteuid() + 1)
	from := func(id uint32) context.Context {
		return context.WithValue(t.Context(), callerKey{}, caller{id: id})
	}
	named := parse(t, fmt.Sprint(other))
	fixture.Fails(t, check(from(other), Set{}), fmt.Sprint("--listen-users ", other))
	fixture.Check(t, check(from(other), named))
	fixture.Check(t, check(from(other-1), named))
	fixture.Fails(t, check(from(other+1), named), "is not admitted")
	fixture.Fails(t, check(t.Context(), named), "--listen-users any")
	fixture.Check(t, check(t.Context(), parse(t, Any)))

	fixture.SlicesEqual(t, parse(t, "root", "7").ids, []uint32{0, 7})
	for _, name := range []string{"", "-1", "4294967296", "no such user"} {
		fixture.Fails(t, fixture.Err(Parse(Flag, []string{name})), "is no user", name)
	}
}

func TestTheKernelNamesTheCaller(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "127.0.0.2:0"} {
		l := listen(t, address)
		fixture.Check(t, Set{}.CheckListener(l))
		near, far := connect(t, l)
		fixture.Check(t, check(Identify(t.Context(), far), Set{}))
		fixture.Check(t, near.CloseWrite()) // it still reads the response
		fixture.Must(io.ReadAll(far))(t)
		fixture.Check(t, check(Identify(t.Context(), far), Set{}))
	}
}

// The kernel shows a closed socket as root's, and another socket may take the port of one that was
// reset.
func TestACallerThatHasLeftIsRefused(t *testing.T) {
	l, withRoot := listen(t, "127.0.0.1:0"), parse(t, "0")
	for name, reset := range map[string]func(from *net.TCPAddr){
		"closed":            nil,
		"reset":             func(*net.TCPAddr) {},
		"before a listener": func(from *net.TCPAddr) { listen(t, from.String()) },
		"before a connection": func(from *net.TCPAddr) {
			next := fixture.Must(net.DialTCP("tcp", from, l.Addr().(*net.TCPAddr)))(t)
			t.Cleanup(func() { next.Close() })
			accepted := fixture.Must(l.Accept())(t)
			t.Cleanup(func() { accepted.Close() })
		},
	} {
		// A port that is bound before the connection is shared with no other one.
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 3)}}
		near := fixture.Must(dialer.Dial("tcp", l.Addr().String()))(t).(*net.TCPConn)
		far := fixture.Must(l.Accept())(t)
		if reset != nil {
			fixture.Check(t, near.SetLinger(0))
		}
		near.Close()
		io.ReadAll(far) // until the end has arrived
		if reset != nil {
			reset(near.LocalAddr().(*net.TCPAddr))
		}
		fixture.Fails(t, check(Identify(t.Context(), far), withRoot), "cannot be told", name)
		far.Close()
	}
}

// elsewhere is a listener that other machines reach.
type elsewhere struct{ net.Listener }

func (elsewhere) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 8100} }

func TestBeyondLoopbackAllCallersMustBeAdmitted(t *testing.T) {
	fixture.Fails(t, parse(t, "0").CheckListener(elsewhere{}), "--listen-users any")
	fixture.Check(t, parse(t, Any).CheckListener(elsewhere{}))
}

func TestTheGuardRunsNothingForARefusedCaller(t *testing.T) {
	var refusal error
	guarded := Set{}.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the handler ran")
	}), func(err error) { refusal = err })
	response := httptest.NewRecorder()
	guarded.ServeHTTP(response, httptest.NewRequest("GET", "/", nil))
	fixture.Equal(t, response.Code, http.StatusForbidden)
	fixture.Fails(t, refusal, errNotLocal)
}
