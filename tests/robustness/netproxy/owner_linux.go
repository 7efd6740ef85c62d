package netproxy

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// findPeerProcess returns the process that has the other end of a connection open, looking at the
// likely ones first. It returns 0 if there is none: that end was closed, or its process is dying.
func findPeerProcess(c net.Conn, likely []int) int {
	socket := findSocket(c.RemoteAddr(), c.LocalAddr())
	if socket == "" {
		return 0
	}
	if pid := findSocketOwner(socket, likely); pid != 0 {
		return pid
	}
	return findSocketOwner(socket, listPIDs())
}

// findSocket returns the socket that connects two addresses, as /proc/PID/fd names it, or "". Both
// must match, because connections to different addresses may have the same local port.
func findSocket(local, remote net.Addr) string {
	f, err := os.Open("/proc/net/tcp")
	if err != nil {
		return ""
	}
	defer f.Close()
	ends := []string{formatProcAddress(local), formatProcAddress(remote)}
	for sc := bufio.NewScanner(f); sc.Scan(); {
		// sl local_address rem_address st tx:rx tr:when retrnsmt uid timeout inode
		fields := strings.Fields(sc.Text())
		if len(fields) > 9 && slices.Equal(fields[1:3], ends) && fields[9] != "0" {
			return "socket:[" + fields[9] + "]"
		}
	}
	return ""
}

// formatProcAddress returns an IPv4 address as /proc/net/tcp writes it.
func formatProcAddress(a net.Addr) string {
	tcp := a.(*net.TCPAddr)
	return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(tcp.IP.To4()), tcp.Port)
}

// findSocketOwner returns the first of some processes that has a socket open, or 0.
func findSocketOwner(socket string, pids []int) int {
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd", pid)
		files, _ := os.ReadDir(dir) // none if the process has ended
		for _, f := range files {
			if to, _ := os.Readlink(filepath.Join(dir, f.Name())); to == socket {
				return pid
			}
		}
	}
	return 0
}

// listPIDs returns the ids of all processes.
func listPIDs() (pids []int) {
	entries, _ := os.ReadDir("/proc")
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// IsDialedBy reports whether one of these processes has the other end of a connection open.
func IsDialedBy(c net.Conn, pids []int) bool {
	socket := findSocket(c.RemoteAddr(), c.LocalAddr())
	return socket != "" && findSocketOwner(socket, pids) != 0
}
