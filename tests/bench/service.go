package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/ledger/keys"
	"concordat/ledger/receipt"
	"concordat/node/tools/develop/load"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/bench/benchapp"
	"concordat/tests/bench/hardware"
	"concordat/tests/robustness/testcluster"
)

// benchService is a service whose nodes run this program.
type benchService struct {
	*testcluster.Cluster
	dir       string
	nodes     []*serverProcess
	idleConns *callerPool // idle connections
}

// serverProcess is a node in a process of its own.
type serverProcess struct {
	pid          int
	address      string
	tls          *tls.Config
	ledgerDir    string // folder
	serviceCert  []byte // certificate
	receiptCache *receipt.Memory
	timeout      time.Duration // of all use of one connection; 0 is connTimeout
}

// groupElectionTimeout is the election timeout of several nodes. It is short, so that a failover
// takes little time, and still long compared with the pauses of a busy machine.
const groupElectionTimeout = time.Second

// singleElectionTimeout is the default of configurations. A single node has no failover to measure,
// and should check the time as seldom as a user's node does.
const singleElectionTimeout = 5 * time.Second

// maxSessions is the number of connections that a node accepts here. Some rows need more than the
// default of a thousand.
const maxSessions = 4096

// serviceOptions has the differences between services.
type serviceOptions struct {
	binary  string                              // another build of this program; "" is this one
	app     func(dir string, version int) error // writes the application; nil is the logging app
	nodes   int
	latency time.Duration // between nodes, one way
	indexed bool          // the nodes index the written values
	program string        // a value of app.ProgramVariable; with one there is no script
	builtin string        // the application that members switch on
	adjust  func(config map[string]any)
}

func startService(x serviceOptions) (s *benchService, err error) {
	if x.binary == "" {
		if x.binary, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	s = &benchService{}
	if s.dir, err = os.MkdirTemp("", "concordat-bench-"); err != nil {
		return nil, err
	}
	folder, election := filepath.Join("js-apps", "logging"), groupElectionTimeout
	if x.app != nil {
		folder = s.appDir()
		if err := x.app(folder, 0); err != nil {
			return nil, err
		}
	}
	if x.program != "" {
		folder = ""
		defer selectProgram(x.program)()
	}
	if x.indexed {
		os.Setenv(benchapp.IndexVariable, "1")
		defer os.Unsetenv(benchapp.IndexVariable)
	}
	if x.nodes == 1 {
		election = singleElectionTimeout
	}
	s.Cluster, err = testcluster.Start(context.Background(), testcluster.Options{
		Binary: x.binary, Dir: filepath.Join(s.dir, "ws"), App: folder, Nodes: x.nodes,
		ElectionTimeout: election, Latency: x.latency, Builtin: x.builtin,
		ChunkSize: "5MB", MaxBody: "64MB", Bare: true, Log: func(string, ...any) {},
		Adjust: func(_ int, config map[string]any) {
			setMaxSessions(config, maxSessions)
			// Connections are idle while another service is filled, or a follower catches up.
			config["idle_connection_timeout"] = "1h"
			if x.adjust != nil {
				x.adjust(config)
			}
		},
	})
	if err != nil {
		return nil, err
	}
	for _, n := range s.Nodes() {
		c, err := s.describeNode(n)
		if err != nil {
			return nil, errors.Join(err, s.stop())
		}
		s.nodes = append(s.nodes, c)
	}
	return s, nil
}

// selectProgram gives a value of app.ProgramVariable to the nodes that start until done is called.
func selectProgram(program string) (done func()) {
	os.Setenv(benchapp.ProgramVariable, program)
	return func() { os.Unsetenv(benchapp.ProgramVariable) }
}

// setMaxSessions lets a node have so many connections.
func setMaxSessions(config map[string]any, connections int) {
	for _, x := range config["network"].(map[string]any)["rpc_interfaces"].(map[string]any) {
		i := x.(map[string]any)
		i["max_open_sessions_soft"], i["max_open_sessions_hard"] = connections, connections
	}
}

// appDir is the folder of an application that was written for this service.
func (s *benchService) appDir() string { return filepath.Join(s.dir, "app") }

func (s *benchService) stop() error {
	if s.idleConns != nil {
		s.idleConns.closeAll()
	}
	return errors.Join(s.Stop(), os.RemoveAll(s.dir))
}

func (s *benchService) describeNode(n *sandbox.Node) (*serverProcess, error) {
	pool := x509.NewCertPool()
	ca, err := os.ReadFile(s.File("service_cert.pem"))
	if err != nil {
		return nil, err
	}
	pool.AppendCertsFromPEM(ca)
	user, err := tls.LoadX509KeyPair(s.File("user0_cert.pem"), s.File("user0_privk.pem"))
	return &serverProcess{
		pid: n.PID(), address: strings.TrimPrefix(n.URL, "https://"),
		ledgerDir:   testcluster.LedgerDir(n),
		serviceCert: ca, receiptCache: &receipt.Memory{},
		tls: &tls.Config{
			RootCAs: pool, MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{user},
		},
	}, err
}

func (s *benchService) pids() (list []int) {
	for _, n := range s.nodes {
		list = append(list, n.pid)
	}
	return list
}

// clientConn is one TLS connection to a server.
type clientConn struct{ *load.HTTP }

// connTimeout ends the run when a server hangs.
const connTimeout = time.Hour

func (c *serverProcess) dial() (*clientConn, error) {
	t, err := tls.Dial("tcp", c.address, c.tls)
	if err != nil {
		return nil, err
	}
	return &clientConn{
		load.NewHTTP(t),
	}, t.SetDeadline(time.Now().Add(cmp.Or(c.timeout, connTimeout)))
}

// requestDialer dials connections for one kind of request.
func (c *serverProcess) requestDialer(
	request func(conn, i int) []byte) func(int) (load.Caller, error) {
	return func(n int) (load.Caller, error) {
		k, err := c.dial()
		if err != nil {
			return nil, err
		}
		i := 0
		k.Next = func() []byte {
			i++
			return request(n, i)
		}
		return k, nil
	}
}

// roundTrip sends one request. Only a response of 2xx is no error.
func (c *clientConn) roundTrip(text []byte) (*load.Response, error) {
	if _, err := c.Write(text); err != nil {
		return nil, err
	}
	a, err := c.ReadResponse()
	if err == nil && a.Status/100 != 2 {
		err = fmt.Errorf("%q was answered %d: %.200q", text[:min(len(text), 100)], a.Status, a.Body)
	}
	return a, err
}

// requestOnce opens a connection for one request.
func (c *serverProcess) requestOnce(text []byte) (*load.Response, error) {
	k, err := c.dial()
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.roundTrip(text)
}

// ledgerBytes returns the size of all files in a folder.
func ledgerBytes(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		if err == nil {
			total += info.Size()
		}
		return err
	})
	return total, err
}

// writeParallel writes values with these numbers, many at a time. After this many keys it begins
// with the first again.
func (c *serverProcess) writeParallel(from, to, keys int) error {
	const connections = 8
	failed := make([]error, connections)
	var all sync.WaitGroup
	for n := range connections {
		all.Go(func() {
			conn, err := c.dial()
			if err != nil {
				failed[n] = err
				return
			}
			defer conn.Close()
			failed[n] = conn.writeRange(from+n*(to-from)/connections,
				from+(n+1)*(to-from)/connections,
				keys)
		})
	}
	all.Wait()
	return errors.Join(failed...)
}

// writeRange writes a range of keys, in groups. It repeats writes that were refused because too
// much waits for commit.
func (c *clientConn) writeRange(from, to, keys int) error {
	for from < to {
		n := min(64, to-from)
		c.Next = func() []byte {
			from++
			return writeKeyRequest((from - 1) % keys)
		}
		for range n {
			if err := c.Send(); err != nil {
				return err
			}
		}
		if err := c.Flush(); err != nil {
			return err
		}
		retry := false
		for range n {
			refused, err := c.Receive()
			if err != nil {
				return err
			}
			retry = retry || refused
		}
		if retry {
			from -= n
		}
	}
	return nil
}

// prefillKeys prepares a service with so many keys.
func prefillKeys(keys int) func(*benchService) error {
	return func(s *benchService) error {
		if err := s.nodes[0].writeParallel(0, keys, keys); err != nil {
			return err
		}
		return s.waitIdle()
	}
}

// waitIdle waits until the nodes have finished the background work after writes: a snapshot, and
// merging the tables of the state. That takes seconds, and would count as the cost of the next
// requests.
func (s *benchService) waitIdle() error {
	idleCPU := time.Duration(len(s.nodes)) * 40 * time.Millisecond
	for range 600 {
		before := s.totalCPU()
		if time.Sleep(time.Second); s.totalCPU()-before <= idleCPU {
			return nil
		}
	}
	return errors.New("the nodes still work, ten minutes after the last write")
}

// waitCommitted waits until everything written so far is committed. Its own write comes after all
// others.
func (c *serverProcess) waitCommitted() error {
	k, err := c.dial()
	if err != nil {
		return err
	}
	defer k.Close()
	return k.writeUntilCommitted(postRequest("/app/bench/0", "settled", "text/plain"))
}

// writeUntilCommitted repeats a write, which is refused while too much waits for commit.
func (c *clientConn) writeUntilCommitted(request []byte) error {
	for deadline := time.Now().Add(30 * time.Second); ; {
		if _, err := c.writeCommitted(request); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// listSnapshots returns the complete files, oldest first.
func (c *serverProcess) listSnapshots() ([]string, error) {
	list, err := filepath.Glob(filepath.Join(filepath.Dir(c.ledgerDir),
		"snapshots", "snapshot_*.committed"))
	slices.SortFunc(list, func(a, b string) int { return len(a) - len(b) })
	return list, err
}

// takeSnapshot makes one, and returns its size.
func (c *serverProcess) takeSnapshot() (int64, error) {
	before, err := c.listSnapshots()
	if err != nil {
		return 0, err
	}
	if _, err := c.requestOnce(postRequest("/app/bench-snapshot", "", "text/plain")); err != nil {
		return 0, err
	}
	for started := time.Now(); time.Since(started) <
		joinTimeout; time.Sleep(10 * time.Millisecond) {
		now, err := c.listSnapshots()
		if err != nil {
			return 0, err
		}
		if len(now) > len(before) {
			info, err := os.Stat(now[len(now)-1])
			if err != nil {
				return 0, err
			}
			return info.Size(), nil
		}
	}
	return 0, errors.New("no snapshot was written")
}

// seedValuesAndUsers writes the values for later reads. It also lets the members trust an issuer
// whose key this program has, and a user with another kind of key.
func (s *benchService) seedValuesAndUsers() error {
	if err := s.seedValues(); err != nil {
		return err
	}
	jwks, err := tokenKeySet()
	if err != nil {
		return err
	}
	user, err := p256User()
	if err != nil {
		return err
	}
	return s.Pass(context.Background(),
		sandbox.Action{
			Name: "set_jwt_issuer", Args: map[string]any{"issuer": tokenIssuer, "jwks": jwks},
		},
		sandbox.Action{
			Name: "set_user",
			Args: map[string]any{"cert": string(keys.CertPEM(user.Certificate[0]))},
		})
}

// seedValues writes the values that the read rows request.
func (s *benchService) seedValues() error {
	_, err := s.nodes[0].requestOnce(logWriteRequests("/app")(0, 0))
	return errors.Join(err, s.nodes[0].waitCommitted())
}

// totalCPU returns the CPU time of all nodes.
func (s *benchService) totalCPU() time.Duration { return hardware.CPU(s.pids()...) }
