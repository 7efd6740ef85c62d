// Package testbed runs an application for its tests. It has a node's own routing, authentication,
// engine, store, history and jobs, but no network, disk, consensus or governance. The test sets the
// clock and registers the callers.
//
// A Service is used by one goroutine. It starts one for the index, which Close ends.
package testbed

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/js-apps/erasure"
	"concordat/ledger/answer"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/models"
)

// Config names the application: one in JavaScript, or one in Go.
type Config struct {
	Bundle *bundle.Bundle
	Native native.Build
	// Models has the files of ONNX models by name, for an application in JavaScript.
	Models map[string][]byte
	// Log gets what the node would log, with the details of exceptions.
	Log *slog.Logger
	// Sizes, unless nil, measures the runs of an application in JavaScript.
	Sizes *SizeMeter
}

// Service is an application on a ledger in memory.
type Service struct {
	ctx      context.Context
	stop     context.CancelFunc
	indexer  sync.WaitGroup
	ledger   *memoryLedger
	app      *bundle.Bundle // nil for one in Go
	apps     *api.Apps
	models   memoryModels
	keyring  erasure.Node
	frontend *frontend.Frontend
	log      *slog.Logger
	clock    atomic.Int64 // milliseconds since 1970
	keys     keyCache
	issued   map[string]int // certificates of organisations, by name and subject
	trace    *trace
	// hasServed is set by the first request.
	hasServed bool
}

var discardLog = slog.New(slog.DiscardHandler)

// Start deploys an application on an empty ledger. Unless it fails, the caller must call Close.
func Start(ctx context.Context, c Config) (*Service, error) {
	return start(ctx, c, keyCache{}, nil)
}

func start(ctx context.Context, c Config, keys keyCache, t *trace) (*Service, error) {
	id, err := remember(keys, "service", newIdentity)
	if err != nil {
		return nil, err
	}
	s := &Service{
		apps: api.NewApps(), models: memoryModels{}, keys: keys, issued: map[string]int{}, trace: t,
	}
	s.keyring = newMemoryKeyring()
	s.clock.Store(startTime.UnixMilli())
	if s.ledger, err = newMemoryLedger(s.Now, id, t); err != nil {
		return nil, err
	}
	s.ctx, s.stop = context.WithCancel(ctx)
	s.indexer.Go(func() { s.ledger.index.Run(s.ctx) })
	if err := s.deploy(c); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close frees the service's memory.
func (s *Service) Close() error {
	s.stop()
	s.indexer.Wait()
	s.apps.Close()
	return errors.Join(s.ledger.index.Close(), s.ledger.store.Close())
}

func (s *Service) deploy(c Config) error {
	if err := s.Update(func(tx *kv.Tx) error { return s.writeGenesis(tx, c.Bundle) }); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Models)) {
		if err := s.SetModel(name, c.Models[name]); err != nil {
			return err
		}
	}
	actor, err := s.newActor(c)
	if err != nil {
		return err
	}
	if s.ledger.sizes = c.Sizes.probe(c.Bundle, actor.Dynamic); s.ledger.sizes != nil {
		actor.Dynamic = s.ledger.sizes
	}
	config := frontend.Config{
		Actors: []frontend.Actor{actor}, Ledger: func() frontend.Ledger { return s.ledger },
		Receipts: s.ledger.history.Receipts, Clock: s.readClock, Erasure: s.keyring, Log: c.Log,
		CompactResponses: func() bool { return true },
	}
	if s.trace == nil { // as in a sandbox, the log then has everything
		config.Observe = s.reportUnawaited
	}
	front, err := frontend.New(config)
	if err != nil {
		return err
	}
	s.frontend, s.log, s.app = front, c.Log, c.Bundle
	return front.PlanJobs(s.ctx)
}

// reportUnawaited logs a promise that a handler has returned in vain.
func (s *Service) reportUnawaited(c *frontend.Context) {
	t, _ := c.Trace.(*js.Trace)
	isReport := func(l js.Line) bool { return l.Text == js.UnawaitedPromiseMessage }
	if t != nil && s.log != nil && slices.ContainsFunc(t.Lines, isReport) {
		s.log.Warn(fmt.Sprintf("[js] warning: at %s %s %s", t.Endpoint.Method, t.Endpoint.Route,
			js.UnawaitedPromiseMessage))
	}
}

func (s *Service) newActor(c Config) (frontend.Actor, error) {
	l := s.ledger
	h := native.Host{
		Policies: policy.Set{Now: s.Now}.ForApps(), AllOf: policy.AllOf, Historical: l.history,
		Index: l.index, Consensus: l, Now: s.Now, Log: c.Log, NodeID: l.nodeKey.ID(),
		COSE:        func() (string, string) { return coseIssuer, coseSubject },
		ServiceKeys: func() ([][]byte, error) { return [][]byte{l.key.SPKI()}, nil },
		Program:     answer.App{Kind: answer.KindProgram},
		SNP:         cluster.ScriptVerifier(cluster.Verifiers(attest.FormatSNP, s.Now)),
	}
	if c.Native == nil {
		h.Models = &models.Service{Store: s.models, Random: rand.Reader}
		scripts := js.New(js.Config{Host: h, Apps: s.apps, Clock: s.Now, Trace: s.trace == nil})
		return frontend.Actor{Name: "app", Dynamic: scripts}, nil
	}
	a, err := c.Native(h)
	if err != nil {
		return frontend.Actor{}, err
	}
	return frontend.Actor{Name: "app", Endpoints: a.Endpoints, Dynamic: a.Dynamic}, nil
}

// writeGenesis writes the rows that the default constitution would. b may be nil.
func (s *Service) writeGenesis(tx *kv.Tx, b *bundle.Bundle) error {
	options := fmt.Appendf(nil, `{"log_exception_details":%t}`, s.trace == nil)
	tx.Map(tables.JSRuntimeOptions).Put(tables.Z8, options)
	if b == nil {
		return nil
	}
	tx.Map(tables.InterpreterFlush).Put([]byte("raw_query"), []byte("true"))
	for _, m := range b.WithoutSourceMaps().Modules {
		tx.Map(tables.ModulesTable).Put([]byte("/"+m.Name), []byte(m.Module))
	}
	metadata, err := jsondoc.Parse(b.Metadata)
	if err != nil {
		return err
	}
	var indexed []string
	for _, route := range metadata.Get("endpoints").Members() {
		for _, verb := range route.Value.Members() {
			key := strings.ToUpper(verb.Name) + " " + route.Name
			tx.Map(tables.EndpointsTable).Put([]byte(key), answer.EndpointRow(verb.Value))
			for _, table := range verb.Value.Get("indexed_maps").Items() {
				name, _ := table.Str()
				indexed = append(indexed, name)
			}
		}
	}
	slices.Sort(indexed)
	return s.ledger.index.Watch("the application", slices.Compact(indexed)...)
}

// Update runs f in a transaction outside the application, and commits what it wrote.
func (s *Service) Update(f func(*kv.Tx) error) error {
	tx := s.ledger.Begin()
	defer tx.Release()
	if err := f(tx); err != nil || !tx.Wrote() {
		return err
	}
	_, err := s.ledger.Submit(tx, frontend.SubmitOptions{})
	return err
}

// Certificate returns the service's certificate in PEM, under which its receipts are valid.
func (s *Service) Certificate() []byte { return s.ledger.cert }
