package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/ledger/snapshot"
)

// Folders is a Source in the folders of a node. The node may be running.
type Folders struct {
	ledger    []string // its ledger directory, and read-only ones
	snapshots []string
	chunks    []chunkLocation // committed ones, by first seqno
	// ModelDirs have the sealed files of models. They need not exist.
	ModelDirs []string
	KeyringDirs
	// NodeSignatures is as in Job, for VerifyNewestChunk.
	NodeSignatures bool
}

// chunkLocation is a chunk and its folder.
type chunkLocation struct {
	chunk.Name
	dir string
}

// OpenFolders lists the files that are there now.
func OpenFolders(ledgerDirs, snapshotDirs []string) (*Folders, error) {
	f := &Folders{ledger: ledgerDirs, snapshots: snapshotDirs}
	for _, dir := range ledgerDirs {
		names, err := chunk.OS.List(dir)
		if err != nil {
			return nil, fmt.Errorf("a ledger directory: %w", err)
		}
		for _, s := range names {
			if n, ok := chunk.ParseName(s); ok && n.Committed && !n.Recovery && !n.Ignored {
				f.chunks = append(f.chunks, chunkLocation{n, dir})
			}
		}
	}
	slices.SortStableFunc(f.chunks, func(a, b chunkLocation) int {
		return cmp.Compare(a.First, b.First)
	})
	return f, nil
}

// Chunk implements Source.
func (f *Folders) Chunk(_ context.Context, seqno ledger.Seqno) (Object, error) {
	i, _ := slices.BinarySearchFunc(f.chunks, seqno, func(c chunkLocation, s ledger.Seqno) int {
		if c.Last < s {
			return -1
		}
		return 1
	})
	if i == len(f.chunks) {
		return Object{}, fmt.Errorf("a chunk with %d: %w", seqno, ErrNotFound)
	}
	if c := f.chunks[i]; c.First > seqno && (seqno != 1 || !f.chunkStartsLedger(c)) {
		return Object{},
			fmt.Errorf("the entries %d to %d are missing in %s: name the directories that have them too, for instance the read-only ones of the node", seqno, c.First-1, c.dir)
	}
	return statObject(filepath.Join(f.chunks[i].dir, f.chunks[i].String()))
}

// chunkStartsLedger reports whether the ledger begins with this chunk, although its first seqno is
// not 1.
func (f *Folders) chunkStartsLedger(c chunkLocation) bool {
	d, err := chunk.DirOptions{CommittedOnly: true}.Open(c.dir)
	return err == nil && startsLedgerAt(d, c.First)
}

func statObject(path string) (Object, error) {
	info, err := os.Stat(path)
	if err != nil {
		return Object{}, err
	}
	return Object{Name: filepath.Base(path), Size: info.Size()}, nil
}

// LastSeqno implements Source.
func (f *Folders) LastSeqno(context.Context) ledger.Seqno {
	if len(f.chunks) == 0 {
		return 0
	}
	return f.chunks[len(f.chunks)-1].Last
}

// Snapshots implements Source.
func (f *Folders) Snapshots(context.Context) ([]Object, error) {
	var names []snapshot.Name
	for _, dir := range f.snapshots {
		list, err := chunk.OS.List(dir)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, fmt.Errorf("a snapshot directory: %w", err)
		}
		for _, s := range list {
			if n, ok := snapshot.ParseName(s); ok && n.Committed {
				names = append(names, n)
			}
		}
	}
	slices.SortFunc(names, func(a, b snapshot.Name) int {
		switch {
		case a.Seqno > b.Seqno, a.Seqno == b.Seqno && a.Evidence > b.Evidence:
			return -1
		case a == b:
			return 0
		}
		return 1
	})
	out := make([]Object, len(names))
	for i, n := range names {
		out[i].Name = n.String()
	}
	return out, nil
}

// Fetch implements Source. The name must be a listed one.
func (f *Folders) Fetch(_ context.Context, o Object, to io.Writer) error {
	for _, dir := range slices.Concat(f.ledger, f.snapshots, f.ModelDirs) {
		in, err := os.Open(filepath.Join(dir, o.Name))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		_, err = io.Copy(to, in)
		return errors.Join(err, in.Close())
	}
	return fmt.Errorf("%s: %w", o.Name, ErrNotFound)
}

// VerifyNewestChunk checks that the service signed the newest committed chunk or what follows it,
// and so every chunk before. It refuses a ledger of another service at once. For an authority,
// Job.Run does this once it knows the service.
func (f *Folders) VerifyNewestChunk(staging string, service []byte) error {
	if len(f.chunks) == 0 || hasAuthority(service) {
		return nil
	}
	anchor := trustAnchor{service, f.NodeSignatures}
	_, err := fetchAndVerifyEnd(context.Background(), f, f.chunks[len(f.chunks)-1].Name, staging,
		anchor)
	if errors.Is(err, ErrRefused) && f.isTailOf(staging, anchor) {
		return nil
	}
	return err
}

// isTailOf reports whether a service signed what follows the committed chunks.
func (f *Folders) isTailOf(staging string, anchor trustAnchor) bool {
	ctx := context.Background()
	end := f.LastSeqno(ctx)
	rest, err := f.TailAfter(ctx, end)
	if err != nil || rest.Missing == 0 {
		return false
	}
	file, remove, err := stagingPath(staging, tailName)
	if err != nil {
		return false
	}
	defer remove()
	if appendEntries(ctx, f, end+1, rest.Last.Seqno, file) != nil {
		return false
	}
	if _, err := unpackTail(file, end, file+".files"); err != nil {
		return false
	}
	_, err = anchor.verifyChunkEnd(file + ".files")
	return err == nil
}
