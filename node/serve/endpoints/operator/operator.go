// Package operator serves /node, for operators, their tools and unregistered clients. It also has
// the endpoints that every frontend shares (/commit, /tx, /receipt).
//
// Shapes and texts are CCF's: docs/spec/http.md.
package operator

import (
	"context"
	"net/http"
	"slices"
	"time"

	"concordat/consensus/wellness"
	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/node/attest"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/membership"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/host/conditions"
	"concordat/node/serve/auth/jwks"
	"concordat/node/serve/historical"
	"concordat/node/serve/historical/index"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
	"concordat/node/storage/capacity"
	"concordat/node/storage/keyrings"
	"concordat/node/storage/scrub"
)

// State is a step of a node's life, as in /node/state.
type State string

// The states of a node. A joiner is Pending from its start until it has the service's secrets. A
// node that recovers a service reads the public ledger, serves it, and reads the private part once
// members have submitted their shares.
const (
	Uninitialized        State = "Uninitialized"
	Initialized          State = "Initialized"
	Pending              State = "Pending"
	PartOfPublicNetwork  State = "PartOfPublicNetwork"
	PartOfNetwork        State = "PartOfNetwork"
	ReadingPublicLedger  State = "ReadingPublicLedger"
	ReadingPrivateLedger State = "ReadingPrivateLedger"
)

// Node is the part of the process that the endpoints use.
type Node interface {
	frontend.Topology
	ID() string
	State() State
	StopNotice() bool
	LastSigned() ledger.Seqno
	// RecoveryProgress returns the progress of reading a ledger, and its end, during a recovery.
	RecoveryProgress() (done, target ledger.Seqno)
	// RecoveryCodeTrusted is false while a recovery goes on and this node does not know that code
	// like its own began it.
	RecoveryCodeTrusted() bool
	StartupSeqno() ledger.Seqno
	// Lineage tells which services this node's files have; nil once it is open.
	Lineage() *lineage.Known
	// ShownVeto is this node's veto against a recovery without members; nil if it has none.
	ShownVeto() *boot.ShownVeto
	SelfSignedCertPEM() string
	Evidence() *attest.Evidence
	// Ready reports whether the gov and app frontends are open.
	Ready(actor string) bool
	// OwnNodeInfo returns this node's row of nodes.info before it is on the ledger.
	OwnNodeInfo() tables.NodeInfo
	Sessions() server.Metrics
	// NodeAddress returns the published node-to-node address.
	NodeAddress() string
	// JSMetrics returns the content of /node/js_metrics beside the limits.
	JSMetrics(c *frontend.Context) (any, error)
	// Standing is only asked for once the node has a ledger.
	Standing() membership.ConsensusStatus
	// PeerMetrics are the counters of the node-to-node channels, as JSON shows them;
	// nil while there are none.
	PeerMetrics() any
	// Disks returns the free space of the disks.
	Disks() capacity.Status
	// CertificateWarnings returns warnings about the certificates that this node watches.
	CertificateWarnings() []certs.Warning
	// Service returns what this node can give to one that joins; nil while it has nothing.
	Service() *membership.Service
	// NodesStillCopying names the nodes that may still need retired ones, for the ledger or for a
	// model.
	NodesStillCopying(ctx context.Context) []string
	// PollStorage returns the trusted nodes' reports on their files. It needs a ledger.
	PollStorage(ctx context.Context) []scrub.Report
	// ObserveBackup records the last seqno and the newest snapshot of a backup, each 0 for none.
	ObserveBackup(ctx context.Context, last, snapshot ledger.Seqno) error
	// ObserveBackupJob records what an organisation says of one of its backups.
	ObserveBackupJob(scrub.BackupJob) (wasKnown bool)
	// ObserveEmptyBackup records that such a backup's place is empty.
	ObserveEmptyBackup(job scrub.BackupJob, hasRun bool) (wasKnown bool)
	// Group returns the voters; it is only called once the node has a ledger.
	Group() membership.Group
	// Health takes no lock.
	Health() Health
	// ProbeDisk writes a small file to the disk of health.Disk or health.Flush, and syncs it.
	ProbeDisk(wellness.Part) error
	// ProbeLink sends a large message to another node, and waits for the response.
	ProbeLink(ctx context.Context, id string) error
	// OperatorID returns the id of the certificate of this node's operator, "" for none.
	OperatorID() string
	// HandOver makes another node the primary. It needs a ledger.
	HandOver(ctx context.Context) error
	// SetStandby says whether the node is kept from leading. It needs a ledger.
	SetStandby(bool)
	// SaveStandby records that for the node's next start.
	SaveStandby(bool) error
	// SetOpposed says whether a node, or those of an operator, are opposed as the primary.
	SetOpposed(id string, opposed bool)
	// SaveOpposed records all such ids for the node's next start.
	SaveOpposed() error
}

// Config has what the endpoints need.
type Config struct {
	Node       Node
	Historical *historical.Cache
	Index      *index.Index // nil for none
	Version    string       // as in /node/version
	JSVersion  string
	// UnconfinedEngine says that the program has the plain JavaScript engine.
	UnconfinedEngine bool
	// Conditions has the reasons for which the node rejects requests.
	Conditions *conditions.List
	// Joins decides who may join.
	Joins *membership.JoinHandler
	// NodeCert admits nodes of the service to endpoints that nodes call.
	NodeCert frontend.Policy
	// JWTKeys refreshes the keys of token issuers; nil for none.
	JWTKeys *jwks.Refresher
	Now     func() time.Time
	// Files may be read over HTTP; nil for none.
	Files *FileStore
	// Keyring has the keys of erasable data.
	Keyring *keyrings.Keeper
	// Series answers in a text format that Prometheus reads.
	Series func(c *frontend.Context, format string) error
	// History responds with what this node counted in the last day.
	History func(c *frontend.Context) error
	// Time responds with the ledger's time, the voters' clocks, and how jobs are doing.
	Time func(c *frontend.Context) error
}

type handlers struct {
	Config
	roster *membership.Roster
	probes probes
	lead   leadWriter
}

// Endpoints returns those below /node.
func Endpoints(cfg Config) []frontend.Endpoint {
	h := &handlers{Config: cfg, roster: &membership.Roster{}}
	list := append(h.networkEndpoints(), h.selfEndpoints()...)
	list = append(list, h.consensusEndpoints()...)
	list = append(list, h.leadEndpoints()...)
	list = append(list, h.serviceEndpoints()...)
	list = append(list, h.fileEndpoints()...)
	list = append(list, readersEndpoint())
	for i := range list {
		if slices.Contains(decisionPaths, list[i].Path) {
			list[i].Authorize = (*frontend.Context).RefuseIfRetired
		}
	}
	return attachDocs(append(list, h.internalEndpoints()...))
}

// decisionPaths show what members have decided, so a retired node refuses them. It goes on to tell
// about itself, its ledger, and the nodes that it has left behind.
var decisionPaths = []string{
	"/network/removable_nodes", "/network/vacant_seats", "/network/upgrade",
	"/service/configuration", "/service/readers",
}

// getEndpoint makes an endpoint for GET without authentication.
func getEndpoint(path string, f frontend.Forwarding, mode frontend.Mode,
	handler func(*frontend.Context) error) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: http.MethodGet, Path: path, Forwarding: f, Mode: mode, Handler: handler,
		Doc: &frontend.Doc{},
	}
}

func notFound(message string) error {
	return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound, "%s", message)
}

func internalError(message string) error {
	return frontend.Errorf(http.StatusInternalServerError,
		frontend.CodeInternalError, "%s", message)
}
