// listen.go opens the address at which programs reach the proxy.

package proxy

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"

	"concordat/node/client/credential"
	"concordat/node/tools/shared/localuser"
)

// unixPrefix begins the address of a Unix socket.
const unixPrefix = "unix:"

// Listener says where the proxy listens, and for whom.
type Listener struct {
	// Address is HOST:PORT or unix:PATH.
	Address string
	// AdmitsGroup opens a Unix socket to its group.
	AdmitsGroup bool
	// Users are those of Config.
	Users localuser.Set
	// With these files the proxy serves TLS, to the programs whose certificates lead to one in
	// ClientsFile. It reads them again when they change.
	CertFile, KeyFile, ClientsFile string
	Keys                           credential.Reader
	Log                            *slog.Logger
}

func (l *Listener) usesTLS() bool { return l.CertFile+l.KeyFile+l.ClientsFile != "" }

var errExposed = errors.New("whoever reaches the proxy calls with its key, so any address but loopback needs --listen-cert, --listen-key and --listen-clients")

// Validate refuses settings with which strangers could use the proxy, or that have no effect.
func (l *Listener) Validate() error {
	path, isUnix := strings.CutPrefix(l.Address, unixPrefix)
	switch {
	case l.usesTLS() && (l.CertFile == "" || l.KeyFile == "" || l.ClientsFile == ""):
		return errors.New("--listen-cert, --listen-key and --listen-clients need each other")
	case isUnix && (path == "" || path[0] == '@'): // an abstract socket has no permissions
		return errors.New("--listen: name the file of the socket, as in unix:proxy.sock")
	case !isUnix && l.AdmitsGroup:
		return errors.New("--listen-group needs --listen unix:PATH")
	case (isUnix || l.usesTLS()) && l.Users.HasOthers():
		return errors.New("--listen-users is for loopback without TLS: a socket admits by --listen-group, and TLS by --listen-clients")
	case isUnix:
		return nil
	}
	if _, _, err := net.SplitHostPort(l.Address); err != nil {
		return fmt.Errorf("--listen %q: want HOST:PORT or unix:PATH", l.Address)
	}
	if !l.usesTLS() && !namesLoopback(l.Address) {
		return fmt.Errorf("--listen %q: %w", l.Address, errExposed)
	}
	return nil
}

// Open returns the listener, and its address for people.
func (l *Listener) Open() (listener net.Listener, address string, err error) {
	if err := l.Validate(); err != nil {
		return nil, "", err
	}
	var files *tlsFiles
	if l.usesTLS() {
		if files, err = readTLSFiles(l); err != nil {
			return nil, "", err
		}
	}
	if path, isUnix := strings.CutPrefix(l.Address, unixPrefix); isUnix {
		listener, err = l.openSocket(path)
		address = l.Address
	} else {
		listener, address, err = l.openTCP()
	}
	if err != nil || files == nil {
		return listener, address, err
	}
	return tls.NewListener(listener, &tls.Config{
		MinVersion: tls.VersionTLS12, GetConfigForClient: files.configFor,
	}), address, nil
}

func (l *Listener) openTCP() (net.Listener, string, error) {
	listener, err := net.Listen("tcp", l.Address)
	switch {
	case err != nil:
		return nil, "", err
	case l.usesTLS():
		return listener, "https://" + listener.Addr().String(), nil
	case !namesLoopback(listener.Addr().String()): // localhost may resolve to anything
		return nil, "", errors.Join(errExposed, listener.Close())
	}
	if err := l.Users.CheckListener(listener); err != nil {
		_ = listener.Close() // it has served nothing
		return nil, "", fmt.Errorf("%w; or admit fewer with --listen unix:PATH or --listen-clients", err)
	}
	return listener, "http://" + listener.Addr().String(), nil
}

func (l *Listener) openSocket(path string) (net.Listener, error) {
	if err := removeDeadSocket(path); err != nil {
		return nil, err
	}
	mode := fs.FileMode(0o600)
	if l.AdmitsGroup {
		mode = 0o660
	}
	listener, err := listenPrivately(path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, mode); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	return listener, nil
}

// removeDeadSocket removes the socket of a proxy that was killed. It leaves any other file.
func removeDeadSocket(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return nil // the listener reports why it cannot be made
	}
	if info.Mode().Type() != fs.ModeSocket {
		return fmt.Errorf("%s exists, and is no socket: name another file", path)
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
	if errors.Is(err, syscall.ECONNREFUSED) {
		return os.Remove(path)
	} else if err == nil {
		_ = conn.Close() // it has sent nothing
	}
	return fmt.Errorf("another program listens at %s: stop it, or name another file", path)
}
