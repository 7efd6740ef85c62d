//go:build integration

package rival

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"concordat/node/host/config"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// extremes are the harmful ends of the keys that affect the service. The second list has the other
// end of those that have two, and what does not go with the first.
var extremes = []map[string]any{{
	"ledger.max_transaction_size": "1", "ledger.chunk_size": "1", "ledger.sync": "none",
	"ledger_signatures.tx_count": 1, "consensus.max_uncommitted_tx_count": 1,
	"consensus.election_timeout": "10min", "snapshots.tx_count": 3, "pending_node_timeout": "1s",
	"jwt.key_refresh_interval": "9999h", "models.max_file_size": "1", "models.timeout": "1s",
	"models.max_memory": "1", "models.max_run_memory": "1", "snapshots.time_interval": "1s",
	"ledger_signatures.majority": false, "ledger_signatures.mldsa": false,
}, {
	"ledger_signatures.delay": "9999h", "ledger_signatures.rate": 1, "snapshots.tx_count": 0,
}}

// timeouts cannot be tried on the first node, which would then found no service.
var timeouts = []map[string]any{
	{"consensus.election_timeout": "2ms", "consensus.message_timeout": "1ms"},
	{"consensus.election_timeout": "10min", "consensus.message_timeout": "5min"},
}

func TestEachKeyOfTheServiceHasAnExtreme(t *testing.T) {
	for _, key := range config.ServiceKeys(math.MaxUint64) {
		hasKey := func(values map[string]any) bool { return values[key] != nil }
		fixture.Equal(t, slices.ContainsFunc(slices.Concat(extremes, timeouts), hasKey), true, key)
	}
}

func setKeys(file, values map[string]any) {
	for key, value := range values {
		path := strings.Split(key, ".")
		service.ConfigObject(file, path[:len(path)-1]...)[path[len(path)-1]] = value
	}
}

func awaitNamed(s *service.Service, key string) {
	s.Helper()
	service.RetryUntil(s, "status names "+key, func() error {
		_, out := service.Run(s, "status", "--url", s.Nodes()[1].URL, "--profile", "none",
			"--memory", "none", "--service-cert", s.File("service_cert.pem"))
		if !strings.Contains(out, "has to set "+key) || strings.Contains(out, "all is well") {
			return fmt.Errorf("it says:\n%s", out)
		}
		return nil
	})
}

// Members open the service by their votes while the first node leads.
func TestThePrimarysFileBindsNoOtherHost(t *testing.T) {
	for i, values := range extremes {
		s := service.Start(t, service.Options{
			Nodes: 3, App: service.Register, Adjust: func(node int, file map[string]any) {
				setKeys(file, map[string]any{
					"ledger_signatures.majority": true, "ledger_signatures.mldsa": true,
				})
				setKeys(file, map[int]map[string]any{0: values, 3: timeouts[i]}[node])
			},
		})
		service.Wait(t, "another node leads", func() bool { return s.Leader().Index != 0 })
		s.Put(s.Nodes()[0], "key", "value")
		for key := range values {
			awaitNamed(s, key)
		}
		joiner := fixture.Must(s.Cluster.Join(t.Context()))(t)
		awaitNamed(s, "consensus."+[]string{"election_timeout", "message_timeout"}[i])
		s.Put(s.Nodes()[1], "key", "value")
		s.Kill(joiner) // its timeouts also hold for a stop
		s.Stop()
	}
}
