// Package keyrings keeps the keyring of erasable data on a node (docs/spec/erasure.md). It loads
// the keyring from the node's folder or from other nodes, punctures it as the ledger says, and
// replaces its file. On the primary it also makes the keyring, begins an era after a recovery, and
// records which erasures are complete.
//
// No request waits for it: the subjects' rows decide what opens, and a ring that lags only has more
// keys than it needs.
//
// Goroutines: Keeper.Run is one. A poll has one for each other node.
package keyrings

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
	"concordat/ledger/refusal"
)

// Ledger is consensus as a Keeper uses it.
type Ledger interface {
	Begin() *kv.Tx
	// Submit sequences a transaction if this node is the primary of that view.
	Submit(tx *kv.Tx, view ledger.View) error
	Committed() ledger.TxID
	// View is 0 while the node knows no primary.
	View() ledger.View
	ViewAt(ledger.Seqno) (ledger.View, bool)
}

// Peers are the other nodes.
type Peers interface {
	// FileSources returns the ids of those in the group, and of those that left it.
	FileSources() []string
	// Voters returns the present group and, during a change, the old one; false on a backup.
	Voters() (voters, outgoing []string, ok bool)
	// FetchKeyringStatus and FetchKeyring call LocalStatus and FileForPeer of another node.
	FetchKeyringStatus(ctx context.Context, node string) (keyring.NodeStatus, error)
	FetchKeyring(ctx context.Context, node string, name keyring.Name) ([]byte, error)
}

// Config has what a Keeper needs.
type Config struct {
	NodeID string
	FS     chunk.FS
	Dir    string
	// Ledger returns nil until the node takes part in consensus.
	Ledger func() Ledger
	Peers  Peers
	// OpenService returns the id of the service's key once the service is open and this node has
	// the private state. Before that it returns "".
	OpenService func() string
	// AgreedNow is the clock that a majority confirms, and Now is the node's own.
	AgreedNow func() (time.Time, error)
	Now       func() time.Time
	Random    io.Reader
	Log       *slog.Logger
}

// Keeper keeps the keyring of one node. Any goroutine may use it.
type Keeper struct {
	cfg  Config
	wake chan struct{}

	// Run publishes these.
	keys   atomic.Pointer[erasure.Keys]
	served atomic.Pointer[servedFiles]
	status atomic.Pointer[keyring.NodeStatus]
	// diskBusySince is nil unless Run waits for the folder.
	diskBusySince atomic.Pointer[time.Time]

	polls pollCache

	// The rest belongs to Run.
	committed committedState
	folder    folder
	search    fileSearch
	// ring is nil until it is loaded. It has had the committed punctures, and all up to
	// loadedGeneration, which is later if it came from a node that is ahead of this one.
	ring             *keyring.Ring
	loadedGeneration uint64
	// roundView is the view in which the primary's round began. What it read may be rolled back in
	// a later one.
	roundView ledger.View
}

// New returns a Keeper that does not run yet.
func New(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, wake: make(chan struct{}, 1), folder: folder{fs: cfg.FS, dir: cfg.Dir},
	}
}

// RegisterHooks makes the Keeper notice the vote that switches erasure on.
func (k *Keeper) RegisterHooks(state *kv.Store) {
	state.OnApply(tables.ServiceConfigTable, func(ledger.TxID, ledger.MapWrites) {
		select {
		case k.wake <- struct{}{}:
		default:
		}
	})
}

// Keys implements erasure.Node.
func (k *Keeper) Keys(tx *kv.Tx) (*erasure.Keys, ledger.View, error) {
	keys := k.keys.Load()
	if keys == nil {
		if readRule(tx) == nil {
			return nil, 0, erasure.ErrDisabled
		}
		return nil, 0, refusal.ErrNoKeyring
	}
	view := k.cfg.Ledger().View()
	if view == 0 {
		return nil, 0, refusal.ErrNoKeyring
	}
	return keys, view, nil
}

// CommittedID implements erasure.Node.
func (k *Keeper) CommittedID(seqno ledger.Seqno) (ledger.TxID, bool) {
	l := k.cfg.Ledger()
	if seqno > l.Committed().Seqno {
		return ledger.TxID{}, false
	}
	view, ok := l.ViewAt(seqno)
	return ledger.TxID{View: view, Seqno: seqno}, ok
}

// The time between two rounds, with the keys and without.
const (
	roundInterval = time.Second
	loadInterval  = 200 * time.Millisecond
)

// Run works until ctx ends. It sleeps as long as erasure is off. The node must have its ledger.
func (k *Keeper) Run(ctx context.Context) {
	for logged := ""; ctx.Err() == nil; {
		isEnabled, err := k.runRound(ctx)
		if err == nil {
			logged = ""
		} else if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			k.cfg.Log.Warn("the keyring of erasable data needs attention", "err", err)
		}
		var next <-chan time.Time
		if k.keys.Load() != nil {
			next = time.After(roundInterval)
		} else if isEnabled {
			next = time.After(loadInterval)
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-next:
		}
	}
}

func (k *Keeper) runRound(ctx context.Context) (isEnabled bool, err error) {
	tx := k.cfg.Ledger().Begin()
	rule := readRule(tx)
	record, _ := keyring.ReadRecord(tx)
	tx.Release()
	if rule == nil {
		return false, nil
	}
	diskErr := k.useDisk(func() error { return k.folder.scan(record, k.cfg.Now()) })
	service := k.cfg.OpenService()
	if k.ring == nil { // other nodes learn of the files here before this one waits for theirs
		k.publishStatus(diskErr)
	}
	if service == "" {
		return true, diskErr
	}
	if err = k.followLedger(ctx); err != nil || k.committed.census == nil {
		return true, err
	}
	if k.ring == nil && k.committed.record.Service == service {
		err = k.loadRing(ctx)
	}
	k.publishKeys()
	diskErr = errors.Join(diskErr, k.useDisk(k.replaceFile))
	k.publishStatus(diskErr)
	return true, errors.Join(err, diskErr, k.folder.checkNoForeign(),
		k.runPrimaryRound(ctx, service))
}

// useDisk lets LocalStatus see that the folder hangs, which Run cannot report while it waits.
func (k *Keeper) useDisk(work func() error) error {
	k.diskBusySince.Store(new(k.cfg.Now()))
	defer k.diskBusySince.Store(nil)
	return work()
}

// followLedger applies what was committed since the last round.
func (k *Keeper) followLedger(ctx context.Context) error {
	for ctx.Err() == nil {
		before := k.committed.generation
		if err := k.followStep(); err != nil || k.committed.generation-before < generationsPerStep {
			return err
		}
	}
	return ctx.Err()
}

func (k *Keeper) followStep() error {
	next, punctured, err := k.committed.advance(k.cfg.Ledger())
	if err != nil {
		return err
	}
	if next.record.ID != k.committed.record.ID {
		k.ring = nil
		k.served.Store(nil)
		k.publishKeys()
	} else if k.ring != nil {
		k.ring = k.ring.Puncture(punctured)
		if next.record.Era != k.committed.record.Era {
			k.search = fileSearch{} // its ring would retain the keys of later erasures
		}
	}
	k.committed = next
	return nil
}

func (k *Keeper) publishKeys() {
	if k.ring == nil || !k.committed.record.Ready {
		k.keys.Store(nil)
		return
	}
	// Keys that stay retain their cache.
	nameKey := k.committed.secrets.nameKey
	keys := k.keys.Load()
	if keys == nil || keys.Ring != k.ring || keys.NameKey != nameKey {
		keys = &erasure.Keys{Ring: k.ring, NameKey: nameKey}
	}
	keys.Census.Store(k.committed.census)
	k.keys.Store(keys)
}
