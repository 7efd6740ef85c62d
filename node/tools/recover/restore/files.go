// startfiles.go gives the node the best ledger that the organisation has.

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/foreign"
	"concordat/ledger/chunk"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/recover/recoveryplan"
)

const (
	nodeLedgerDir = founding.NodeDir + "/ledger"
	keyringFolder = "keyring"
)

// ErrLaterService means that the node has a service which has opened after that of the backup.
var ErrLaterService = errors.New("your node has a later service than this backup: run `concordat up`; only if that one is lost too, name your follower's folder as the backup")

// nodeKeyringDir returns the folder in which the organisation's node has its keyring.
func nodeKeyringDir() string {
	if dirs := ownnode.KeyringDirs("."); len(dirs) > 0 {
		return dirs[0]
	}
	return filepath.Join(founding.NodeDir, keyringFolder)
}

// hasLaterService reports whether the node's files show that a later service has opened.
func hasLaterService(ctx context.Context, than lineage.Lineage) bool {
	files, err := chunk.OpenDir(nodeLedgerDir)
	if err != nil {
		return false
	}
	left, _ := lineage.ScanLeftovers(ctx, nodeLedgerDir, files) // it fails only with the context
	return than.Lacks(lineage.ReadLedger(files)) || left.Supersedes(than)
}

func hasLedger(dir string) bool {
	names, _ := foreign.ReadDir(filepath.Join(dir, "ledger"))
	return slices.ContainsFunc(names, func(e fs.DirEntry) bool {
		_, ok := chunk.ParseName(e.Name())
		return ok
	})
}

// listCopies returns the folders with a ledger. The node's is first, so that it stays if it is as
// good as the others.
func (s *Recovery) listCopies() (dirs []string, err error) {
	for _, dir := range []string{founding.NodeDir, s.copy, s.Folder.Profile.Memory, s.fetched} {
		if dir == "" {
			continue
		}
		if dir, err = filepath.Abs(dir); err != nil {
			return nil, err
		}
		if hasLedger(dir) && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs, nil
}

// FetchFollowersCopy brings the ledger of a follower on another machine here, since that is
// usually ahead of the last backup.
func (s *Recovery) FetchFollowersCopy(ctx context.Context, scratch string) {
	memory := s.Folder.Profile.Memory
	if !memdir.IsRemote(memory) || memdir.Of(memory).Refresh(ctx) != nil {
		return // readRemembered warns of a silent one
	}
	s.fetched = filepath.Join(scratch, "follower")
	err := memdir.Of(memory).FetchLedger(ctx, filepath.Join(s.fetched, "ledger"))
	if err != nil {
		s.Warn(fmt.Sprintf("only a part of your follower's ledger was fetched: %v", err))
	}
}

// PrepareLedger makes the checks of `recover plan` with the follower's memory, and gives the node
// the best copy.
func (s *Recovery) PrepareLedger(ctx context.Context) error {
	o := s.Known
	files, err := chunk.OpenDir(filepath.Join(s.copy, "ledger"))
	if err != nil {
		return err
	}
	if hasLaterService(ctx, lineage.ReadLedger(files)) {
		return ErrLaterService
	}
	dirs, err := s.listCopies()
	if err != nil {
		return err
	}
	roots, err := s.readRemembered(ctx)
	if err != nil {
		return err
	}
	// Checkpoints of an interrupted recovery are for `recover approve`, which has the override.
	for _, root := range roots {
		o.Roots = append(o.Roots, root.WithCheckpoints(nil))
	}
	trusted := s.Folder.TrustedCert()
	if _, err := keys.ParseCertsPEM(trusted); err != nil {
		return err
	}
	// A folder that has lost its ledger may still have the keyring.
	for _, dir := range []string{
		nodeKeyringDir(), filepath.Join(s.Folder.Profile.Memory, keyringFolder),
	} {
		if dir, err = filepath.Abs(dir); err != nil {
			return err
		}
		o.Keyrings = append(o.Keyrings, dir)
	}
	plan, err := recoveryplan.SurveyUnderEach(ctx, dirs, &o, trusted)
	if err != nil {
		return err
	}
	s.Warn(plan.Warnings...)
	if plan.Best != nil {
		undone := FindUndone(ctx, s.Folder.Profile, []*recoveryplan.Copy{plan.Best},
			s.KnownDirs)
		for _, line := range undone[plan.Best].Lines() {
			s.Say(line)
		}
	}
	if !plan.Safe {
		return recoveryplan.ErrUnsafe
	}
	s.Best = plan.Best
	return s.placeFiles(ctx)
}

// readRemembered returns the root of the folder's follower, and that of one on another machine.
func (s *Recovery) readRemembered(ctx context.Context) (roots []*witness.Root, err error) {
	dir := s.Folder.Profile.Memory
	memories := []*memdir.Memory{memdir.In(dir)}
	if memdir.IsRemote(dir) {
		memories = append(memories, memdir.Of(dir))
	}
	for _, m := range memories {
		if err := m.Refresh(ctx); err != nil {
			s.Warn(fmt.Sprintf("%v, so the backup is compared only with the last root that you fetched", err))
		}
		found, err := memdir.ReadRoots(m.File())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("the memory of your follower: %w", err)
		}
		roots = append(roots, found...)
	}
	return roots, nil
}

// placeFiles leaves the node its own ledger or the whole best one, whenever the power fails.
func (s *Recovery) placeFiles(ctx context.Context) error {
	own, err := filepath.Abs(nodeLedgerDir)
	if err == nil && s.Best.Ledger != own {
		err = replaceLedger(ctx, s.Best.Ledger)
	}
	if err != nil {
		return err
	}
	for _, name := range []string{"snapshots", "models"} {
		if err := copyMissing(ctx, filepath.Join(s.copy, name),
			filepath.Join(founding.NodeDir, name)); err != nil {
			return err
		}
	}
	return nil
}

// CopyNodeFolder returns a new folder with a copy of the node's.
func CopyNodeFolder() (string, error) {
	dir, err := os.MkdirTemp(".", "recovery-")
	if err != nil {
		return "", err
	}
	return dir, os.CopyFS(filepath.Join(dir, founding.NodeDir), os.DirFS(founding.NodeDir))
}

// replaceLedger keeps the node's former files in a new folder beside its ledger.
func replaceLedger(ctx context.Context, from string) error {
	const partial = nodeLedgerDir + ".partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	if err := copyMissing(ctx, from, partial); err != nil {
		return err
	}
	aside, err := os.MkdirTemp(founding.NodeDir, "before-recovery-")
	if err != nil {
		return err
	}
	if err := os.Rename(nodeLedgerDir, filepath.Join(aside, "ledger")); err != nil {
		return err
	}
	return os.Rename(partial, nodeLedgerDir)
}

// copyMissing copies the files of a folder, if it exists, that another one lacks.
func copyMissing(ctx context.Context, from, to string) error {
	names, err := foreign.ReadDir(from)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range names {
		if _, err := os.Lstat(filepath.Join(to, e.Name())); err == nil || !e.Type().IsRegular() {
			continue
		}
		if err := cmp.Or(ctx.Err(), os.MkdirAll(to, 0o755)); err != nil {
			return err
		}
		if err := copyFile(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return atomicfile.Write(to, f, atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}
