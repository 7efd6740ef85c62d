package memdir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"concordat/ledger"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/jsonfile"
)

// UseEntries parses entries that lie back to back.
func UseEntries(run []byte, use func(*ledger.Entry) error) (err error) {
	for len(run) > 0 && err == nil {
		var raw []byte
		var e ledger.Entry
		if raw, run, err = ledger.Cut(run); err == nil {
			err = e.Parse(raw)
		}
		if err == nil {
			err = use(&e)
		}
	}
	return err
}

// AcceptsCheckpointLoss reports whether the organisation accepted that a service goes on without a
// checkpoint.
func (m *Memory) AcceptsCheckpointLoss(c witness.Checkpoint, service string) bool {
	root, errRoot := m.Root()
	losses, err := m.Losses()
	return errRoot == nil && err == nil && root.Memory(losses).HasAcceptedLoss(c, service)
}

// AddCheckpoint writes a checkpoint beside the root.
func (m *Memory) AddCheckpoint(c witness.Checkpoint) error {
	name := c.Service + ".json"
	if c.Voted {
		name = c.Service + "-voted.json"
	}
	return m.store(filepath.Join(CheckpointsFolder, name), c.Marshal())
}

// LooseCheckpoints reads the checkpoints beside the root, and returns their files too.
func (m *Memory) LooseCheckpoints() (list []witness.Checkpoint, files []string, err error) {
	files, err = jsonfile.List(filepath.Join(m.dir, CheckpointsFolder), 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	for _, file := range files {
		c, err := jsonfile.Read(file, witness.ParseCheckpoint)
		if err == nil {
			list = append(list, *c)
		} else if !errors.Is(err, fs.ErrNotExist) { // else it has just moved into the root's file
			return nil, nil, err
		}
	}
	return list, files, err
}

// RootWithCheckpoints reads the root, and gives it the checkpoints beside it.
func (m *Memory) RootWithCheckpoints() (*witness.Root, error) {
	loose, _, err := m.LooseCheckpoints() // first, because a follower moves them into the root
	if err != nil {
		return nil, err
	}
	root, err := m.Root()
	if err != nil {
		return nil, err
	}
	return root.WithCheckpoints(witness.MergeCheckpoints(root.Checkpoints(), loose...)), nil
}
