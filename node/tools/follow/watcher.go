package follow

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/host/outputs"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/recover/backup"
)

// WatchOptions tell a Watcher for whom it works.
type WatchOptions struct {
	// Member is nil for an organisation that is none. If the follower has a key of its own or the
	// member can sign, roots are signed and recoveries approved.
	Member *client.Member
	// KeyFile has the follower's own key, if there is one. That takes the place of the member's.
	KeyFile followerkeys.File
	// VotingKeyIsAbsent: the member's key was taken off this machine. A follower that has no key of
	// its own then raises an alert.
	VotingKeyIsAbsent bool
	// LoadVotingKey, unless nil, returns Member with its key. It is called only if the ledger shows
	// that the follower's own key does not count, or that members record their roots.
	LoadVotingKey func() (*client.Member, error)
	Registry      memdir.Registry
	// Operator is the id of the organisation's operator, or "". Its nodes' code raises no alert.
	Operator string
	// AuthorityFile, unless "", gets the new certificate when members replace the authority in it.
	AuthorityFile string
	// NodeAuthorityFile is the same for the organisation's node.
	NodeAuthorityFile string
	// IsOneTime: nothing shows that it will go on reporting, so it takes no keyring.
	IsOneTime bool
	// Exchanges are folders and addresses at which other followers have their roots.
	Exchanges []string
	// Interval is the time between two roots, and between two exchanges.
	Interval time.Duration
	// AlertTimeout is how long the service may have no primary, and the follower may lag.
	AlertTimeout time.Duration
	// Log, if set, is the log whose dropped lines are a series.
	Log *outputs.Log
}

// Watcher remembers how far a follower has come, approves recoveries, compares roots with other
// followers, checks in, copies the keyring, and raises alerts. Each has a goroutine, so that a
// vault or a shared folder that hangs stops neither the follower nor the alerts.
type Watcher struct {
	follower *Follower // from Run on
	opts     WatchOptions
	memory   *memdir.Memory

	rootWriter rootWriter
	approver   approver
	exchange   rootExchange
	reporter   statusReporter

	root         atomic.Pointer[witness.Root]   // as on the disk; written by rootWriter
	rootAlerts   atomic.Pointer[[]alert.Alert]  // written by rootWriter
	lastApproval atomic.Pointer[approvalResult] // written by approver
	lastExchange atomic.Pointer[exchangeResult] // written by rootExchange
	lastKeyring  atomic.Pointer[keyringResult]  // written by keyringKeeper
	status       atomic.Pointer[memdir.Status]  // written by statusReporter
	ownKey       atomic.Pointer[signer]         // as last read from KeyFile
	firstTarget  atomic.Uint64                  // see hasCaughtUp
}

// NewWatcher reads the memory in a follower's folder. It refuses one that is damaged, because a new
// one could begin with an older ledger.
func NewWatcher(dir string, o WatchOptions) (*Watcher, error) {
	w := &Watcher{opts: o, memory: memdir.In(dir)}
	w.rootWriter.Watcher, w.approver.Watcher, w.exchange.Watcher, w.reporter.Watcher = w, w, w, w
	w.exchange.published = map[string]*witness.Root{}
	root, err := w.memory.Root()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, memdir.DamagedMemoryError(err)
	}
	w.root.Store(root)
	w.rootAlerts.Store(new([]alert.Alert))
	w.lastApproval.Store(new(approvalResult))
	w.lastExchange.Store(new(exchangeResult))
	w.lastKeyring.Store(new(keyringResult))
	w.reporter.restoreAlerts()
	return w, nil
}

const (
	// reportInterval is the time between two updates of the alerts.
	reportInterval = time.Second
	// nearbyTimeout bounds a small request to a source nearby. Others get their Slack on top.
	nearbyTimeout = 3 * time.Second
	// signTimeout bounds one signature of a vault.
	signTimeout = 20 * time.Second
	// shutdownTimeout bounds what the watcher waits for when the follower ends.
	shutdownTimeout = 10 * time.Second
)

// Run watches until the context or the follower ends. It then remembers the last root. What goes
// wrong is an alert, and never ends the follower.
func (w *Watcher) Run(ctx context.Context, f *Follower) error {
	w.follower, ctx = f, f.withShortcut(ctx)
	w.memory.MakeGuardFolders()
	running, stop := context.WithCancel(ctx)
	defer stop()
	var loops sync.WaitGroup
	steps := []func(context.Context){
		w.rootWriter.updateMemory, w.approver.approveRecovery, w.exchange.exchangeRoots,
		w.reporter.updateStatus,
	}
	intervals := []time.Duration{w.opts.Interval, approveInterval, w.opts.Interval, reportInterval}
	for i, interval := range intervals {
		loops.Go(func() {
			steps[i](running)
			retry.Every(running, interval, steps[i])
		})
	}
	sender := checkInSender{Watcher: w}
	loops.Go(func() {
		retry.Every(running, checkInPollInterval, func(context.Context) {
			sender.checkIn(running, true)
		})
	})
	keeper := keyringKeeper{Watcher: w, files: backup.KeyringCopy{Store: backup.Dir(f.opts.Dir)}}
	loops.Go(func() {
		retry.Every(running, minKeyringInterval, func(context.Context) {
			keeper.keepKeyring(running, false)
		})
	})
	for !w.follower.view.Load().ended {
		if retry.Sleep(ctx, reportInterval/10) != nil {
			break
		}
	}
	stop()
	loops.Wait()
	keeper.keepKeyring(ctx, true)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	for _, step := range steps {
		step(last)
	}
	sender.checkIn(last, false)
	return nil
}

// memberID returns the id of the member, "" for none.
func (w *Watcher) memberID() string {
	if w.opts.Member == nil {
		return ""
	}
	return w.opts.Member.ID
}

// serviceNode is a source that is a node of a certain service.
type serviceNode struct {
	*nodeConn
	source *trackedSource
}

// listNodes returns the sources that are nodes of a service, and whether any source is a node at
// all. Those that answer come first, and among them the organisation's own.
func (w *Watcher) listNodes(service string) (list []serviceNode, some bool) {
	var own, others, unreachable []serviceNode
	for _, s := range w.follower.listSources() {
		n, isNode := s.Source.(*Node)
		if !isNode {
			continue
		}
		some = true
		switch node, state := (serviceNode{n.conn.Load(), s}), s.loadState(); {
		case verified.KeyID(node.service) != service, w.follower.isAbandoned(s):
		case state.ProbeFault != nil && state.ProbeFault.Kind == Unreachable:
			unreachable = append(unreachable, node)
		case state.IsOwn:
			own = append(own, node)
		default:
			others = append(others, node)
		}
	}
	return slices.Concat(own, others, unreachable), some
}

// callAnyNode calls the nodes of a service in order until one call succeeds.
func (w *Watcher) callAnyNode(ctx context.Context, service string,
	call func(context.Context, *nodeConn) error) error {
	err := errors.New("no node of the service is known")
	nodes, _ := w.listNodes(service)
	for _, node := range nodes {
		limited, cancel := context.WithTimeout(ctx, node.source.requestTimeout())
		err = call(limited, node.nodeConn)
		cancel()
		if err == nil {
			break
		}
	}
	return err
}

// copyEdges returns those of the follower's copy, as it is now.
func (w *Watcher) copyEdges() merkle.Edges {
	v := w.follower.view.Load()
	return witness.LedgerEdges(func(from ledger.Seqno, f func(*ledger.Entry) error) error {
		for from <= v.headSeqno() {
			list, err := w.follower.readTransactions(v, from, nil)
			for i := 0; err == nil && i < len(list); i++ {
				if list[i].ID.Seqno == from {
					err, from = f(&list[i].Entry), from+1
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
