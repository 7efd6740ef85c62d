package peers

import (
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"concordat/ledger/keys"
)

// Binaries is the folder in which tests/run/peers puts the systems that it builds.
const Binaries = ".cache/peers"

// processGroup has the processes and files of one system.
type processGroup struct {
	dir       string
	cert, key string // paths, for all its servers
	tls       *tls.Config
	processes []*exec.Cmd
	dialTCP   func(address string) (net.Conn, error) // of clients that speak gRPC
}

// newProcessGroup makes a group whose servers are on loopback, or on these hosts.
func newProcessGroup(hosts ...string) (*processGroup, error) {
	dir, err := os.MkdirTemp("", "concordat-peer-")
	if err != nil {
		return nil, err
	}
	h := &processGroup{
		dir: dir, cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"),
		dialTCP: dialTCP,
	}
	if err := h.generateIdentity(hosts); err != nil {
		h.stopAll()
		return nil, err
	}
	return h, nil
}

// generateIdentity makes one P-384 certificate, as the nodes of this project have.
func (h *processGroup) generateIdentity(hosts []string) error {
	key, err := keys.Generate(elliptic.P384(), rand.Reader)
	if err != nil {
		return err
	}
	names := []keys.SAN{keys.HostSAN("127.0.0.1"), keys.HostSAN("localhost")}
	for _, host := range hosts {
		names = append(names, keys.HostSAN(host))
	}
	cert, err := keys.NodeSelfCert(rand.Reader, key, "CN=peer", names,
		keys.ValidForDays(time.Now().Add(-time.Hour), 2))
	if err != nil {
		return err
	}
	secret, err := key.PEM()
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(cert)
	h.tls = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13, ServerName: "127.0.0.1"}
	return errors.Join(os.WriteFile(h.cert, cert, 0o644), os.WriteFile(h.key, secret, 0o600))
}

// tlsForProtocol returns the configuration for another protocol above TLS, nil without TLS.
func (h *processGroup) tlsForProtocol(protocol string) *tls.Config {
	if h.tls == nil {
		return nil
	}
	c := h.tls.Clone()
	c.NextProtos = []string{protocol}
	return c
}

// newCommand returns a program that was built for the run. Its process ends with this one.
func (h *processGroup) newCommand(binary string, args ...string) (*exec.Cmd, error) {
	path, err := filepath.Abs(filepath.Join(Binaries, binary))
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("%s is not built: run tests/run/peers", binary)
	}
	log, err := os.Create(filepath.Join(h.dir, fmt.Sprintf("%s-%d.log", binary, len(h.processes))))
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = h.dir, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd, nil
}

// startServer runs a server.
func (h *processGroup) startServer(binary string, args ...string) error {
	return h.startServerWith((*exec.Cmd).Start, binary, args...)
}

func (h *processGroup) startServerWith(start func(*exec.Cmd) error, binary string,
	args ...string) error {
	cmd, err := h.newCommand(binary, args...)
	if err != nil {
		return err
	}
	if err := start(cmd); err != nil {
		return err
	}
	h.processes = append(h.processes, cmd)
	return nil
}

func (h *processGroup) pids() []int {
	var list []int
	for _, p := range h.processes {
		list = append(list, p.Process.Pid)
	}
	return list
}

func (h *processGroup) stopAll() {
	for _, p := range h.processes {
		_ = p.Process.Kill()
		_ = p.Wait()
	}
	if os.Getenv("BENCH_KEEP") == "" {
		os.RemoveAll(h.dir)
	}
}

// freePorts returns n free ports on loopback.
func freePorts(n int) ([]int, error) {
	var list []int
	for range n {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer ln.Close()
		list = append(list, ln.Addr().(*net.TCPAddr).Port)
	}
	return list, nil
}

func loopbackAddress(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// startTimeout bounds the time until a system answers.
const startTimeout = 60 * time.Second

// retryUntilReady repeats f until it succeeds.
func retryUntilReady(what string, f func() error) error {
	deadline := time.Now().Add(startTimeout)
	for {
		err := f()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: %w", what, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}
