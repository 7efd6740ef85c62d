package follow

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/client"
	"concordat/node/tools/follow/alert"
)

// WatchOptions tell a Watcher for whom it works.
type WatchOptions struct {
	// Member is nil for an organisation that is none. Roots are signed if it can sign.
	Member *client.Member
	Places Places
	// Exchanges are folders and addresses at which other followers have their roots.
	Exchanges []string
	// Every is the time between two roots, and between two exchanges.
	Every time.Duration
	// Patience is how long the service may have no primary, and the follower may lag.
	Patience time.Duration
}

// Watcher remembers how far a follower has come, compares that with other followers, and raises
// alerts. Each of the three has a goroutine, so that a vault or a shared folder that hangs stops
// neither the follower nor the alerts.
type Watcher struct {
	f      *Follower // from Run on
	o      WatchOptions
	memory *Memory

	keeper   keeper
	exchange exchange
	reporter reporter

	root     atomic.Pointer[witness.Root]  // as on the disk; written by the keeper
	kept     atomic.Pointer[[]alert.Alert] // written by the keeper
	compared atomic.Pointer[comparison]    // written by the exchange
	status   atomic.Pointer[Status]        // written by the reporter
}

// NewWatcher reads the memory in a follower's folder. It refuses one that is damaged, because a new
// one could begin with an older ledger.
func NewWatcher(dir string, o WatchOptions) (*Watcher, error) {
	w := &Watcher{o: o, memory: MemoryIn(dir)}
	w.keeper.Watcher, w.exchange.Watcher, w.reporter.Watcher = w, w, w
	w.exchange.given = map[string]*witness.Root{}
	root, err := w.memory.Root()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, damagedMemory(err)
	}
	w.root.Store(root)
	w.kept.Store(new([]alert.Alert))
	w.compared.Store(new(comparison))
	w.reporter.resume()
	return w, nil
}

const (
	// reportPause is the time between two looks for alerts.
	reportPause = time.Second
	// askLimit bounds one question to a node.
	askLimit = 3 * time.Second
	// signLimit bounds one signature of a vault.
	signLimit = 20 * time.Second
	// lastLimit bounds what the watcher waits for when the follower ends.
	lastLimit = 10 * time.Second
)

// Run watches until the context or the follower ends. It then remembers the last root. What goes
// wrong is an alert, and never ends the follower.
func (w *Watcher) Run(ctx context.Context, f *Follower) error {
	w.f = f
	running, stop := context.WithCancel(ctx)
	defer stop()
	var loops sync.WaitGroup
	steps := []func(context.Context){w.keeper.step, w.exchange.step, w.reporter.step}
	for i, every := range []time.Duration{w.o.Every, w.o.Every, reportPause} {
		loops.Go(func() {
			for steps[i](running); pause(running, every); {
				steps[i](running)
			}
		})
	}
	for v := w.f.view.Load(); !v.ended && pause(ctx, reportPause/10); {
		v = w.f.view.Load()
	}
	stop()
	loops.Wait()
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastLimit)
	defer cancel()
	for _, step := range steps {
		step(last)
	}
	return nil
}

// member returns the id of the member, "" for none.
func (w *Watcher) member() string {
	if w.o.Member == nil {
		return ""
	}
	return w.o.Member.ID
}

// nodes returns clients of the sources that are nodes of a service, and whether any source is a
// node at all.
func (w *Watcher) nodes(service string) (list []*client.Client, some bool) {
	for _, s := range w.f.sources {
		if n, ok := s.Source.(*Node); ok {
			if line := n.line.Load(); keyID(line.service) == service {
				list = append(list, line.Client)
			}
			some = true
		}
	}
	return list, some
}

// askAny asks the nodes of a service in turn until one answers well.
func (w *Watcher) askAny(ctx context.Context, service string,
	ask func(context.Context, *client.Client) error) error {
	err := errors.New("no node of the service is known")
	nodes, _ := w.nodes(service)
	for _, c := range nodes {
		soon, cancel := context.WithTimeout(ctx, askLimit)
		err = ask(soon, c)
		if cancel(); err == nil {
			break
		}
	}
	return err
}

// edges returns those of the follower's copy, as it is now.
func (w *Watcher) edges() merkle.Edges {
	v := w.f.view.Load()
	return witness.EdgesOf(func(from ledger.Seqno, f func(*ledger.Entry) error) error {
		for from <= v.last() {
			list, err := w.f.transactions(v, from, nil)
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

// keeper writes the memory.
type keeper struct {
	*Watcher
	// early has the edges that every root of one service needs again: those before powers of two.
	early    map[uint64]*merkle.Branch
	service  string      // of early
	bare     ledger.TxID // a root for which nodes have no commit evidence
	noted    bool        // the member's places have this folder
	recorded time.Time   // when it last tried to record a root on the ledger
}

func (k *keeper) step(ctx context.Context) {
	var alerts []alert.Alert
	trouble := func(subject string, err error) {
		if errors.Is(err, ErrTurnedBack) {
			alerts = append(alerts, alert.New(alert.TurnedBack, subject, "%v", err))
		} else if err != nil && ctx.Err() == nil {
			alerts = append(alerts, alert.New(alert.Trouble, subject, "%s: %v", subject, err))
		}
	}
	trouble("the memory", k.remember(ctx))
	root := k.root.Load()
	if root != nil {
		alerts = append(alerts, checkpointAlerts(root, k.f.Head())...)
	}
	if root != nil && k.o.Member != nil {
		if !k.noted {
			if k.o.Places == "" {
				k.f.o.Log.Warn("without HOME your commands do not find this memory: give them --memory")
			}
			err := k.o.Places.Note(k.member(), k.f.o.Dir)
			k.noted = err == nil
			trouble("the note where your commands find this memory", err)
		}
		k.record(ctx, root)
	}
	k.kept.Store(&alerts)
}

// remember brings the memory to the follower's head. It writes a root also if the member's
// signature or the commit evidence cannot be had, and tries for them again.
func (k *keeper) remember(ctx context.Context) error {
	losses, errLosses := k.memory.Losses()
	loose, files, err := k.memory.looseCheckpoints()
	if err := errors.Join(errLosses, err); err != nil {
		return err
	}
	k.f.addCheckpoints(loose...)
	root, errNext := k.next(k.root.Load(), losses)
	if root == nil {
		return errNext
	}
	root = k.committed(ctx, root.WithLosses(losses))
	if errors.Is(errNext, ErrTurnedBack) {
		_, err := k.write(ctx, root)
		return errors.Join(errNext, err, k.keepBeside(loose))
	}
	all := k.f.checkpoints()
	pending := k.pending(root, losses, all)
	written, err := k.write(ctx, root.WithCheckpoints(pending))
	if written {
		k.f.keepCheckpoints(all, pending)
		err = errors.Join(err, removeMoved(files))
	}
	return errors.Join(errNext, err)
}

// write has the member sign a root, and reports whether the root's file has it now. It may do so
// with an error, which is then about the signature.
func (k *keeper) write(ctx context.Context, root *witness.Root) (written bool, err error) {
	root, errSeal := k.sealed(ctx, root)
	old, text := k.root.Load(), root.Marshal()
	if old != nil && string(text) == string(old.Marshal()) {
		return true, errSeal
	}
	// after a loss of power, a copy that lacks the root would be no backup
	if err := k.f.sync(); err != nil {
		return false, fmt.Errorf("%w: %w", errUnsynced, err)
	}
	if err := replaceFile(k.memory.dir, memoryRoot, text); err != nil {
		return false, err
	}
	k.root.Store(root)
	return true, errSeal
}

// next returns the root to remember: that of the head if it continues the old one, else the old
// one. A service that members have not opened yet may be given up, so its roots do not count.
func (k *keeper) next(old *witness.Root, losses []*witness.Loss) (*witness.Root, error) {
	head := k.f.lasting()
	if head == nil || !k.open(head) ||
		old != nil && old.ID == head.ID && old.Digest == head.Root {
		return old, nil
	}
	e, err := ledger.ParseEntry(head.Entry)
	if err != nil {
		return old, err
	}
	edges := k.earlyEdges(keyID(head.Service))
	root, err := witness.New(e, string(head.Service), edges)
	switch {
	case errors.Is(err, witness.ErrNotSigned):
		return old, nil
	case err != nil:
		return old, err
	case old == nil:
		return root, nil
	}
	return k.successor(old, root, losses, edges)
}

// successor returns the new root if it may replace the old one.
func (k *keeper) successor(old, root *witness.Root, losses []*witness.Loss,
	edges merkle.Edges) (*witness.Root, error) {
	if l := accepted(losses, old, root.Service); l != nil {
		return root, replaceFile(k.memory.dir, fmt.Sprintf("lost-%s.json", old.ID), old.Marshal())
	}
	if root.ID.Seqno >= old.ID.Seqno {
		switch on, err := old.On(edges); {
		case err != nil:
			return old, err
		case on:
			return root.After(old), nil
		}
	} else if root.Service == old.Service || k.f.Progress().Lag > 0 {
		return old, nil // the copy is being fetched again
	}
	return old, fmt.Errorf("%w up to %s: the memory stays as it is; `concordat roots check` tells what is missing", ErrTurnedBack, old.ID)
}

// open reports whether the service that signed is open.
func (k *keeper) open(head *Signature) (open bool) {
	k.f.State(func(tx *kv.Tx) {
		info, _, _ := tables.Service.Get(tx) // the audit reports a row that cannot be read
		cert, err := keys.ParseCertPEM([]byte(info.Cert))
		open = err == nil && info.Status == tables.ServiceOpen &&
			keys.CertKeyID(cert) == keyID(head.Service)
	})
	return open
}

// earlyEdges returns the edges of the copy, and reads those in early only once.
func (k *keeper) earlyEdges(service string) merkle.Edges {
	if k.service != service {
		k.service, k.early = service, map[uint64]*merkle.Branch{}
	}
	read := k.edges()
	return func(index uint64) (e *merkle.Branch, err error) {
		if e = k.early[index]; e == nil {
			if e, err = read(index); err == nil && index&(index+1) == 0 {
				k.early[index] = e
			}
		}
		return e, err
	}
}

// committed returns the root with commit evidence, if a node has some.
func (k *keeper) committed(ctx context.Context, root *witness.Root) *witness.Root {
	if root.Committed() || root.ID == k.bare {
		return root
	}
	v := k.f.view.Load()
	if root.ID.Seqno > v.last() {
		return root
	}
	before, err := k.f.transaction(v, root.ID.Seqno-1)
	if err != nil || !before.Root.IsZero() || !before.Entry.Public.Type.HasEvidence() {
		k.bare = root.ID
		return root
	}
	_ = k.askAny(ctx, root.Service, func(ctx context.Context, c *client.Client) error {
		text, err := c.OwnReceipt(ctx, before.ID)
		if err != nil {
			return err
		}
		with, err := root.WithReceipt(text)
		if err == nil {
			root = with
		}
		return err
	}) // the next step asks again
	return root
}

// sealed returns the root with the member's signatures, or with those that it got and an error.
func (k *keeper) sealed(ctx context.Context, root *witness.Root) (*witness.Root, error) {
	m := k.o.Member
	if m == nil || !m.Signs() {
		return root, nil
	}
	ctx, cancel := context.WithTimeout(ctx, signLimit)
	defer cancel()
	sign := func(kind string, payload []byte,
		add func(*witness.Seal) (*witness.Root, error)) error {
		seal, err := m.Seal(ctx, kind, payload)
		if err != nil {
			return err
		}
		with, err := add(seal)
		if err == nil {
			root = with
		}
		return err
	}
	var err error
	if root.Member != m.ID {
		err = sign(cose.TypeRoot, root.Statement().Marshal(), root.WithSeal)
	}
	if payload := root.CheckpointsToSign(); payload != nil && err == nil {
		err = sign(cose.TypeCheckpoints, payload, root.WithCheckpointsSeal)
	}
	return root, err
}

// recordPause is the least time between two roots that a follower sends to the ledger.
const recordPause = 10 * time.Second

// record sends a root to the ledger, if the members' rule allows one now.
func (k *keeper) record(ctx context.Context, root *witness.Root) {
	due := false
	k.f.State(func(tx *kv.Tx) {
		next, ruled, _ := tables.NextRoot(tx, root.Member) // an error is no rule
		me, _, _ := tables.Members.Get(tx, root.Member)
		due = ruled && root.ID.Seqno >= next && me.Status == tables.MemberActive
	})
	if !due || time.Since(k.recorded) < recordPause {
		return
	}
	k.recorded = time.Now()
	err := k.askAny(ctx, root.Service, func(ctx context.Context, c *client.Client) error {
		return c.RecordRoot(ctx, root)
	})
	if err != nil && ctx.Err() == nil {
		k.f.o.Log.Warn("the root is not recorded on the ledger", "root", root.ID.String(),
			"reason", err.Error())
	}
}
