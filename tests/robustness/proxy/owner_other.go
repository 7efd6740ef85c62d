//go:build !linux

package proxy

import "net"

// ownerOf does not work without /proc.
func ownerOf(net.Conn, []int) int { return 0 }
