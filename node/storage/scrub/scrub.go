// Package scrub reads a node's old files again, mends those that are damaged or missing, and
// reports the rest. docs/spec/storage.md has the rules.
//
// No copy is trusted. It is written beside the ledger, read back and verified, and only then takes
// the place of the bad file, which stays under another name. The package starts no goroutine.
package scrub

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
)

const (
	// roundInterval is how often the folders are listed, and suspects are checked.
	roundInterval = 5 * time.Second
	// sliceTimeout is how long a pass goes on before the next round.
	sliceTimeout = time.Minute
	// maxRetryDelay bounds the backoff between attempts to mend a file.
	maxRetryDelay = time.Minute
	// maxSuspects bounds the failed reads that wait for a round. Clients can cause them.
	maxSuspects = 16
)

// Config has what a Scrubber needs.
type Config struct {
	Ledger    Ledger
	Snapshots Snapshots
	// Interval is the least time from the beginning of one pass over all files to the next.
	Interval time.Duration
	// Percent is the part of the time in which the scrubber works, from 1 to 100.
	Percent uint64
	Log     *slog.Logger
}

// Scrubber finds and mends damage. One goroutine calls Run, and any may call the other methods.
type Scrubber struct {
	cfg Config

	// Owned by Run.
	pacer    pacer
	queue    []File // the rest of the present pass
	nextPass time.Time
	missing  []File             // in the last round
	stamps   map[File]fileStamp // likewise

	mu struct {
		sync.Mutex
		damaged         map[File]*retryState
		suspects        []ledger.Seqno
		suspectSnapshot string // its name, "" for none
	}
}

// retryState says when to try a damaged file again. Run owns it.
type retryState struct {
	backoff retry.Backoff
	at      time.Time
}

// New returns a Scrubber that knows of no damage.
func New(c Config) *Scrubber {
	s := &Scrubber{cfg: c, pacer: pacer{percent: c.Percent}}
	s.mu.damaged = map[File]*retryState{}
	return s
}

// Run works until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	retry.Every(ctx, min(s.cfg.Interval, roundInterval), s.runRound)
}

// Suspect has the file of an entry checked in the next round.
func (s *Scrubber) Suspect(seqno ledger.Seqno) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.suspects) < maxSuspects && !slices.Contains(s.mu.suspects, seqno) {
		s.mu.suspects = append(s.mu.suspects, seqno)
	}
}

// SuspectSnapshot has a snapshot checked in the next round.
func (s *Scrubber) SuspectSnapshot(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.suspectSnapshot = name
}

// Damaged returns the files that could not be mended, by name.
func (s *Scrubber) Damaged() []File {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedFunc(maps.Keys(s.mu.damaged), compareFiles)
}

func compareFiles(a, b File) int { return cmp.Compare(a.Name, b.Name) }

// HasLedgerDamage reports whether a ledger file is among them, here or in the archive.
func (s *Scrubber) HasLedgerDamage() bool {
	return slices.ContainsFunc(s.Damaged(), func(f File) bool { return f.Place != InSnapshots })
}

// runRound checks what is urgent, and then goes on with the pass.
func (s *Scrubber) runRound(ctx context.Context) {
	s.pacer.resume()
	chunks := s.cfg.Ledger.list()
	snapshots, lost := s.cfg.Snapshots.list()
	for _, f := range s.takeUrgent(chunks, append(chunks.gaps, lost...)) {
		s.scrubFile(ctx, f)
	}
	began := time.Now()
	if len(s.queue) == 0 && !began.Before(s.nextPass) {
		s.queue, s.nextPass = append(chunks.localFiles(), snapshots...), began.Add(s.cfg.Interval)
		// In a fixed order, a node that often restarts would never reach the last files.
		rand.Shuffle(len(s.queue), func(i, k int) {
			s.queue[i], s.queue[k] = s.queue[k], s.queue[i]
		})
	}
	for ; len(s.queue) > 0 && time.Since(began) < sliceTimeout; s.queue = s.queue[1:] {
		s.scrubFile(ctx, s.queue[0])
	}
	_ = s.pacer.rest(ctx) // Run checks ctx
}

// takeUrgent returns the files that cannot wait for the pass. A file must be missing in two rounds,
// because a listing can overlook one that is being renamed or moved.
func (s *Scrubber) takeUrgent(chunks listing, missing []File) []File {
	urgent := append(s.Damaged(), s.findChanged(chunks.localFiles())...)
	for _, f := range missing {
		if slices.Contains(s.missing, f) {
			urgent = append(urgent, f)
		}
	}
	s.missing = missing
	s.mu.Lock()
	suspects, snapshot := s.mu.suspects, s.mu.suspectSnapshot
	s.mu.suspects, s.mu.suspectSnapshot = nil, ""
	s.mu.Unlock()
	if snapshot != "" {
		urgent = append(urgent, File{Name: snapshot, Place: InSnapshots})
	}
	for _, seqno := range suspects {
		if f, ok := chunks.fileOf(seqno); ok {
			urgent = append(urgent, f)
		}
	}
	slices.SortFunc(urgent, compareFiles)
	return slices.Compact(urgent)
}

// fileKind is Ledger or Snapshots.
type fileKind interface {
	// verify reads a file whole. One that is gone is no error here: list decides that.
	verify(f File, pace func(bytes int) error) error
	// mend puts a verified copy in its place.
	mend(ctx context.Context, f File, pace func(bytes int) error) error
}

// scrubFile verifies a file, and mends it if need be.
func (s *Scrubber) scrubFile(ctx context.Context, f File) {
	s.mu.Lock()
	known := s.mu.damaged[f]
	s.mu.Unlock()
	if ctx.Err() != nil || known != nil && time.Now().Before(known.at) {
		return
	}
	var kind fileKind = &s.cfg.Ledger
	if f.Place == InSnapshots {
		kind = &s.cfg.Snapshots
	}
	pace := func(bytes int) error { return s.pacer.count(ctx, bytes) }
	fault, err := errMissing, error(nil)
	if !slices.Contains(s.missing, f) {
		fault = kind.verify(f, pace)
	}
	if fault != nil && ctx.Err() == nil {
		err = kind.mend(ctx, f, pace)
	}
	if err == nil && (fault != nil || known != nil) && f.Place != InSnapshots {
		err = s.cfg.Ledger.adopt(f) // the operator may have mended it
	}
	if ctx.Err() == nil {
		s.recordResult(f, known, fault, err)
	}
	_ = s.pacer.rest(ctx) // the next call checks ctx
}

// recordResult notes what was wrong with a file, and why it could not be mended.
func (s *Scrubber) recordResult(f File, known *retryState, fault, err error) {
	switch {
	case err != nil && known == nil:
		s.cfg.Log.Warn("a file is damaged or missing, and could not be mended: "+f.Remedy(),
			"file", f.Name, "in", f.Place, "because", fault, "err", err)
		known = &retryState{backoff: retry.Backoff{
			Min: time.Second, Max: min(s.cfg.Interval, maxRetryDelay),
		}}
	case err == nil && fault != nil:
		s.cfg.Log.Warn("a damaged or missing file was replaced: check its storage",
			"file", f.Name, "in", f.Place, "because", fault)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.mu.damaged, f)
		return
	}
	known.at, s.mu.damaged[f] = time.Now().Add(known.backoff.Next()), known
}
