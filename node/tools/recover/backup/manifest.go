// manifest.go reads and writes backup.json. Only a run writes it.

package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"concordat/ledger"
	"concordat/ledger/audit"
)

const (
	// manifestFormat is the format of backup.json.
	manifestFormat = "concordat-backup-1"
	// maxManifest bounds the files that are read whole.
	maxManifest = 64 << 20
)

// backupManifest is the content of backup.json.
type backupManifest struct {
	Format string       `json:"format"`
	Last   string       `json:"last"` // for people
	Point  *audit.Point `json:"point"`
	// Services are the certificates of all services that wrote the ledger, oldest first.
	Services []string `json:"services"`
	// Models are the names of the files of models that were copied.
	Models []string `json:"models,omitempty"`
	// ChunkBytes is the size of all chunks up to Point, 0 if an earlier release copied some.
	ChunkBytes int64 `json:"chunk_bytes,omitempty"`
	snapshotState
	// Tail is where the tail ended. A manifest that an earlier release stored may lack it.
	Tail tailMark `json:"tail,omitzero"`
	// Keyring is nil after a run of an earlier release, which does not look for the record.
	Keyring *keyringMark `json:"keyring,omitempty"`
	// Checksum finds accidents, not forgeries. Earlier releases write none.
	Checksum string `json:"checksum,omitempty"`
}

// readSmallObject reads an object whole.
func readSmallObject(ctx context.Context, from Store, name string) ([]byte, error) {
	in, err := from.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(io.LimitReader(in, maxManifest+1))
	if err == nil && len(b) > maxManifest {
		err = fmt.Errorf("%w: it is too large", ErrRefused)
	}
	if err = errors.Join(err, in.Close()); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

// loadManifest reads backup.json. If there is none, or an error, the manifest is empty. ErrRefused
// means that the file is damaged.
func loadManifest(ctx context.Context, from Store) (*backupManifest, error) {
	b, err := readSmallObject(ctx, from, manifestName)
	if errors.Is(err, ErrNotFound) {
		return &backupManifest{}, nil
	}
	if err != nil {
		return &backupManifest{}, err
	}
	return parseManifest(b)
}

// ClaimedEnd returns how far a backup reaches by its backup.json, or by its tail if it has no
// complete ledger file and so no backup.json yet. Neither is verified.
func ClaimedEnd(ctx context.Context, from Dir) (ledger.TxID, error) {
	m, err := loadManifest(ctx, from)
	if m.Point == nil && err == nil && HasTail(string(from)) {
		return lastIDOfTail(from.objectPath(tailName))
	}
	if m.Point == nil {
		return ledger.TxID{}, cmp.Or(err, fmt.Errorf("%s %w", manifestName, ErrNotFound))
	}
	return cmp.Or(m.Tail.lastID(), m.Point.Last), nil
}

var errLaterFormat = errors.New(manifestName + " has a later format: use the release that wrote it")

func parseManifest(b []byte) (*backupManifest, error) {
	var m backupManifest
	err := json.Unmarshal(b, &m)
	switch {
	case err != nil:
	case m.Checksum != "" && m.Checksum != manifestChecksum(b):
		err = errors.New("its checksum is wrong")
	case m.Checksum != "" && m.Format != manifestFormat:
		return &backupManifest{}, errLaterFormat
	case m.Format != manifestFormat || m.Point == nil:
		err = fmt.Errorf("its format is %.40q, not %s", m.Format, manifestFormat)
	default:
		return &m, nil
	}
	return &backupManifest{}, fmt.Errorf("%w: %w", ErrRefused, err)
}

// manifestChecksum covers all members of a JSON object but itself, and the models, which people may
// edit.
func manifestChecksum(b []byte) string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(b, &members) // the caller has parsed or written it
	delete(members, "checksum")
	delete(members, "models")
	sorted, _ := json.Marshal(members)
	sum := sha256.Sum256(sorted)
	return hex.EncodeToString(sum[:])
}

func (m *backupManifest) save(ctx context.Context, to Store) error {
	m.Format, m.Last = manifestFormat, m.Point.Last.String()
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	m.Checksum = manifestChecksum(b)
	if b, err = json.MarshalIndent(m, "", " "); err != nil {
		return err
	}
	return to.Replace(ctx, manifestName, append(b, '\n'))
}

// loadOrRebuildManifest returns where a run goes on. A lost or damaged backup.json is made again
// from the stored files, since nodes with an archive no longer have the ledger's beginning.
func (j *Job) loadOrRebuildManifest(ctx context.Context) (*backupManifest, error) {
	m, manifestErr := loadManifest(ctx, j.To)
	if manifestErr != nil && !errors.Is(manifestErr, ErrRefused) {
		return nil, manifestErr
	}
	known, err := loadDamage(ctx, j.To)
	if err != nil {
		return nil, err
	}
	if m.Point != nil && !slices.ContainsFunc(known, isOfFile(manifestName)) {
		return m, nil
	}
	if list, err := listChunks(ctx, j.To); err != nil || len(list) == 0 && manifestErr == nil &&
		m.Point == nil {
		return m, err // the first run, or one before the first chunk
	}
	check := &Check{
		From: j.To, Staging: j.Staging, ServiceCert: j.ServiceCert,
		NodeSignatures: j.NodeSignatures, Sources: []Source{j.From},
	}
	c, err := check.scanAndRepair(ctx)
	switch {
	case errors.Is(err, ErrRefused) && c != nil && c.isChainedToEnd():
		return c.deriveManifest(), nil // the run may yet get to the service, and checks that
	case err != nil:
		return nil, fmt.Errorf("%s cannot be made again: %w", manifestName, err)
	case !c.isChainedToEnd():
		return nil, fmt.Errorf("%s cannot be made again: %w", manifestName, c.verdict.Err())
	}
	m = c.deriveManifest()
	if err := m.save(ctx, j.To); err != nil {
		return nil, err
	}
	return m, saveDamage(ctx, j.To, slices.DeleteFunc(c.verdict.Damage, func(d Damage) bool {
		return d.File == manifestName || d.File == certName || d.File == tailName
	}))
}

// deriveManifest returns the manifest of a backup whose whole ledger was audited.
func (c *checkRun) deriveManifest() *backupManifest {
	m := &backupManifest{Point: c.chained, Models: c.verdict.Models}
	m.Keyring = &keyringMark{c.keyringRecordAt(c.chunksEnd())}
	for _, s := range c.chunks {
		m.Services = appendService(m.Services, s.service)
		if !s.Committed {
			m.Tail = tailMark{s.lastID.String(), s.root.Hex()}
			break
		}
		m.ChunkBytes += s.size
		m.addEvidence(s.evidence)
	}
	return m
}
