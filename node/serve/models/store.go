// Package models keeps the models that members voted in, and runs them: see DESIGN.md.
//
// Goroutines: Store.Serve has one that keeps this node's files in step with the ledger, and one
// that does the primary's part. Each load of a model and each check of an upload has one, too. All
// end with the context of Serve.
package models

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
)

// Config has what a Store needs.
type Config struct {
	Dir string // of the sealed files; it is made for the first one
	// ReadOnly are further folders with such files, for example of a backup.
	ReadOnly []string
	// HasFreeSpace reports whether the disk of a folder may take so many more bytes.
	HasFreeSpace func(dir string, bytes int64) bool
	Limits       Limits
	// Fast is true if this processor runs neural models fast enough to serve them.
	Fast bool

	Ledger func() frontend.Ledger // nil until the node has one
	Nodes  Nodes
	Random io.Reader
	Now    func() time.Time
	Log    *slog.Logger
}

// Limits bound what models take of a node.
type Limits struct {
	MaxFileSize   int64         // bytes of an uploaded file
	MaxMemory     int64         // bytes of all loaded models
	MaxRunMemory  int64         // bytes of the tensors of one inference
	Timeout       time.Duration // of one inference, and of the wait for its slot
	MaxConcurrent int           // inferences and loads
	Threads       int           // of one inference
}

// Nodes are the other nodes of the service.
type Nodes interface {
	// FileSources returns the ids of the other nodes that may have files, also of retired ones.
	FileSources() []string
	// FetchModel writes what the Store.SendFile of a node writes for a request.
	FetchModel(ctx context.Context, node, request string, to io.Writer) error
	// HasModel reports whether a node, which may be this one, has a file whole on its disk.
	// An error means that the node did not respond.
	HasModel(ctx context.Context, node, name string) (bool, error)
	// Voters returns the voting nodes and, during a change, those of the old group. ok is false
	// unless this node is the primary.
	Voters() (voters, outgoing []string, ok bool)
}

// Store has the models of one node. It is safe for concurrent use.
type Store struct {
	cfg     Config
	files   fileStore  // the files
	loaded  modelCache // the models in memory
	uploads uploadSet  // those that are under way, on the primary
	slots   fairQueue  // of the inferences and loads
	// downloads are the unfinished ones from other nodes. The reconciler owns them.
	downloads map[sealed.Name]*download
	// wakeReconciler and wakePrimary wake the two goroutines of Serve.
	wakeReconciler, wakePrimary wakeSignal
	// hasPrivateState is true once the state has its private part, which it lacks during a
	// recovery.
	hasPrivateState atomic.Bool
	// leftoverScan is done when the folder was first compared with the ledger.
	leftoverScan sync.Once

	ctx        context.Context
	cancel     context.CancelFunc
	mu         sync.Mutex // orders the start of goroutines and the call of cancel
	goroutines sync.WaitGroup
}

// New makes a Store. It touches no file yet.
func New(cfg Config) *Store {
	s := &Store{
		cfg: cfg, wakeReconciler: make(wakeSignal, 1), wakePrimary: make(wakeSignal, 1),
		downloads: map[sealed.Name]*download{},
	}
	s.slots.init(cfg.Limits.MaxConcurrent)
	s.files.init(&s.cfg)
	s.loaded.init()
	s.uploads.all = map[uploadID]*pendingUpload{}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// RegisterHooks registers what the Store does when the state changes.
func (s *Store) RegisterHooks(state *kv.Store) {
	for _, table := range []string{tables.ModelsTable, keysTable.Name} {
		state.OnApply(table, func(ledger.TxID, ledger.MapWrites) {
			s.wakeReconciler.notify()
			s.wakePrimary.notify()
		})
	}
}

// Serve keeps the files in step with the ledger until ctx ends. It needs the whole state.
func (s *Store) Serve(ctx context.Context) {
	s.files.removeTempFiles()
	s.hasPrivateState.Store(true)
	s.startGoroutine(func(ctx context.Context) {
		s.runRounds(ctx, s.wakeReconciler, s.reconcileFiles)
	})
	s.startGoroutine(func(ctx context.Context) {
		s.runRounds(ctx, s.wakePrimary, s.runPrimaryRound)
	})
	<-ctx.Done()
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.goroutines.Wait()
	s.dropDownloads(func(sealed.Name) bool { return true })
	s.uploads.dropMatching(func(*pendingUpload) bool { return true })
}

// startGoroutine runs f on a goroutine, unless the Store has ended.
func (s *Store) startGoroutine(f func(context.Context)) (started bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.goroutines.Go(func() { f(s.ctx) })
	return true
}

// wakeSignal wakes one goroutine.
type wakeSignal chan struct{}

// notify never blocks.
func (b wakeSignal) notify() {
	select {
	case b <- struct{}{}:
	default:
	}
}

// The delays between two rounds of a goroutine. They are short after a change, and then grow.
const (
	minRoundDelay = 20 * time.Millisecond
	maxRoundDelay = time.Second
)

// runRounds runs rounds until ctx ends. It logs an error once, however often it comes in a row.
func (s *Store) runRounds(ctx context.Context, wake wakeSignal, round func(context.Context) error) {
	lastLogged := ""
	for delay := maxRoundDelay; ; delay = min(2*delay, maxRoundDelay) {
		if err := round(ctx); err == nil {
			lastLogged = ""
		} else if ctx.Err() == nil && err.Error() != lastLogged {
			lastLogged = err.Error()
			s.cfg.Log.Warn("the work on models is put off", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-wake:
			delay = minRoundDelay / 2
		case <-time.After(delay):
		}
	}
}
