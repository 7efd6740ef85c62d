package keyrings

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/js-apps/erasure"
	"concordat/ledger/base/silence"
	"concordat/ledger/keyring"
	"concordat/ledger/kv"
)

const (
	// pollTimeout is how long a node may be silent in a round. A new connection between sites may
	// take four seconds.
	pollTimeout = 5 * time.Second
	// statusTimeout is the same for a client's request, and statusTTL how long the result is
	// cached.
	statusTimeout = 2 * time.Second
	statusTTL     = 250 * time.Millisecond
	// diskTimeout is the time after which a folder that has not answered counts as failed.
	diskTimeout = 30 * time.Second
)

func (k *Keeper) publishStatus(diskErr error) {
	status := keyring.NodeStatus{
		NodeID: k.cfg.NodeID, Loaded: k.ring != nil, DiskError: diskErr != nil,
		Files: k.listVerifiedFiles(), MissingKeys: k.search.dropped,
		Damaged: keyring.Listed(k.folder.damaged), Foreign: keyring.Listed(k.folder.foreign),
	}
	if files := k.served.Load(); files != nil {
		status.Current = new(files.current.name)
	}
	k.status.Store(&status)
}

// listVerifiedFiles never leaves out the newest file of the ledger's own history.
func (k *Keeper) listVerifiedFiles() []keyring.Name {
	tx := k.cfg.Ledger().Begin()
	defer tx.Release()
	record, _ := keyring.ReadRecord(tx)
	all := slices.SortedFunc(maps.Keys(k.folder.verified), keyring.Name.Compare)
	listed := keyring.Listed(all)
	fitting := slices.DeleteFunc(all, func(n keyring.Name) bool {
		return !record.Fits(n) || n.Era > record.Era
	})
	if n := len(fitting); n > 0 && !slices.Contains(listed, fitting[n-1]) {
		listed[len(listed)-2] = fitting[n-1]
	}
	return listed
}

// LocalStatus reads only memory. A node that has not listed its folder yet counts as silent.
func (k *Keeper) LocalStatus() keyring.NodeStatus {
	status := keyring.NodeStatus{NodeID: k.cfg.NodeID, Silent: true}
	if published := k.status.Load(); published != nil {
		status = *published
	}
	if since := k.diskBusySince.Load(); since != nil && k.cfg.Now().Sub(*since) >= diskTimeout {
		status.Silent, status.DiskError = false, true
	}
	return status
}

// Subjects counts those that had a key in the last round, 0 while the node has no keys. It rounds
// down, since the exact number would tell a host which request has added a subject.
func (k *Keeper) Subjects() uint64 {
	const step = 1000
	if keys := k.keys.Load(); keys != nil {
		return keys.Census.Load().Subjects / step * step
	}
	return 0
}

// IsFetching reports whether the service needs a keyring that this node has not stored. Retired
// nodes may have the only copies then.
func (k *Keeper) IsFetching() bool {
	l := k.cfg.Ledger()
	if l == nil {
		return false
	}
	tx := l.Begin()
	defer tx.Release()
	record, _ := keyring.ReadRecord(tx)
	status := k.LocalStatus()
	isStored := slices.ContainsFunc(status.Files, func(n keyring.Name) bool {
		return n.ID == record.ID && n.Era == record.Era
	})
	return record.Ready && (!status.Loaded || !isStored)
}

func trustedNodes(tx *kv.Tx) (ids []string) {
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		if n.Status == tables.NodeTrusted {
			ids = append(ids, id)
		}
	})
	return ids
}

// pollNodes asks all at once, and returns a status for each.
func (k *Keeper) pollNodes(ctx context.Context, ids []string,
	timeout time.Duration) []keyring.NodeStatus {
	nodes := make([]keyring.NodeStatus, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		if id == k.cfg.NodeID {
			nodes[i] = k.LocalStatus()
			continue
		}
		all.Go(func() {
			ctx, timer := silence.WithTimeout(ctx, timeout)
			defer timer.Stop()
			var err error
			if nodes[i], err = k.cfg.Peers.FetchKeyringStatus(ctx, id); err != nil ||
				nodes[i].NodeID != id {
				nodes[i] = keyring.NodeStatus{NodeID: id, Silent: true}
			}
		})
	}
	all.Wait()
	return nodes
}

// pollCache has the result of the last poll for clients. Its lock is held during a poll.
type pollCache struct {
	sync.Mutex
	nodes    []keyring.NodeStatus
	polledAt time.Time
}

func (k *Keeper) pollForClient(ctx context.Context, ids []string) []keyring.NodeStatus {
	cache := &k.polls
	cache.Lock()
	defer cache.Unlock()
	if k.cfg.Now().Sub(cache.polledAt).Abs() >= statusTTL {
		cache.nodes = k.pollNodes(context.WithoutCancel(ctx), ids, statusTimeout)
		cache.polledAt = k.cfg.Now()
	}
	return slices.Clone(cache.nodes)
}

// Status describes the keyring. Unless isLocal, it asks the other trusted nodes. The node must have
// its ledger.
func (k *Keeper) Status(ctx context.Context, isLocal bool) (s keyring.Status, err error) {
	tx := k.cfg.Ledger().Begin()
	s.Enabled = readRule(tx) != nil
	trusted := trustedNodes(tx)
	tx.Release() // before it waits for other nodes
	switch {
	case !s.Enabled:
		return s, nil
	case isLocal:
		s.Nodes = []keyring.NodeStatus{k.LocalStatus()}
	default:
		s.Nodes = k.pollForClient(ctx, trusted)
	}
	if name, _, ok := k.CurrentFile(); ok {
		s.Current = &name
	}
	hasPrivateState := k.cfg.OpenService() != ""
	tx = k.cfg.Ledger().Begin()
	defer tx.Release()
	s.MaxErasures, s.Generation = keyring.MaxGeneration, keyring.ReadGeneration(tx)
	s.Subjects, s.MaxSubjects = k.Subjects(), erasure.MaxSubjects
	if record, ok := keyring.ReadRecord(tx); ok {
		if isLocal && record.Ready && k.keys.Load() == nil {
			s.Nodes[0].Loaded = false // requests get the keys only in the next round
		}
		if s.Record = &record; hasPrivateState {
			addRetention(&s, tx)
		}
	}
	return s, tx.Err()
}

// addRetention says who keeps erasures from being complete.
func addRetention(s *keyring.Status, tx *kv.Tx) {
	r := readRetention(tx, *s.Record, s.Generation)
	s.Erasures = erasure.ReadPuncture(tx, r.newest).Erasures
	s.Completed = erasure.ReadPuncture(tx, r.completed).Erasures
	s.Members, s.ErasedByRecoveries = readMembers(tx), erasure.ErasedByRecoveries(tx)
	for i, member := range s.Members {
		s.Members[i].RetainsSince = r.retainsSince(r.oldestOfMember(member))
		for j, backup := range member.Backups {
			member.Backups[j].RetainsSince = r.retainsSince(r.oldestOf(backup.Files...))
		}
	}
	files := backupFiles(s.Members)
	for i, node := range s.Nodes {
		s.Nodes[i].BackupFiles = keyring.Listed(files)
		s.Nodes[i].RetainsSince = r.retainsSince(r.oldestOfNode(node))
	}
}
