package service

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// The ports of FixedAddress. They are below those that the system gives to connections.
const firstFixedPort, fixedPorts = 5000, 3000

// FixedAddress reserves an address for a server that starts later, or more than once.
func FixedAddress(t testing.TB) string {
	t.Helper()
	for range 100 {
		port := firstFixedPort + rand.IntN(fixedPorts)
		if ReservePort(t, port) {
			return loopbackAddress(port)
		}
	}
	t.Fatal("no port is free")
	return ""
}

// ReservePort reports false if a test or a server has this TCP port. Otherwise no other test gets
// it until this one ends, in any process: this one holds the UDP port of the same number.
func ReservePort(t testing.TB, port int) bool {
	reservation, err := net.ListenPacket("udp", loopbackAddress(port))
	if err != nil {
		return false
	}
	t.Cleanup(func() { _ = reservation.Close() })
	listener, err := net.Listen("tcp", loopbackAddress(port))
	return err == nil && listener.Close() == nil
}

func loopbackAddress(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
