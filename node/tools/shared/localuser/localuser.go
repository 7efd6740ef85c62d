// Package localuser keeps the other users of a machine from a plain HTTP server on loopback. Linux
// tells who owns the other end of such a connection. Other systems do not, so a server there admits
// no caller unless it is told to admit all.
//
// A server sets Identify as its ConnContext, and asks a Set before it serves a request.
package localuser

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"slices"
	"strconv"
)

const (
	// Flag is the usual name of the flag that names further users.
	Flag = "listen-users"
	// Any in place of a name admits every caller, also from another machine.
	Any = "any"
)

// Set has the users that a server admits: always its own, and those that were named.
type Set struct {
	flag  string // that names them, "" for Flag
	ids   []uint32
	isAny bool
}

// Parse returns the set for the values of a flag, which are names, numbers or Any.
func Parse(flag string, names []string) (Set, error) {
	s := Set{flag: flag}
	for _, name := range names {
		if name == Any {
			s.isAny = true
			continue
		}
		id, err := lookUp(name)
		if err != nil {
			return Set{}, fmt.Errorf("--%s: %.40q is no user of this machine: give a user's name or number, or %s", flag, name, Any)
		}
		s.ids = append(s.ids, id)
	}
	return s, nil
}

// lookUp takes a number as it is, since a container has no names for the users of its neighbours.
func lookUp(name string) (uint32, error) {
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		return uint32(id), nil
	}
	account, err := user.Lookup(name)
	if err != nil {
		return 0, err
	}
	id, err := strconv.ParseUint(account.Uid, 10, 32)
	return uint32(id), err
}

// HasOthers reports whether the set has more than the server's own user.
func (s Set) HasOthers() bool { return s.isAny || len(s.ids) > 0 }

// CheckListener refuses a TCP listener whose callers the set could not tell apart.
func (s Set) CheckListener(l net.Listener) error {
	if s.isAny {
		return nil
	}
	address := l.Addr().(*net.TCPAddr).AddrPort()
	if !address.Addr().IsLoopback() {
		return s.cannotTell(fmt.Errorf("%s is not on loopback", address))
	}
	if err := probe(address); err != nil {
		return s.cannotTell(err)
	}
	return nil
}

func (s Set) cannotTell(cause error) error {
	return fmt.Errorf("the user who calls cannot be told (%w): to admit every caller, start the server with --%s %s",
		cause, cmp.Or(s.flag, Flag), Any)
}

// caller is the owner of a connection's other end, or the reason why that is not known.
type caller struct {
	id  uint32
	err error
}

type callerKey struct{}

var errNotLocal = errors.New("the connection is none of plain TCP")

// Identify is the ConnContext of an http.Server. It notes the caller before anything is read.
func Identify(ctx context.Context, conn net.Conn) context.Context {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return ctx
	}
	id, err := findOwner(tcp)
	return context.WithValue(ctx, callerKey{}, caller{id, err})
}

// Check refuses a request whose caller is not in the set, or is not known. Root is a user like any
// other: a program that forwards ports runs as root for all its callers.
func (s Set) Check(r *http.Request) error {
	c, isNoted := r.Context().Value(callerKey{}).(caller)
	switch {
	case s.isAny:
		return nil
	case !isNoted:
		return s.cannotTell(errNotLocal)
	case c.err != nil:
		return s.cannotTell(c.err)
	case c.id == uint32(os.Geteuid()) || slices.Contains(s.ids, c.id):
		return nil
	}
	return fmt.Errorf("user %d is not admitted: to admit it, start the server with --%s %[1]d",
		c.id, cmp.Or(s.flag, Flag))
}

// Guard responds with 403 to the requests that Check refuses, and reports each to onRefusal unless
// that is nil.
func (s Set) Guard(next http.Handler, onRefusal func(error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := s.Check(r)
		if err == nil {
			next.ServeHTTP(w, r)
			return
		}
		if onRefusal != nil {
			onRefusal(err)
		}
		http.Error(w, err.Error(), http.StatusForbidden)
	})
}
