//go:build integration && linux

package floods

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/js-apps/runtime/region"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var (
	duration = flag.Duration("flood", 15*time.Second, "how long each flood lasts")
	enclave  = flag.String("enclave", "", "give the nodes the memory and the threads of this enclave")
)

// hardLimit counts all that a process has mapped for writing, used or not, as an enclave does. Go
// ends a process that needs more.
const hardLimit = 2 << 30

func TestMain(m *testing.M) {
	service.Main(m, func() {
		limit := syscall.Rlimit{Cur: processLimit(), Max: processLimit()}
		if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &limit); err != nil {
			panic(err)
		}
	})
}

// limitAsEnclave gives the processes of a test the limits in the manifest of an enclave.
func limitAsEnclave(t *testing.T, size string) {
	fixture.Equal(t, region.LinkedForm(), region.Masked, "the engine of an enclave")
	var manifest struct {
		HeapSize int
		Env      []struct{ Name, Value string }
	}
	fixture.Decode(t, fixture.File(t, fixture.Root(t), "node/attest/device", size+".json"), &manifest)
	t.Setenv(limitEnv, strconv.Itoa(manifest.HeapSize))
	for _, variable := range manifest.Env {
		if strings.HasPrefix(variable.Name, "GO") {
			t.Setenv(variable.Name, variable.Value)
		}
	}
}

func startService(t *testing.T, nodes, members int) *service.Service {
	if *enclave != "" {
		limitAsEnclave(t, *enclave)
	}
	return service.Start(t, service.Options{
		Nodes: nodes, Members: members, Users: 2, App: "tests/e2e/floods/testdata/app",
		ChunkSize: "5MB", ElectionTimeout: 5 * time.Second,
		// Three nodes and 500 clients share the processors.
		Adjust: func(_ int, config map[string]any) {
			for name := range service.Interfaces(config) {
				service.ConfigObject(service.Interfaces(config),
					name)["forwarding_timeout_ms"] = 30_000
			}
		},
	})
}

// The floods follow each other on one node, so that each meets the heap that the others left.
func TestNodeSurvivesFloods(t *testing.T) {
	s := startService(t, 1, 1)
	n := s.Leader()
	fixture.Equal(t, fetchMetric(s, n, "memory_budget_bytes"), float64(processLimit()/4*3))
	for _, c := range []struct {
		name    string
		loads   []loadGenerator
		refused string // the account that must run out, or the flood shows nothing
	}{
		{"large writes", []loadGenerator{largeWrites}, ""},
		{"full heaps", []loadGenerator{fullHeaps}, "scripts"},
		{"unread answers", []loadGenerator{unreadResponses(http.MethodGet)}, "answers"},
		{"all at once", []loadGenerator{largeWrites, fullHeaps, unreadResponses(http.MethodGet)}, "scripts"},
	} {
		lives := t.Run(c.name, func(t *testing.T) {
			s, series := s.On(t), fmt.Sprintf("memory_timeouts_total{account=%q}", c.refused)
			var before float64
			if c.refused != "" {
				before = fetchMetric(s, n, series)
			}
			runFlood(s, n, *duration, c.loads...)
			if c.refused != "" && fetchMetric(s, n, series) == before {
				t.Errorf("%s did not rise", series)
			}
		})
		if !lives {
			return
		}
	}
}

// A backup runs the scripts, which keeps its writes in memory, and relays the large responses.
func TestAllNodesSurviveFloodsAtABackup(t *testing.T) {
	s := startService(t, 3, 1)
	runFlood(s, s.Backups()[0], min(*duration, time.Minute), // three ledgers must fit on the disk
		largeWrites, fullHeaps, unreadResponses(http.MethodPost))
	fixture.Equal(t, len(s.Backups()), 2, "backups that follow the primary")
}

// runFlood floods a node as user0. Meanwhile members vote, and user1 is served.
func runFlood(s *service.Service, n *sandbox.Node, d time.Duration, loads ...loadGenerator) {
	f := newFlood(s, n)
	defer f.stop()
	for _, begin := range loads {
		begin(f)
	}
	other, rounds := s.HTTP("user1"), 0
	for end := time.Now().Add(d); time.Now().Before(end) && !s.Failed(); rounds++ {
		time.Sleep(time.Second)
		s.Pass(service.Action{Name: "set_user_data", Args: service.Args{
			"user_id":   service.CertID(s, s.Read("user1_cert.pem")),
			"user_data": service.Args{"round": rounds},
		}})
		service.Send(s, other, http.MethodPut, n.URL+"/app/values/other", nil,
			string(make([]byte, 100_000))).Must(http.StatusNoContent)
		service.Send(s, other, http.MethodGet, n.URL+"/app/bytes/1000000", nil, "").Must(http.StatusOK)
		if len(s.Nodes()) == 1 {
			removeOldChunks(s, n)
		}
	}
	f.stop()
	f.checkWrites()
	answers, refused := 0, f.statuses[http.StatusServiceUnavailable]
	for _, count := range f.statuses {
		answers += count
	}
	s.Logf("%d votes passed; %d executed, %d refused; by status: %v", rounds, answers-refused,
		refused, f.statuses)
	for _, n := range s.Nodes() {
		s.Logf("node %d: %s", n.Index, memoryUsage(s, n))
		for _, account := range []string{"scripts", "answers"} {
			service.Wait(s, "all leases of "+account+" end", func() bool {
				return fetchMetric(s, n, fmt.Sprintf("memory_used_bytes{account=%q}", account)) == 0
			})
		}
	}
}

// removeOldChunks keeps a long flood from filling the disk.
func removeOldChunks(t testing.TB, n *sandbox.Node) {
	const kept = 600
	first := func(path string) (seqno int) {
		_, err := fmt.Sscanf(filepath.Base(path), "ledger_%d", &seqno)
		fixture.Check(t, err)
		return seqno
	}
	chunks := fixture.Must(filepath.Glob(filepath.Join(n.Dir, "ledger", "*.committed")))(t)
	slices.SortFunc(chunks, func(a, b string) int { return first(a) - first(b) })
	for _, path := range chunks[:max(len(chunks)-kept, 0)] {
		fixture.Check(t, os.Remove(path))
	}
}

// fetchMetric returns the value of one of a node's series.
func fetchMetric(s *service.Service, n *sandbox.Node, series string) float64 {
	s.Helper()
	c := s.HTTP("")
	defer c.CloseIdleConnections()
	text := service.Send(s, c, http.MethodGet, n.URL+"/node/metrics",
		http.Header{"Accept": {"text/plain"}}, "").Must(http.StatusOK).Body
	found := regexp.MustCompile(`(?m)^concordat_` + regexp.QuoteMeta(series) + ` (.*)$`).
		FindStringSubmatch(text)
	if found == nil {
		s.Fatalf("there is no series %s", series)
	}
	return fixture.Must(strconv.ParseFloat(found[1], 64))(s)
}

// memoryUsage returns the highest resident memory of a node, and what it has mapped now.
func memoryUsage(t testing.TB, n *sandbox.Node) []string {
	status := fixture.File(t, "/proc", string(fixture.File(t, n.Dir, "node.pid")), "status")
	return regexp.MustCompile(`Vm(HWM|Data):.*`).FindAllString(string(status), -1)
}
