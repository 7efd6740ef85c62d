//go:build !linux

package localuser

import (
	"errors"
	"net"
	"net/netip"
)

var errUnsupported = errors.New("only Linux tells that")

func probe(netip.AddrPort) error { return errUnsupported }

func findOwner(*net.TCPConn) (uint32, error) { return 0, errUnsupported }
