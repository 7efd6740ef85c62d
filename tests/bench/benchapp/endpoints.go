package benchapp

import (
	"encoding/json"
	"runtime"
	"runtime/metrics"
	"runtime/pprof"
	"strings"
	"time"

	"concordat/ledger/answer"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/http/frontend"
)

// Map is the table of the endpoint for single values. It is private, like the logging app's. The
// one after it is public.
const (
	Map       = "bench.records"
	publicMap = "public:bench.records"
)

// benchEndpoints returns those for users with a certificate, and the write once more for callers
// with a token.
func benchEndpoints() []frontend.Endpoint {
	policies := policy.Set{Now: time.Now}
	users, tokens := []frontend.Policy{policies.UserCert()}, []frontend.Policy{policies.JWT()}
	program := answer.App{ // as long as on SEV-SNP
		Kind: answer.KindProgram, Measurement: strings.Repeat("0", 96),
		HostData: strings.Repeat("0", 64),
	}
	return []frontend.Endpoint{
		{Verb: "POST", Path: "/bench/{id}", Auth: users, Handler: writeHandler(Map)},
		{Verb: "POST", Path: "/bench-public/{id}", Auth: users, Handler: writeHandler(publicMap)},
		{Verb: "POST", Path: "/bench-token/{id}", Auth: tokens, Handler: writeHandler(Map)},
		{Verb: "GET", Path: "/bench/{id}", Auth: users, Mode: frontend.ReadOnly, Handler: readValue},
		{
			Verb: "GET", Path: "/bench-org/{id}", Auth: []frontend.Policy{policies.OrgCert()},
			Mode: frontend.ReadOnly, Handler: readValue,
		},
		{Verb: "POST", Path: "/bank/{from}/{to}", Auth: users, Handler: runSmallBank},
		{Verb: "POST", Path: "/go/rows", Auth: users, Handler: writeRows},
		{Verb: "GET", Path: "/go/row/{key}", Auth: users, Mode: frontend.ReadOnly, Handler: readRow},
		{Verb: "GET", Path: "/go/page/{key}", Auth: users, Mode: frontend.ReadOnly, Handler: readPage},
		{
			Verb: "POST", Path: "/bench-provable/{id}", Auth: users, Handler: writeHandler(Map),
			ProvenApp: func(*frontend.Context) answer.App { return program },
		},
		{
			Verb: "POST", Path: "/bench-keyed/{id}", Auth: users, Handler: writeHandler(Map),
			Idempotency: &frontend.Idempotency{},
		},
		{Verb: "POST", Path: "/bench-sealed/{id}", Auth: users, Handler: writeSealed},
		{Verb: "GET", Path: "/bench-sealed/{id}", Auth: users, Mode: frontend.ReadOnly, Handler: readSealed},
		{Verb: "POST", Path: "/bench-subjects", Auth: users, Handler: addSubjects},
		{Verb: "POST", Path: "/bench-erase", Auth: users, Handler: eraseSubjects},
		{Verb: "POST", Path: "/bench-snapshot", Auth: users, Handler: forceSnapshot},
		{Verb: "GET", Path: "/bench-memory", Auth: users, Mode: frontend.ReadOnly, Handler: reportMemory},
		{Verb: "GET", Path: "/bench-label/{name}", Auth: users, Mode: frontend.NoTx, Handler: labelGoroutine},
	}
}

func writeHandler(to string) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		c.Tx().Map(to).Put([]byte(c.Param("id")), c.Req.Body)
		return c.Raw(200, "application/json", []byte("true"))
	}
}

func readValue(c *frontend.Context) error {
	v, ok := c.Tx().Map(Map).Get([]byte(c.Param("id")))
	if !ok {
		return frontend.Errorf(404, frontend.CodeResourceNotFound, "no such record")
	}
	return c.Raw(200, "application/octet-stream", v)
}

// forceSnapshot asks for a snapshot at the next signature transaction.
func forceSnapshot(c *frontend.Context) error {
	c.Tx().Map("bench.snapshots").Put([]byte("asked"), []byte("true"))
	c.ForceSnapshot()
	return c.Raw(200, "application/json", []byte("true"))
}

// labelGoroutine names the goroutine of the caller's connection in CPU profiles, for as long as it
// lasts.
func labelGoroutine(c *frontend.Context) error {
	pprof.SetGoroutineLabels(pprof.WithLabels(c.Ctx, pprof.Labels("goroutine", c.Param("name"))))
	return c.Raw(200, "application/json", []byte("true"))
}

// Memory has figures of the node's Go runtime.
type Memory struct {
	Live   uint64  `json:"live_heap_bytes"`     // after the last collection
	GC     float64 `json:"gc_cpu_seconds"`      // since the start
	Worked float64 `json:"working_cpu_seconds"` // of all work, GC included
}

func reportMemory(c *frontend.Context) error {
	if _, ok := c.Query.Lookup("collect"); ok {
		runtime.GC()
	}
	s := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/cpu/classes/total:cpu-seconds"}, {Name: "/cpu/classes/idle:cpu-seconds"},
	}
	metrics.Read(s)
	text, err := json.Marshal(Memory{
		Live: s[0].Value.Uint64(), GC: s[1].Value.Float64(),
		Worked: s[2].Value.Float64() - s[3].Value.Float64(),
	})
	if err != nil {
		return err
	}
	return c.Raw(200, "application/json", text)
}
