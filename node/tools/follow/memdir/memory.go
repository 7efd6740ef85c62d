// Package memdir is the folder memory/ of a follower, which it shares with its member's commands:
// the newest root, checkpoints, accepted losses and the status. The follower may be on another
// machine.
package memdir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/internal/ledgerdir"
	"concordat/node/tools/follow/internal/sourceplan"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/recover/backup"
)

// Names in a follower's folder. Only a Watcher writes the root, forks and status; only a Guard
// writes losses. Both add checkpoints, each in a file, which the Watcher then moves into the root's
// file. So they need no lock.
const (
	memoryFolder       = "memory"
	RootFile           = "root.json"
	StatusFile         = "status.json"
	memoryForks        = "forks"
	memoryLosses       = "losses"
	CheckpointsFolder  = "checkpoints"
	memoryAcknowledged = "acknowledged.json"
	memoryKeyrings     = "declared-keyrings.json"
	memoryRecovered    = "acknowledged-recovery.json"
)

// Memory is where an organisation keeps how far it has seen the ledger.
type Memory struct {
	dir, root string // folder, and the name of the root's file in it
	ledger    string // folder of the follower's copy, "" for none
	// remote is set if dir is the mirror of a follower on another machine.
	remote   remoteFollower
	isSilent bool
}

// In returns the memory in a follower's folder.
func In(dir string) *Memory {
	return &Memory{
		dir: filepath.Join(dir, memoryFolder), root: RootFile,
		ledger: filepath.Join(dir, ledgerdir.Folder),
	}
}

// At returns the memory that a person names: a follower's folder, or the file of a root.
func At(path string) (*Memory, error) {
	info, err := os.Stat(path)
	switch {
	case IsRemote(path):
		return Of(path), nil
	case err != nil:
		return nil, err
	case info.IsDir():
		return In(path), nil
	}
	return &Memory{dir: filepath.Dir(path), root: filepath.Base(path)}, nil
}

// File returns the path of the root.
func (m *Memory) File() string { return filepath.Join(m.dir, m.root) }

// Replace writes one of the files that only the follower writes, durably.
func (m *Memory) Replace(name string, content []byte) error {
	return jsonfile.Replace(m.dir, name, content)
}

// ForksDir returns the folder of the proofs that the follower found.
func (m *Memory) ForksDir() string { return filepath.Join(m.dir, memoryForks) }

// MakeGuardFolders makes the folders in which a Guard writes. Otherwise a command of root would
// make them, and a follower with a user of its own could not read or remove the files in them.
// If the memory cannot be written, the next root raises an alert.
func (m *Memory) MakeGuardFolders() {
	for _, name := range []string{memoryLosses, CheckpointsFolder} {
		_ = os.MkdirAll(filepath.Join(m.dir, name), 0o755)
	}
}

// Root reads the newest root. The error is fs.ErrNotExist if there is none yet.
func (m *Memory) Root() (*witness.Root, error) { return jsonfile.Read(m.File(), witness.Parse) }

// DamagedMemoryError returns the error with which a follower refuses a memory that it cannot read.
func DamagedMemoryError(err error) error {
	return fmt.Errorf("%w: the memory: %w: put a good copy of it there, or remove it to forget how far the ledger had come", sourceplan.ErrRefused, err)
}

// Losses reads the losses that the organisation accepted, the oldest first.
func (m *Memory) Losses() (list []*witness.Loss, err error) {
	files, err := jsonfile.List(filepath.Join(m.dir, memoryLosses), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, file := range files {
		l, err := jsonfile.Read(file, witness.ParseLoss)
		if err != nil {
			return nil, err
		}
		list = append(list, l)
	}
	slices.SortFunc(list, func(a, b *witness.Loss) int { return cmp.Compare(a.At, b.At) })
	return list, err
}

// FindAcceptedLoss returns the loss with which a service may go on without the end of a root, or
// nil.
func FindAcceptedLoss(losses []*witness.Loss, r *witness.Root, service string) *witness.Loss {
	for _, l := range losses {
		if l.Service == service && l.Of == r.Service && l.From <= r.ID.Seqno && l.To >= r.ID.Seqno {
			return l
		}
	}
	return nil
}

// WriteLoss records a loss, and returns its file. A service may lack the ends of several others.
func (m *Memory) WriteLoss(l *witness.Loss) (string, error) {
	name := filepath.Join(memoryLosses, l.Service+".json")
	if old, err := jsonfile.Read(filepath.Join(m.dir, name), witness.ParseLoss); err == nil &&
		old.Of != l.Of {
		name = filepath.Join(memoryLosses, l.Service+"-"+l.Of+".json")
	}
	return filepath.Join(m.dir, name), m.store(name, l.Marshal())
}

// AcceptsLoss reports whether the organisation accepted that a service goes on without the
// transactions from a seqno on. It is for Options.AcceptsLoss.
func (m *Memory) AcceptsLoss(service string, from ledger.Seqno) bool {
	r, errRoot := m.Root()
	losses, err := m.Losses()
	if errRoot != nil || err != nil {
		return false
	}
	l := FindAcceptedLoss(losses, r, service)
	return l != nil && l.From <= from
}

// errNoCopy: the memory is a root alone.
var errNoCopy = errors.New("the follower's copy of the ledger is not here")

// Walk reads the follower's copy. It opens only a few files at a time.
func (m *Memory) Walk() witness.Walk {
	if m.remote != "" && !m.isSilent {
		return m.remote.walk
	}
	if m.ledger == "" {
		return func(ledger.Seqno, func(*ledger.Entry) error) error { return errNoCopy }
	}
	return ledgerdir.Dirs{Paths: []string{m.ledger}}.WalkEntries
}

// Edges returns the edges of the follower's copy.
func (m *Memory) Edges() merkle.Edges { return witness.LedgerEdges(m.Walk()) }

// IsFollowerDir reports whether a folder is a follower's.
func IsFollowerDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, macstore.Folder, macstore.LockName))
	return err == nil
}

// Verify audits a follower's folder as a backup. Its ledger must have the remembered root, or the
// last files could be missing.
func Verify(dir string, c *backup.Check) (*backup.Verdict, error) {
	m := In(dir)
	root, err := m.Root() // first, because the follower may run
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", backup.ErrRefused, err)
	}
	v, err := c.VerifyLedger(m.ledger)
	if errors.Is(err, backup.ErrRefused) {
		err = fmt.Errorf("%w; if the follower crashed, run it once, which needs no node; otherwise stop it and remove follow/state in its folder, so that it fetches the damaged part again", err)
	}
	if err == nil && len(v.Damage) > 0 {
		d := v.Damage[0]
		return nil, fmt.Errorf("%w: %q: %s: let the follower run with a node that has the keyring, and remove what others have put into that folder", backup.ErrRefused, d.File, d.Reason)
	}
	if err != nil || root == nil {
		return v, err
	}
	if on, _ := root.On(m.Edges()); !on || v.Last.Seqno < root.ID.Seqno {
		return nil, fmt.Errorf("%w: the ledger here ends at %s, and lacks the root at %s in %s: let the follower catch up, or tell you why it cannot", backup.ErrRefused, v.Last, root.ID, m.File())
	}
	return v, nil
}

// ReadRoots reads the roots at a path that a person names: the file of one, a follower's folder, or
// a folder in which followers exchange theirs.
func ReadRoots(path string) (roots []*witness.Root, err error) {
	m, err := At(path)
	if err == nil {
		err = m.Refresh(context.Background())
	}
	if err != nil {
		return nil, err
	}
	if root, err := m.RootWithCheckpoints(); err == nil {
		others, err := FindOtherRoots(path)
		if err != nil {
			return nil, err
		}
		return append([]*witness.Root{root}, others...), nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	files, err := jsonfile.List(path, 1)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		if !mayBeRoot(file) {
			continue
		}
		r, err := jsonfile.Read(file, witness.Parse)
		if err != nil {
			return nil, err
		}
		roots = append(roots, r)
	}
	if len(roots) == 0 {
		return nil, fmt.Errorf("%s has no root", path)
	}
	return roots, nil
}

// FindOtherRoots returns the roots in a folder that looks like a follower's or a backup, without
// that follower's own. Anybody can make a shared folder look so, and must hide no root by that.
func FindOtherRoots(dir string) (roots []*witness.Root, err error) {
	// dir may be a file. An unreadable folder in it, such as lost+found, hides only its own files.
	files, err := jsonfile.List(dir, 1, backup.DataFolders...)
	if errors.Is(err, jsonfile.ErrTooManyFiles) {
		return nil, err
	}
	for _, file := range files {
		if !mayBeRoot(file) || file == In(dir).File() {
			continue
		}
		if r, err := jsonfile.Read(file, witness.Parse); err == nil {
			roots = append(roots, r)
		}
	}
	return roots, nil
}

func mayBeRoot(file string) bool {
	return !strings.HasPrefix(filepath.Base(file), ForkPrefix) &&
		filepath.Base(filepath.Dir(file)) != CheckpointsFolder
}

// ForkPrefix begins the names of proofs.
const ForkPrefix = "fork-"
