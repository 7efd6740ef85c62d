package node

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"

	"concordat/governance"
	"concordat/ledger/base/retry"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/node/cluster/boot"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/cluster/transfer"
	"concordat/node/host/outputs"
	"concordat/node/serve/endpoints"
	"concordat/node/serve/http/frontend"
)

// autoStarter starts a node with command.type Auto, and carries out what package boot decides.
type autoStarter struct {
	*Node
	// keptCert is the last certificate that KeepCertificate got; owner: the goroutine of the boot.
	keptCert string
	// joiner is nil until JoinService; same owner.
	joiner *transfer.Joiner
	// instruction is what the node's folder has; same owner.
	instruction boot.Instruction
}

func (o *Options) isAuto() bool { return o.Config.Command.Type == "Auto" }

// freesSeat reports whether a clean stop frees the node's seat at once. An operator's node that
// began a recovery by hand comes back as one with Auto.
func (o *Options) freesSeat() bool {
	return o.isAuto() || o.Config.Command.Type == "Recover" && o.Config.Operator.Cert != ""
}

// prepareBoot founds the service, if that is the decision. All others are made in the background.
func (a *autoStarter) prepareBoot() error {
	row, err := a.buildNodeInfo()
	if err != nil {
		return err
	}
	if a.instruction, err = boot.ReadInstruction(a.instructionDir()); err != nil {
		return err
	}
	c := a.opts.Config
	if len(c.Command.Start.Members) > 0 && !a.hasFoundersConfig() {
		// Only a node that listens knows all its own addresses.
		a.opts.Log.Info("configuration key has no effect", "key", "command.start",
			"because", "command.join.target_rpc_address names another node, which this one joins")
	}
	folders := boot.Folders{
		Ledger: a.opts.resolvePath(c.Ledger.Directory), Archives: a.opts.archiveDirs(),
		Snapshots: a.opts.snapshotDirs(), Own: a.instructionDir(),
	}
	if a.instruction.Task == boot.FoundTask {
		if err := folders.DiscardUnsigned(a.ctx); err != nil {
			return fmt.Errorf("ledger.directory: %w", err)
		}
	}
	a.boot = boot.New(boot.Config{
		Node: a, Target: a.otherTarget(), Setback: a.opts.Setback, Instruction: a.instruction,
		IsFounder: a.instruction.Task != boot.Unstated && a.hasFoundersConfig(),
		Folders:   folders,
		Row:       &row, SPKI: a.id.node.SPKI(), Evidence: a.id.evidence, Claims: a.id.claims,
		Verifier: a.peerVerifiers, ElectionTimeout: c.Consensus.ElectionTimeout.Duration,
		Now: a.opts.Now, Log: a.opts.Log,
	})
	a.server.SetNotice(lineage.NoticePath, a.recovery.Notice)
	a.server.SetNotice(boot.Path, a.encodeBootAnswer)
	self := boot.Self{Answer: boot.Answer{Phase: boot.Waiting}, MayFound: a.mayFound()}
	if boot.Decide(&boot.View{Self: self}).Action != boot.Found {
		return a.openState()
	}
	return a.foundService()
}

// foundService ends the instruction only once the ledger is signed and stored. Until then, the next
// start founds in its place.
func (a *autoStarter) foundService() error {
	founder := &genesisStarter{Node: a.Node, attempt: a.instruction.Attempt}
	if err := founder.createService(); err != nil {
		return err
	}
	if err := a.currentReplica().WaitCommitted(a.ctx, governance.GenesisID); err != nil {
		return fmt.Errorf("storing the genesis transaction: %w", err)
	}
	a.KeepCertificate(string(a.id.service.cert))
	a.EndInstruction()
	return nil
}

func (a *autoStarter) instructionDir() string {
	return a.opts.resolvePath(filepath.Dir(a.opts.Config.Command.ServiceCert))
}

// EndInstruction implements boot.Node. If it fails, the ledger still shows that the task is done.
func (a *autoStarter) EndInstruction() {
	if task := a.instruction.Task; task == boot.Unstated || task == boot.NoTask {
		return
	}
	a.instruction = boot.Instruction{Task: boot.NoTask}
	if err := a.instruction.Write(a.instructionDir()); err != nil {
		a.opts.Log.Warn("boot: the node's folder keeps an instruction that is done: replace its text by the line none", "err", err)
	}
}

// InstructFounding implements boot.Node.
func (a *autoStarter) InstructFounding(attempt uint64) error {
	return boot.Instruction{Task: boot.FoundTask, Attempt: attempt}.Write(a.instructionDir())
}

// RecoverService implements boot.Node.
func (a *autoStarter) RecoverService(ctx context.Context, previous *x509.Certificate) error {
	r := &recoveryStarter{genesisStarter: genesisStarter{Node: a.Node}}
	inputs, err := r.makeSuccessor(previous)
	if err != nil {
		return err
	}
	r.publicRecovery = a.recovery.Begin(inputs)
	a.invitation.ClearFormer() // the successor retires them all
	a.KeepCertificate(string(a.id.service.cert))
	a.listenToPeers()
	err = r.startRecovery()
	for err == nil && !a.isAppOpen() {
		err = retry.Sleep(ctx, openPollInterval)
	}
	return err
}

// otherTarget returns the configured target, "" if that is this node.
func (a *autoStarter) otherTarget() string {
	target := a.opts.Config.Command.Join.Target
	if slices.ContainsFunc(a.rpc, func(l *endpoints.Listener) bool {
		return target == l.Published || target == a.opts.Config.Network.RPC[l.Name].Bind
	}) {
		return ""
	}
	return target
}

func (a *autoStarter) hasFoundersConfig() bool {
	return len(a.opts.Config.Command.Start.Members) > 0 && a.otherTarget() == ""
}

// mayFound reports whether nothing here shows that a service exists, or has existed beyond an
// attempt that ended unopened.
func (a *autoStarter) mayFound() bool {
	c := &a.opts.Config.Command
	_, errCert := os.Stat(a.opts.resolvePath(c.ServiceCert))
	archives, err := chunk.OpenDir(chunk.ReadableArchives(a.opts.archiveDirs())...)
	return a.instruction.AllowsFounding() && a.hasFoundersConfig() &&
		(errors.Is(errCert, fs.ErrNotExist) || a.instruction.Attempt > 0) &&
		a.opts.checkLedgerDirEmpty() == nil &&
		err == nil && archives.Empty()
}

// startBoot starts deciding in the background.
func (a *autoStarter) startBoot() error {
	if a.currentReplica() != nil {
		a.listenToPeers()
	}
	a.goBackground(func(ctx context.Context) {
		if err := a.boot.Run(ctx); ctx.Err() == nil {
			a.reportFatal(err)
		}
	})
	return nil
}

func (n *Node) encodeBootAnswer() []byte {
	text, _ := json.Marshal(n.boot.Answer()) // texts and numbers cannot fail
	return text
}

// bootEndpoints returns GET /node/boot, for a node with command.type Auto or one that recovers
// without members.
func (n *Node) bootEndpoints() []frontend.Endpoint {
	if !n.opts.isAuto() && n.opts.Config.Election() == nil {
		return nil
	}
	return []frontend.Endpoint{{
		Verb: http.MethodGet, Path: "/boot", Hidden: true, Forwarding: frontend.ForwardNever,
		Mode: frontend.NoTx, Handler: n.serveBootAnswer,
	}}
}

func (n *Node) serveBootAnswer(c *frontend.Context) error {
	if n.opts.isAuto() {
		return c.Raw(http.StatusOK, "application/json", n.encodeBootAnswer())
	}
	answer, ok := n.recovery.BootAnswer()
	if !ok {
		return frontend.Errorf(http.StatusNotFound, frontend.CodeResourceNotFound,
			"This node takes part in no election now.")
	}
	text, _ := json.Marshal(answer) // texts and numbers cannot fail
	return c.Raw(http.StatusOK, "application/json", text)
}

// reportRemoval ends a node that lost its seat while it took no part.
func (n *Node) reportRemoval(err error) {
	if n.opts.isAuto() {
		err = &boot.GaveUpError{Reason: "it lost its seat while it stood still or was cut off"}
	}
	n.reportFatal(err)
}

// JoinService implements boot.Node.
func (a *autoStarter) JoinService(target string, service *x509.Certificate) error {
	j := &joinStarter{Node: a.Node, target: target}
	a.serviceCert.Store(service)
	if err := j.makeJoiner(); err != nil {
		return err
	}
	a.joiner = j.joiner
	a.listenToPeers()
	return j.startJoin()
}

// BeginSuccessor implements boot.Node.
func (a *autoStarter) BeginSuccessor(d *boot.Disk, previous *x509.Certificate) (string, error) {
	r := &recoveryStarter{genesisStarter: genesisStarter{Node: a.Node}}
	inputs, err := r.makeSuccessor(previous)
	if err != nil {
		return "", err
	}
	if err := d.Restore(); err != nil {
		return "", fmt.Errorf("ledger.directory: %w", err)
	}
	inputs.InheritsSeats, inputs.StartSnapshot = true, d.Snapshot()
	r.publicRecovery = a.recovery.Begin(inputs)
	a.invitation.ClearFormer() // the successor retires them all
	a.listenToPeers()
	return a.id.service.key.ID(), r.startRecovery()
}

// BeginTx implements boot.Node.
func (a *autoStarter) BeginTx() *kv.Tx {
	if a.currentReplica() == nil {
		return nil
	}
	return a.state.Begin()
}

// HasPrimary implements boot.Node.
func (a *autoStarter) HasPrimary() bool {
	_, known := a.cluster.PrimaryID()
	return known && a.cluster.HasWorkingPrimary()
}

// IsStuck implements boot.Node.
func (a *autoStarter) IsStuck() bool {
	return a.cluster.IsStuck() ||
		a.work.ledgerProbe.Age() > a.opts.Config.Consensus.ElectionTimeout.Duration
}

// HasLeft implements boot.Node.
func (a *autoStarter) HasLeft() bool { return a.cluster.HasLeft() }

// IsTrusted implements boot.Node.
func (a *autoStarter) IsTrusted() bool { return a.signer.endorsed.newest() != nil }

// Fetched implements boot.Node.
func (a *autoStarter) Fetched() int {
	if a.joiner == nil {
		return 0
	}
	return a.joiner.Fetched()
}

// OtherNodes implements boot.Node. Once the node takes part in consensus, its tables name them.
func (a *autoStarter) OtherNodes() []string {
	if a.joiner == nil || a.currentReplica() != nil {
		return nil
	}
	return a.joiner.OtherNodes()
}

// VouchesForOrigin implements boot.Node.
func (a *autoStarter) VouchesForOrigin() bool { return a.recovery.IsOriginAccepted() }

// HasSealed implements boot.Node.
func (a *autoStarter) HasSealed(tx *kv.Tx) bool {
	return a.recovery.Sealed != nil && a.recovery.Sealed.HasNewest(tx)
}

// ShowServices implements boot.Node.
func (a *autoStarter) ShowServices(l lineage.Lineage) { a.recovery.PublishServices(l) }

// NamedCertificates implements boot.Node. A file that cannot be read is as none: the node then says
// that it waits for one.
func (a *autoStarter) NamedCertificates() []*x509.Certificate {
	text, _ := a.opts.configDir().ReadText("", a.opts.Config.Command.ServiceCert, "")
	certs, _ := keys.ParseCertsPEM(text)
	return certs
}

// KeepCertificate implements boot.Node. It leaves the certificate of an authority as it is.
func (a *autoStarter) KeepCertificate(pem string) {
	name := a.opts.Config.Command.ServiceCert
	if pem == a.keptCert || name == "" {
		return
	}
	a.keptCert = pem
	service, err := keys.ParseCertPEM([]byte(pem))
	if named := a.NamedCertificates(); err != nil ||
		slices.ContainsFunc(named, service.Equal) || slices.ContainsFunc(named, keys.IsAuthority) {
		return
	}
	path := a.opts.resolvePath(name)
	if info, err := os.Stat(path); err == nil && info.Mode()&0o200 == 0 {
		return // a rename would replace a file that is read-only
	}
	if err := outputs.Write(chunk.OS, path, []byte(pem), outputs.ReadableMode); err != nil {
		a.opts.Log.Warn("command.service_certificate_file does not get the service's present certificate; GET /node/network shows it", "err", err)
	}
}
