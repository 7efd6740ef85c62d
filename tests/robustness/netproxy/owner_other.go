//go:build !linux

package netproxy

import "net"

// findPeerProcess does not work without /proc.
func findPeerProcess(net.Conn, []int) int { return 0 }

// IsDialedBy needs Linux.
func IsDialedBy(net.Conn, []int) bool { return false }
