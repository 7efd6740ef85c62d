package service

import (
	"cmp"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

// OtherUser is the number of a user who runs no process of a test.
const OtherUser = 4711

// OtherUsersClient returns a client whose connections belong to OtherUser. It needs root.
func OtherUsersClient(t testing.TB) *http.Client {
	if os.Geteuid() != 0 {
		fixture.Missing(t, "root, to connect as another user")
	}
	dialer := net.Dialer{Control: func(_, _ string, socket syscall.RawConn) (err error) {
		errControl := socket.Control(func(fd uintptr) {
			err = syscall.Fchown(int(fd), OtherUser, -1)
		})
		return cmp.Or(errControl, err)
	}}
	return &http.Client{
		Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true},
	}
}
