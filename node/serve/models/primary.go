// primary.go has the primary's part: it marks files as ready, and deletes the keys of removed
// models. All that it needs is on the ledger, so a new primary goes on where the old one stopped.

package models

import (
	"context"
	"errors"
	"sync"
	"time"

	"concordat/ledger/kv"
	"concordat/ledger/sealed"
	"concordat/node/serve/http/frontend"
)

// probeTimeout bounds a round of probes of the other nodes. A new connection between sites may take
// four seconds.
const probeTimeout = 5 * time.Second

// runPrimaryRound does one round of the primary's work. On every node it also frees what is left
// over.
func (s *Store) runPrimaryRound(ctx context.Context) error {
	l := s.cfg.Ledger()
	tx := l.Begin()
	defer tx.Release()
	digests, err := votedDigests(tx)
	if err = errors.Join(err, tx.Err()); err != nil {
		return err // a row that cannot be read may name any digest
	}
	s.loaded.evictDigests(func(digest string) bool { return !digests[digest] })
	s.uploads.dropMatching(func(u *pendingUpload) bool {
		return !digests[u.id.digest] || s.cfg.Now().Sub(u.lastActivity).Abs() > uploadIdleTimeout
	})
	if !l.CanReplicate() {
		return nil
	}
	if err := s.updateKeyRows(ctx, tx, digests); err != nil || !tx.Wrote() {
		return err
	}
	// After a conflict or an election, the next round or the next primary does the same.
	_, _ = l.Submit(tx, frontend.SubmitOptions{Awaited: true})
	return nil
}

// updateKeyRows writes what follows from the votes and from the copies that the nodes have.
func (s *Store) updateKeyRows(ctx context.Context, tx *kv.Tx, voted map[string]bool) (err error) {
	unread := keysTable.Each(tx, func(digest string, row keyRow) bool {
		switch {
		case !voted[digest]:
			err = row.replaceRow(tx, digest, keyRow{})
		case row.Copying == nil:
		case s.isOnMajority(ctx, row.Copying.Key.Name):
			err = row.replaceRow(tx, digest, keyRow{Ready: row.Copying})
		case row.Ready != nil && s.files.hasVerifiedCopy(row.Ready.Key.Name) &&
			s.files.isLost(row.Copying.Key.Name):
			// The model is ready, so no upload would ever replace the second file.
			err = row.replaceRow(tx, digest, keyRow{Ready: row.Ready})
		}
		return err == nil
	})
	return errors.Join(unread, err)
}

// isOnMajority reports whether more than half of the voting nodes have a file on their disks.
// During a change of the group that must be true of both groups.
func (s *Store) isOnMajority(ctx context.Context, n sealed.Name) bool {
	voters, outgoing, ok := s.cfg.Nodes.Voters()
	hasMajority := func(nodes []string) bool {
		held, _ := s.probeCopies(ctx, nodes, len(nodes)/2+1, n)
		return held
	}
	return ok && hasMajority(voters) && (len(outgoing) == 0 || hasMajority(outgoing))
}

// probeCopies reports whether at least minCopies of the nodes have a file. It probes all at once,
// and does not wait for those that it does not need. If too few have it, unreachable reports
// whether a node did not respond.
func (s *Store) probeCopies(ctx context.Context, nodes []string, minCopies int,
	n sealed.Name) (held,
	unreachable bool) {
	type probeResult struct {
		holds bool
		err   error
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	results := make(chan probeResult, len(nodes))
	for _, node := range nodes {
		probes.Go(func() {
			holds, err := s.cfg.Nodes.HasModel(ctx, node, n.String())
			results <- probeResult{holds, err}
		})
	}
	copies := 0
	for range nodes {
		a := <-results
		if unreachable = unreachable || a.err != nil; a.holds {
			copies++
		}
		if copies >= minCopies {
			return true, false
		}
	}
	return false, unreachable
}
