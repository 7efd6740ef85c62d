package follow

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/ledger/kv"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/guard"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// rootWriter writes the memory.
type rootWriter struct {
	*Watcher
	// edgeCache has the edges that every root of one service needs again: those before powers of
	// two.
	edgeCache       map[uint64]*merkle.Branch
	cachedService   string      // of early
	withoutEvidence ledger.TxID // a root for which nodes have no commit evidence
	// isRegistered: the member's registry has this folder. hasWarned: the log says that it has not.
	isRegistered, hasWarned bool
	recordedAt              time.Time // when it last tried to record a root on the ledger
	// aheadSince is since when the memory has known of an open service ahead of the head.
	aheadSince time.Time
	gaps       gapFinder
}

func (k *rootWriter) updateMemory(ctx context.Context) {
	var alerts []alert.Alert
	alertOnError := func(subject string, err error) {
		if errors.Is(err, guard.ErrTurnedBack) {
			alerts = append(alerts, alert.New(alert.TurnedBack, subject, "%v", err))
		} else if err != nil && ctx.Err() == nil {
			alerts = append(alerts, alert.New(alert.Trouble, subject, "%s: %v", subject, err))
		}
	}
	alertOnError("the memory", errors.Join(k.restoreRoot(), k.advanceRoot(ctx)))
	alertOnError("the copy", k.gaps.check(k.follower.view.Load()))
	alertOnError("the certificate authority", k.updateAuthorityFiles())
	root := k.root.Load()
	if root != nil {
		alerts = append(alerts, checkpointAlerts(root, k.follower.Head(), k.isCatchingUp(root))...)
	}
	if root != nil && k.opts.Member != nil {
		k.register()
		k.recordOnLedger(ctx, root)
	}
	k.rootAlerts.Store(&alerts)
}

// register notes where the member's commands find this memory. A home folder that cannot be written
// is no fault of the service, and a profile names the memory anyway.
func (k *rootWriter) register() {
	if k.isRegistered {
		return
	}
	err := k.opts.Registry.Register(k.memberID(), k.follower.opts.Dir)
	k.isRegistered = err == nil
	if k.opts.Registry == "" {
		err = errors.New("there is no HOME")
	}
	if err != nil && !k.hasWarned {
		k.hasWarned = true
		k.follower.opts.Log.Warn("your commands find this memory only by a profile or with --memory: set HOME or XDG_STATE_HOME to a folder that this user can write", "because", err.Error())
	}
}

// restoreRoot writes the root's file again if another program has removed, cut or replaced it.
func (k *rootWriter) restoreRoot() error {
	root := k.root.Load()
	if root == nil {
		return nil
	}
	text := root.Marshal()
	stored, err := jsonfile.Read(k.memory.File(), func(found []byte) (*witness.Root, error) {
		if bytes.Equal(found, text) { // its signatures were verified before it was written
			return root, nil
		}
		return witness.Parse(found)
	})
	if err == nil && stored.ID == root.ID && stored.Digest == root.Digest {
		return nil
	}
	if err := k.memory.Replace(memdir.RootFile, text); err != nil {
		return err
	}
	k.follower.opts.Log.Warn("another program has removed or changed the memory, which the follower has written again: check its storage", "file", k.memory.File())
	return nil
}

// isCatchingUp reports whether an open service ahead of the head is no reason for an alert yet.
// With the rule for approvals recoveries are routine, and a probe may see the opening long before
// the follower has read up to it.
func (k *rootWriter) isCatchingUp(root *witness.Root) bool {
	v := k.follower.view.Load()
	if !slices.ContainsFunc(root.Checkpoints(), func(c witness.Checkpoint) bool {
		return !c.Voted && c.Began > v.headSeqno()
	}) {
		k.aheadSince = time.Time{}
	} else if k.aheadSince.IsZero() {
		k.aheadSince = time.Now()
	}
	return !v.ended && hasApprovalRule(v.history) &&
		(k.aheadSince.IsZero() || time.Since(k.aheadSince) < k.opts.AlertTimeout)
}

// advanceRoot brings the memory to the follower's head. It writes a root also if the member's
// signature or the commit evidence cannot be had, and tries for them again.
func (k *rootWriter) advanceRoot(ctx context.Context) error {
	losses, errLosses := k.memory.Losses()
	loose, files, err := k.memory.LooseCheckpoints()
	if err := errors.Join(errLosses, err); err != nil {
		return err
	}
	k.follower.addCheckpoints(loose...)
	root, errNext := k.nextRoot(k.root.Load(), losses)
	if root == nil {
		return errNext
	}
	root = k.addCommitEvidence(ctx, root.WithLosses(losses))
	if errors.Is(errNext, guard.ErrTurnedBack) {
		_, err := k.writeRoot(ctx, root)
		return errors.Join(errNext, err, k.writeLooseCheckpoints(loose))
	}
	all := k.follower.loadCheckpoints()
	pending := k.pendingCheckpoints(root, losses, all)
	written, err := k.writeRoot(ctx, root.WithCheckpoints(pending))
	if written {
		k.follower.pruneCheckpoints(all, pending)
		err = errors.Join(err, removeMovedFiles(files, loose, all))
	}
	return errors.Join(errNext, err)
}

// writeRoot has the member sign a root, and reports whether the root's file has it now. It may do
// so with an error, which is then about the signature.
func (k *rootWriter) writeRoot(ctx context.Context, root *witness.Root) (written bool, err error) {
	root, errSign := k.signRoot(ctx, root)
	old, text := k.root.Load(), root.Marshal()
	if old != nil && string(text) == string(old.Marshal()) {
		return true, errSign
	}
	// after a loss of power, a copy that lacks the root would be no backup
	if err := k.follower.syncCopy(); err != nil {
		return false, fmt.Errorf("%w: %w", errUnsynced, err)
	}
	if err := k.memory.Replace(memdir.RootFile, text); err != nil {
		return false, err
	}
	k.root.Store(root)
	return true, errSign
}

// nextRoot returns the root to remember: that of the head if it continues the old one, else the old
// one. A service that members have not opened yet may be given up, so its roots do not count.
func (k *rootWriter) nextRoot(old *witness.Root, losses []*witness.Loss) (*witness.Root, error) {
	head := k.follower.durableHead()
	if head == nil || !k.isServiceOpen(head) ||
		old != nil && old.ID == head.ID && old.Digest == head.Root {
		return old, nil
	}
	e, err := ledger.ParseEntry(head.Entry)
	if err != nil {
		return old, err
	}
	edges := k.cachedEdges(verified.KeyID(head.Service))
	root, err := witness.New(e, string(head.Service), edges)
	switch {
	case errors.Is(err, witness.ErrNotSigned):
		return old, nil
	case err != nil:
		return old, err
	case old == nil:
		return root, nil
	}
	return k.checkSuccessor(old, root, losses, edges)
}

// checkSuccessor returns the new root if it may replace the old one.
func (k *rootWriter) checkSuccessor(old, root *witness.Root, losses []*witness.Loss,
	edges merkle.Edges) (*witness.Root, error) {
	if l := memdir.FindAcceptedLoss(losses, old, root.Service); l != nil {
		return root, k.memory.Replace(fmt.Sprintf("lost-%s.json", old.ID), old.Marshal())
	}
	if root.ID.Seqno >= old.ID.Seqno {
		switch on, err := old.On(edges); {
		case err != nil:
			return old, err
		case on:
			return root.After(old), nil
		}
	} else if root.Service == old.Service || k.follower.Progress().Lag > 0 {
		return old, nil // the copy is being fetched again
	}
	return old, fmt.Errorf("%w up to %s: the memory stays as it is; `concordat roots check` tells what is missing", guard.ErrTurnedBack, old.ID)
}

// isServiceOpen reports whether the service that signed is open.
func (k *rootWriter) isServiceOpen(head *verified.Signature) (open bool) {
	k.follower.State(func(tx *kv.Tx) {
		info, _, _ := tables.Service.Get(tx) // the audit reports a row that cannot be read
		cert, err := keys.ParseCertPEM([]byte(info.Cert))
		open = err == nil && info.Status == tables.ServiceOpen &&
			keys.CertKeyID(cert) == verified.KeyID(head.Service)
	})
	return open
}

// cachedEdges returns the edges of the copy, and reads those in early only once.
func (k *rootWriter) cachedEdges(service string) merkle.Edges {
	if k.cachedService != service {
		k.cachedService, k.edgeCache = service, map[uint64]*merkle.Branch{}
	}
	read := k.copyEdges()
	return func(index uint64) (e *merkle.Branch, err error) {
		e = k.edgeCache[index]
		if e == nil {
			e, err = read(index)
			if err == nil && index&(index+1) == 0 {
				k.edgeCache[index] = e
			}
		}
		return e, err
	}
}

// addCommitEvidence returns the root with commit evidence, if a node has some.
func (k *rootWriter) addCommitEvidence(ctx context.Context, root *witness.Root) *witness.Root {
	if root.Committed() || root.ID == k.withoutEvidence {
		return root
	}
	v := k.follower.view.Load()
	if root.ID.Seqno > v.headSeqno() {
		return root
	}
	before, err := k.follower.readTransaction(v, root.ID.Seqno-1)
	if err != nil || !before.Root.IsZero() || !before.Entry.Public.Type.HasEvidence() {
		k.withoutEvidence = root.ID
		return root
	}
	_ = k.callAnyNode(ctx, root.Service, func(ctx context.Context, c *nodeConn) error {
		text, err := c.Client.OwnReceipt(ctx, before.ID)
		if err != nil {
			return err
		}
		with, err := root.WithReceipt(text)
		if err == nil {
			root = with
		}
		return err
	}) // the next update tries again
	return root
}

// signRoot returns the root with its signatures, or with those that it got and an error.
func (k *rootWriter) signRoot(ctx context.Context, root *witness.Root) (*witness.Root, error) {
	signer, _ := k.chooseSigner() // statusReporter says why there is none
	if signer == nil {
		return root, nil
	}
	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	sign := func(kind string, payload []byte,
		add func(*witness.Seal) (*witness.Root, error)) error {
		seal, err := signer.seal(ctx, kind, payload)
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
	if root.Member != k.memberID() || signer.namedBy != nil && root.Follower != signer.key.ID {
		err = sign(cose.TypeRoot, root.Statement().Marshal(), root.WithSeal)
	}
	if payload := root.CheckpointsToSign(); payload != nil && err == nil {
		err = sign(cose.TypeCheckpoints, payload, root.WithCheckpointsSignature)
	}
	return root, err
}

// recordInterval is the least time between two roots that a follower sends to the ledger.
const recordInterval = 10 * time.Second

// recordOnLedger sends a root to the ledger, if the members' rule allows one now.
func (k *rootWriter) recordOnLedger(ctx context.Context, root *witness.Root) {
	if k.opts.LoadVotingKey != nil && !k.hasCaughtUp() { // members may have removed the rule since
		return
	}
	due := false
	k.follower.State(func(tx *kv.Tx) {
		next, ruled, _ := tables.NextRoot(tx, root.Member) // an error is no rule
		me, _, _ := tables.Members.Get(tx, root.Member)
		due = ruled && root.ID.Seqno >= next && me.Status == tables.MemberActive
	})
	if !due || time.Since(k.recordedAt) < recordInterval {
		return
	}
	k.recordedAt = time.Now()
	signed, err := k.signAsMember(ctx, root)
	if err == nil {
		err = k.callAnyNode(ctx, root.Service, func(ctx context.Context, c *nodeConn) error {
			return c.writer.RecordRoot(ctx, signed)
		})
	}
	if err != nil && ctx.Err() == nil {
		k.follower.opts.Log.Warn("the root is not recorded on the ledger", "root", root.ID.String(),
			"reason", err.Error())
	}
}

// signAsMember returns the root with the member's own signature. The ledger records no other.
func (k *rootWriter) signAsMember(ctx context.Context, root *witness.Root) (*witness.Root, error) {
	if root.Follower == "" {
		return root, nil
	}
	voter, err := k.loadVoter()
	if err != nil {
		k.recordedAt = time.Now().Add(time.Hour) // the log need not say it more often
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, signTimeout)
	defer cancel()
	seal, err := voter.Seal(ctx, cose.TypeRoot, root.Statement().Marshal())
	if err != nil {
		return nil, err
	}
	return root.WithSeal(seal)
}
