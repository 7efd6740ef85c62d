// Package endpoints makes all endpoints of a node: those for operators, members and users, over one
// ledger.
//
// Goroutines: only the caller's. Set.Run and the refresh of token keys are one each, ended by their
// contexts.
package endpoints

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"concordat/governance"
	"concordat/governance/preview"
	"concordat/governance/tables"
	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger"
	"concordat/ledger/answer"
	"concordat/ledger/kv"
	"concordat/node/attest"
	"concordat/node/cluster"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/readiness"
	"concordat/node/host/config"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/auth/policy"
	"concordat/node/serve/endpoints/gov"
	"concordat/node/serve/endpoints/js"
	"concordat/node/serve/endpoints/monitor"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/storage/keyrings"

	"concordat/governance/revoked"
	"concordat/node/host/conditions"
	"concordat/node/host/metrics"
	"concordat/node/nodeapi"
	"concordat/node/serve/models"
	"concordat/node/serve/scheduler"
	"concordat/node/serve/timeline"
)

// LedgerMetrics has what consensus and the disk took.
type LedgerMetrics = metrics.Ledger

// Native makes an application that is compiled in.
type Native = native.Build

// Builtins are applications that members may switch on.
type Builtins = native.Builtins

// Node is the process as endpoints see it.
type Node interface {
	operator.Node
	monitor.Node
}

// Config has what the endpoints need.
type Config struct {
	// Frontend is complete except for the actors, CheckKey and the limit of transactions.
	Frontend      frontend.Config
	Node          Node
	Cluster       *cluster.Cluster
	Governance    *governance.Node
	Verifiers     attest.Registry // for the evidence of joining nodes, and for scripts
	History       *historical.Cache
	Index         *index.Index
	Timeline      *timeline.Timeline
	Files         *operator.FileStore
	Version       string // of the program
	LedgerMetrics *LedgerMetrics
	// Settings has the folders and limits of models. Its paths begin in Folder.
	Settings *config.Node
	Folder   config.Folder
	// HasFreeSpace is as in models.Config.
	HasFreeSpace func(dir string, bytes int64) bool

	// GovernanceOpen and AppOpen report whether governance and the application are open. Unsealing
	// reports whether the ledger secrets are open already, so that no more recovery shares are
	// needed.
	GovernanceOpen, AppOpen, Unsealing func() bool
	// Approvals says whether followers may approve a recovered service.
	Approvals gov.ApprovalStatus
	// Readiness takes the check-ins of followers.
	Readiness *readiness.Monitor
	// Keyring has the keys of erasable data.
	Keyring *keyrings.Keeper

	// Endpoints are native endpoints beside those of the JavaScript application. App makes the
	// application that is compiled in; nil for none.
	Endpoints []frontend.Endpoint
	App       Native
	// Builtins are for nodes without App.
	Builtins Builtins
	// Boot are further endpoints below /node, about the node's boot.
	Boot []frontend.Endpoint
	// COSE returns issuer and subject of the service's COSE signatures.
	COSE func() (issuer, subject string)
	// NodeID, Program and ServiceKeys are those of native.Host.
	NodeID      string
	Program     answer.App
	ServiceKeys func() ([][]byte, error)

	KeyRefreshInterval time.Duration // time between two fetches of the keys of a token issuer
	Random             io.Reader
	Now                func() time.Time
	Log                *slog.Logger
}

// Set has the endpoints of one node, and what they keep from the ledger.
type Set struct {
	*frontend.Frontend
	// TokenKeys fetches the keys of token issuers.
	TokenKeys *jwks.Refresher
	// Scheduler keeps the time, and runs the application's jobs.
	Scheduler *scheduler.Scheduler
	// Genesis returns the claims digest for the first transaction of a new service; nil for none.
	Genesis func(constitution string) ledger.Digest

	models    *models.Store
	apps      *api.Apps
	app       *js.App
	proposals governance.ProposalIndex // the proposals of governance
	// scripts measures the application.
	scripts metrics.Scripts
	// recorder keeps a day of what the node counted.
	recorder monitor.Recorder
	// compiled has the compiled-in endpoints, which a deployed application may hide.
	compiled *native.Compiled
	builtin  builtinSwitch
}

// New makes the endpoints. Unless it fails, the caller must call Close.
func New(c Config) (*Set, error) {
	s := &Set{apps: api.NewApps(), models: newModelStore(&c)}
	c.Files.Models = s.models
	s.Scheduler = newScheduler(&c)
	s.apps.MaxIdleBytes = c.Frontend.Budget.Plan.IdleScripts
	inference := &models.Service{
		Store: s.models, History: c.History, Index: c.Index, Random: c.Random, Program: c.Version,
		Slow: 2 * c.Settings.Models.Timeout.Duration,
	}
	policies := policy.Set{Now: c.Now, OnSuccessorUsed: c.Cluster.NoteSuccessorUsed}
	s.TokenKeys = jwks.New(jwks.Config{
		Interval: c.KeyRefreshInterval, Now: c.Now, Log: c.Log,
		NotifyPrimary: c.Cluster.RequestTokenKeys,
	})
	host := native.Host{
		Policies: s.appPolicies(policies), AllOf: policy.AllOf, Historical: c.History,
		Index: c.Index, Consensus: consensusView{c.Cluster}, Now: c.Now, Log: c.Log,
		COSE: c.COSE, Models: inference, NodeID: c.NodeID, ServiceKeys: c.ServiceKeys,
		Program: c.Program, SNP: cluster.ScriptVerifier(c.Verifiers),
	}
	s.app = js.New(js.Config{
		Host: host, Apps: s.apps, Trace: c.Frontend.Observe != nil, Scripts: &s.scripts,
		OmitRequestLines: c.Settings.Logging.OmitsRequests(),
	})
	s.recorder = monitor.Recorder{
		Connections:     func() int64 { return c.Node.Sessions().Active },
		FrontendMetrics: func() frontend.Metrics { return s.Metrics() },
		Ledger:          c.Frontend.Ledger, Now: c.Now,
	}
	application, err := s.buildAppActor(&c, policies, host)
	s.compiled = native.NewCompiled(application.Endpoints, c.Log)
	if err == nil {
		c.Frontend.MaxTransaction = c.Settings.Ledger.MaxTransaction.Bytes
		c.Frontend.CheckKey = new(revoked.Cache).Check
		c.Frontend.Actors = s.buildActors(&c, application)
		s.Frontend, err = frontend.New(c.Frontend)
	}
	if err != nil {
		s.apps.Close()
		return nil, err
	}
	return s, nil
}

// Models returns the sealed files of models, for other nodes.
func (s *Set) Models() cluster.Models { return s.models }

// AppConditions is a conditions.Source for the application that members have voted in.
func (s *Set) AppConditions() []nodeapi.Condition {
	part := s.app.BrokenPart()
	if i := s.builtin.cached.Load(); i.row != nil {
		if part = ""; i.err != nil {
			part = "the built-in app"
		}
	}
	return conditions.If(part != "", "AppNotLoaded", "cannot load "+part,
		"upgrade the node if it is older, or else vote for another app, as with `concordat app deploy --previous`")
}

// Close ends the JavaScript interpreters.
func (s *Set) Close() { s.apps.Close() }

// RegisterHooks registers what the endpoints do when the state changes.
func (s *Set) RegisterHooks(state *kv.Store) {
	state.OnApply(tables.ProposalsInfoTable, s.proposals.Applied)
	state.OnRollback(s.proposals.RolledBack)
	s.models.RegisterHooks(state)
	s.Scheduler.RegisterHooks(state)
	s.RegisterEventHooks(state, tables.UsersCerts, tables.UsersOverlaps, tables.MembersCerts,
		tables.JWTKeysTable)
	s.WakeReadersOnChange(state, tables.OrgAuthoritiesTable, tables.RevocationsTable,
		tables.FormerMembersTable)
	s.builtin.registerHooks(state)
	state.OnCommit(tables.EndpointsTable, func(ledger.TxID, ledger.MapWrites) {
		s.app.NotifyDeployed()
		s.compiled.NotifyDeployed()
	})
	state.OnApply(tables.InterpreterFlush, func(ledger.TxID, ledger.MapWrites) {
		s.app.NotifyApplied()
	})
	for _, table := range []string{tables.JWTIssuersTable, tables.CACertBundlesTable} {
		state.OnCommit(table, func(ledger.TxID, ledger.MapWrites) { s.TokenKeys.Wake() })
	}
}

// OnSnapshotLoaded does the work of the hooks of RegisterHooks for a state that came from a
// snapshot.
func (s *Set) OnSnapshotLoaded(tx *kv.Tx) {
	s.builtin.onSnapshotLoaded(tx)
	s.Scheduler.OnSnapshotLoaded(tx)
	s.app.NotifyDeployed()
	s.app.NotifyApplied()
	s.TokenKeys.Wake()
}

// Run records what the node counts, and keeps the deployed application and the models ready, until
// ctx ends.
func (s *Set) Run(ctx context.Context, begin func() *kv.Tx) {
	var workers sync.WaitGroup
	workers.Go(func() { s.recorder.Run(ctx) })
	workers.Go(func() { s.SweepEvents(ctx, s.recorder.Now) })
	workers.Go(func() { s.DropStaleKeyIndexes(ctx) })
	workers.Go(func() { s.models.Serve(ctx) })
	workers.Go(func() { s.Scheduler.Run(ctx, s.Frontend) })
	workers.Go(func() { s.builtin.run(ctx, begin) })
	workers.Go(func() { s.app.RunPreloader(ctx, begin) })
	workers.Go(func() {
		s.compiled.LogHiddenEndpoints(ctx, func() []string {
			return listDeployedEndpoints(begin())
		})
	})
	s.app.SyncIndexedMaps(ctx, begin)
	workers.Wait()
}

// listDeployedEndpoints lists the endpoints of the deployed application.
func listDeployedEndpoints(tx *kv.Tx) []string {
	defer tx.Release()
	return tables.Bytes{Name: tables.EndpointsTable}.Keys(tx)
}

// JSMetrics returns what /node/js_metrics shows besides the limits.
func (s *Set) JSMetrics(c *frontend.Context) (any, error) { return s.app.Metrics(c) }

// appPolicies returns the policies for applications. The policy for tokens also notes missing keys,
// so that they are fetched.
func (s *Set) appPolicies(policies policy.Set) map[string]frontend.Policy {
	m := policies.ForApps()
	tokens := s.TokenKeys.WrapPolicy(policies.JWT())
	m[tokens.Name()] = tokens
	return m
}

// buildAppActor makes the app actor. Endpoints that members deployed come before compiled-in ones,
// and both before those of models.
func (s *Set) buildAppActor(c *Config, policies policy.Set,
	host native.Host) (frontend.Actor, error) {
	a := frontend.Actor{Name: "app", Open: c.AppOpen, Endpoints: c.Endpoints}
	a.Protocol = host.Models.Protocol([]frontend.Policy{
		policies.UserCert(), policies.MemberCert(), s.TokenKeys.WrapPolicy(policies.JWT()),
		policies.NoAuth(),
	})
	s.builtin.offer(c.Builtins, host, s.app)
	a.Dynamic = &s.builtin
	if c.App == nil {
		return a, nil
	}
	if len(c.Builtins) > 0 {
		return a, errors.New("a program has one application compiled in, or built-in ones, not both")
	}
	built, err := c.App(host)
	if err != nil {
		return a, fmt.Errorf("the application that is compiled in: %w", err)
	}
	s.Genesis = built.Genesis
	a.Info, a.Endpoints = built.Info, append(built.Endpoints, a.Endpoints...)
	if built.Dynamic != nil {
		s.builtin.Dynamic = native.Overlay(s.app, built.Dynamic)
	}
	return a, nil
}

func (s *Set) buildActors(c *Config, application frontend.Actor) []frontend.Actor {
	policies := policy.Set{Now: c.Now}
	cfg := operator.Config{
		Node: c.Node, Historical: c.History, Index: c.Index,
		Version: "ccf-7.0.0-concordat-" + c.Version, JSVersion: api.EngineVersion,
		UnconfinedEngine: runtime.Form() == runtime.PlainForm,
		JWTKeys:          s.TokenKeys, Conditions: c.Frontend.Conditions,
		Joins: &membership.JoinHandler{
			Evidence: c.Verifiers, Rand: c.Random, OnPending: c.Cluster.MarkSeen,
			IsRunning: c.Cluster.IsRunning, Reach: c.Cluster.Reach, DialError: c.Cluster.DialError,
		},
		NodeCert: policies.NodeCert(), Now: c.Now, Files: c.Files, Keyring: c.Keyring,
		Series: (&monitor.Monitor{
			Node: c.Node, Version: c.Version, Snapshots: c.Files.Snapshots, TokenKeys: s.TokenKeys,
			Ledger: c.LedgerMetrics, Scripts: &s.scripts, Proposals: s.proposals.CountOpen,
			Budget: c.Frontend.Budget, Scheduler: s.Scheduler, Log: c.Log,
			Keyring: c.Keyring.LocalStatus, Subjects: c.Keyring.Subjects,
			Conditions: c.Frontend.Conditions,
		}).ServeMetrics,
		History: s.recorder.ServeHistory, Time: s.Scheduler.ServeReport,
	}
	guard := strangerGuard{
		c.Frontend.IsFullyClosed, []frontend.Policy{policies.UserCert(), policies.OrgCert()},
	}
	common, document := operator.CommonEndpoints(cfg), operator.OpenAPIEndpoint()
	document.Handler = s.builtin.serveOpenAPI
	application.Endpoints = slices.Concat(application.Endpoints, common,
		guard.protect("app", document))
	members := gov.New(s.newGovernanceEngine(c), c.Unsealing)
	members.SetNodeObserver(func() preview.Nodes {
		seen := c.Cluster.Seen()
		seen.HiddenBy = s.compiled.HiddenBy
		return seen
	})
	members.SetSignedRoots(cfg.Historical.SignedRoot)
	members.SetApprovalStatus(c.Approvals)
	members.SetBudget(c.Frontend.Budget)
	members.SetReadiness(c.Readiness)
	members.SetStoredLedger(cfg.Historical)
	members.SetRefreshStatus(s.TokenKeys.Status)
	ofNode := slices.Concat(operator.Endpoints(cfg), c.Boot,
		[]frontend.Endpoint{s.app.DigestEndpoint(), operator.OpenAPIEndpoint()})
	ofMembers := slices.Concat(members.Endpoints(), gov.LegacyEndpoints(),
		s.models.ManagementEndpoints(policies.MemberCert(), policies.UserCert()),
		disclosureEndpoints(c, policies.AnyCert()), []frontend.Endpoint{govDocumentEndpoint()})
	return []frontend.Actor{
		{Name: "node", Exempt: true, Endpoints: append(guard.protect("node", ofNode...), common...), Info: frontend.Info{
			Title:       "CCF Public Node API",
			Description: "This API provides public, uncredentialed access to service and node state.", Version: "4.14.0",
		}},
		{Name: "gov", Open: c.GovernanceOpen, Endpoints: append(guard.protect("gov", ofMembers...), common...), Info: frontend.Info{
			Title:       "CCF Governance API",
			Description: "This API is used to submit and query proposals which affect CCF's public governance tables.", Version: "4.5.0",
		}},
		application,
	}
}

// govDocumentEndpoint serves the API documents of each version of governance.
func govDocumentEndpoint() frontend.Endpoint {
	api := operator.OpenAPIEndpoint()
	api.Handler = gov.DocumentHandler(api.Handler)
	return api
}

// newGovernanceEngine makes the governance engine with this node's keys.
func (s *Set) newGovernanceEngine(c *Config) *governance.Engine {
	return &governance.Engine{
		Scripts:         api.NewScripts(),
		Node:            c.Governance,
		SNP:             cluster.ScriptVerifier(c.Verifiers),
		Accepted:        s.app.Stage,
		ProposalIndex:   &s.proposals,
		ValidateBuiltin: s.builtin.validate,
		Log: func(level slog.Level, tag, msg string) {
			c.Log.Log(context.Background(), level, "["+tag+"] "+msg)
		},
	}
}

// consensusView is the ledger as scripts see it (ccf.consensus).
type consensusView struct{ *cluster.Cluster }

// LastCommitted implements api.ConsensusView.
func (v consensusView) LastCommitted() ledger.TxID { return v.Committed() }

// errInvalidTxID is the error for scripts that ask about an impossible transaction id.
var errInvalidTxID = errors.New("InternalError")

// Status implements api.ConsensusView.
func (v consensusView) Status(id ledger.TxID) (string, error) {
	if id.Seqno == 0 {
		return "", errInvalidTxID
	}
	return v.TxStatus(id), nil
}
