// Package follow keeps a verified copy of a ledger while the service writes it, and tells others
// what happened. It trusts only the certificate of the service and its own files, which it
// authenticates with a MAC (messages call that a seal).
//
// One goroutine, that of Run, reads entries from one source at a time, audits them (ledger/audit),
// checks what members did (governance/history) and appends them to the copy. It then publishes a
// view. Everything else reads views and the copy at its own pace, so no consumer holds up another
// one or the follower. Syncs run in the background, so that consumers do not wait for them. One
// more goroutine for each source probes it and compares it with the copy.
//
// Package internal/sourceplan decides which source is read, for how long, and which fault each one
// has. This package does the I/O and the audit for it: run.go and probe.go feed it, and session.go
// reads.
//
// A Watcher runs beside the follower, and writes what it remembers to package memdir, where package
// guard reads it. Packages feed and webhook deliver the verified transactions to consumers.
//
// The folder:
//
//	ledger/            the files of the ledger, as on a node
//	keyring/           the Watcher's: files of the keyring, if the service has one
//	service_cert.pem   of the service that signed last
//	follow/            with a MAC: the state to resume from, the index, the cursors of consumers
//	memory/            the Watcher's: the newest root, checkpoints, losses, proofs of forks, the status
//	aside/             ledger files taken out of the copy; the follower never removes them
package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/history"
	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/audit"
	"concordat/ledger/base/foreign"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/attest"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow/internal/ledgercopy"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// certName is the file with the certificate of the service that signed last.
const certName = "service_cert.pem"

// DefaultMaxUnsigned is the default of Options.MaxUnsigned: the largest transaction that a node
// accepts, with the rest of its segment.
const DefaultMaxUnsigned = 264 << 20

// Options tell what to follow.
type Options struct {
	Dir     string
	Sources []Source
	// Learn makes those only seeds: the nodes that the copy names become sources too.
	Learn bool
	// Organisation tells which sources are its own nodes. Those are read while they keep up.
	Organisation Organisation
	// OnTransfer gets a sentence now and then while a long read is on its way. Nil means the log.
	OnTransfer func(string)
	// ServiceCert is the PEM certificate of the service, of one that it was recovered from, or of
	// the authority that certified one of them.
	ServiceCert []byte
	// NodeSignatures accepts signatures of nodes alone, as audit.Options does.
	NodeSignatures bool
	// MACKey authenticates the follower's own files. With another key it audits the copy again.
	MACKey []byte
	// RecoveryKeys open private tables, if they meet the threshold.
	RecoveryKeys []*keys.EncryptionKey
	// Replay runs the constitution and the ballots again. Without it no recovery is followed,
	// unless ServiceCert names the recovered service.
	Replay history.Replayer
	// Verify checks the evidence of a node for the time when the service signed that it is trusted.
	// That time is zero in ledgers of CCF before 5. If Verify is nil, evidence is not checked.
	Verify func(node string, row *tables.NodeInfo, at time.Time) (*attest.Claims, error)
	// AcceptsLoss reports whether the organisation decided to go on with a recovered service that
	// lacks the transactions from a seqno on. Nil means no.
	AcceptsLoss func(serviceKeyID string, from ledger.Seqno) bool
	// MaxUnsigned bounds the bytes that wait in memory for a signature. 0 means the default.
	MaxUnsigned int
	// FS holds the ledger files and the index. Nil means that of the operating system.
	FS  chunk.FS
	Log *slog.Logger
}

// Follower follows one ledger. One goroutine calls Run or CatchUp, and then Close. Any goroutine
// may call the other methods.
type Follower struct {
	opts      Options
	lock      *os.File
	macFiles  macstore.Store
	sources   []*trackedSource
	verifier  *verifier                          // owned by the goroutine of Run
	view      atomic.Pointer[verifiedView]       // written by that goroutine
	writing   atomic.Bool                        // it stores a batch, and reads no source
	savedHead atomic.Pointer[verified.Signature] // the head of the saved state
	retrying  atomic.Int32                       // goroutines that wait in waitToRetry

	allSources      atomic.Pointer[[]*trackedSource] // with the learnt ones; written by Run
	addresses       atomic.Pointer[nodeAddresses]    // the cache of readAddresses
	sourcesOutdated atomic.Bool
	readsOthers     bool // Run has logged that it left the own node

	mu struct {
		sync.Mutex
		blockedBy string // what keeps the follower itself from going on
		consumers []*ConsumerProgress
		// loadCheckpoints are of what the follower knows to be ahead of its memory's root.
		loadCheckpoints []witness.Checkpoint
	}
}

// verifiedView is what the follower has verified at one moment. It does not change.
type verifiedView struct {
	resumeState // Signed is nil if nothing is verified
	store       *ledgercopy.Copy
	history     *history.Reader
	secrets     *audit.Secrets
	since       time.Time     // when the follower came to this head
	ended       bool          // there will be no later view
	superseded  chan struct{} // closed when there is a later one
}

// publishView makes a view the current one.
func (f *Follower) publishView(v *verifiedView) {
	v.superseded = make(chan struct{})
	old := f.view.Swap(v)
	if old != nil {
		close(old.superseded)
	}
}

// Open locks a folder, which may be missing, and audits what was written there after the last saved
// state.
func Open(ctx context.Context, o Options) (*Follower, error) {
	if _, err := keys.ParseCertsPEM(o.ServiceCert); err != nil {
		return nil, fmt.Errorf("the service's certificate: %w", err)
	}
	if len(o.MACKey) < macstore.MinKeyBytes {
		return nil, fmt.Errorf("the key for sealing must have at least %d bytes", macstore.MinKeyBytes)
	}
	o.MaxUnsigned = cmp.Or(o.MaxUnsigned, DefaultMaxUnsigned)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.OnTransfer == nil {
		o.OnTransfer = func(text string) { o.Log.Info(text) }
	}
	if o.FS == nil {
		o.FS = chunk.OS
	}
	f := &Follower{opts: o, macFiles: macstore.New(o.Dir, o.MACKey)}
	for _, s := range o.Sources {
		f.sources = append(f.sources, newTrackedSource(s))
	}
	root, err := memdir.In(o.Dir).RootWithCheckpoints()
	if err == nil {
		f.addCheckpoints(root.Checkpoints()...)
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, memdir.DamagedMemoryError(err)
	}
	f.lock, err = lockFolder(o.Dir)
	if err != nil {
		return nil, err
	}
	f.verifier, err = f.resumeVerifier(ctx)
	if err != nil {
		return nil, errors.Join(err, f.lock.Close())
	}
	f.verifier.publishHead()
	return f, nil
}

// IsRunning reports whether a follower works in a folder now.
func IsRunning(dir string) bool {
	file, err := os.Open(filepath.Join(dir, macstore.Folder, macstore.LockName))
	if err != nil {
		return false
	}
	defer file.Close()
	return !outputs.TryLock(file)
}

// lockFolder locks a folder. It refuses one in which another program keeps a ledger.
func lockFolder(dir string) (*os.File, error) {
	own := filepath.Join(dir, macstore.Folder)
	names, _ := foreign.ReadDir(filepath.Join(dir, ledgerdir.Folder)) // other errors show later
	if _, err := os.Stat(own); err != nil && len(names) > 0 {
		return nil, fmt.Errorf("%s has a ledger that no follower wrote: follow that ledger as a source, into another folder", dir)
	}
	if err := os.MkdirAll(own, 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(filepath.Join(own, macstore.LockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if !outputs.TryLock(file) {
		return nil, errors.Join(fmt.Errorf("another follower uses %s: stop it, or give this one a folder of its own", dir), file.Close())
	}
	return file, nil
}

// Close saves the state and unlocks the folder. Readers must have ended.
func (f *Follower) Close() error {
	return errors.Join(f.verifier.saveState(), f.verifier.store.Close(), f.lock.Close())
}

// Ledger returns the folder with the ledger files. They reach to the head.
func (f *Follower) Ledger() string { return filepath.Join(f.opts.Dir, ledgerdir.Folder) }

// Head returns the newest verified signature, nil if there is none. It goes back only after a loss
// that the organisation accepted.
func (f *Follower) Head() *verified.Signature { return f.view.Load().Signed }

// durableHead returns the head if the next start will keep it without a source, else nil. The files
// alone do not prove the route of a lookahead, so there only a saved head is durable.
func (f *Follower) durableHead() *verified.Signature {
	if v := f.view.Load(); v.Goal == nil || v.Signed == f.savedHead.Load() {
		return v.Signed
	}
	return nil
}

// Wait returns the head once it is after a seqno.
func (f *Follower) Wait(ctx context.Context, after ledger.Seqno) (*verified.Signature, error) {
	for {
		v := f.view.Load()
		if v.headSeqno() > after {
			return v.Signed, nil
		}
		select {
		case <-v.superseded:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// State calls read with the framework's public tables, at the head or a little after it.
func (f *Follower) State(read func(*kv.Tx)) {
	tx := f.view.Load().history.Begin()
	defer tx.Release()
	read(tx)
}
