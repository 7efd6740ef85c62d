//go:build !linux

package proxy

import "net"

// findPeerProcess does not work without /proc.
func findPeerProcess(net.Conn, []int) int { return 0 }
