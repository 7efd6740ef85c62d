// lead.go has the primary's part: it calls files ready, and deletes the keys of removed models.
// All that it needs is on the ledger, so a new primary goes on where the old one stopped.

package models

import (
	"context"
	"errors"
	"sync"
	"time"

	"concordat/ledger/kv"
	"concordat/ledger/sealed"
	"concordat/node/http/frontend"
)

// askLimit bounds a round of questions to the other nodes.
const askLimit = 2 * time.Second

// lead does one round of the primary's work. On every node it also frees what is left over.
func (s *Store) lead(ctx context.Context) error {
	l := s.cfg.Ledger()
	tx := l.Begin()
	defer tx.Release()
	digests, err := voted(tx)
	if err = errors.Join(err, tx.Err()); err != nil {
		return err // a row that cannot be read may name any digest
	}
	s.loaded.forget(func(digest string) bool { return !digests[digest] })
	s.uploads.drop(func(u *upload) bool {
		return !digests[u.id.digest] || s.cfg.Now().Sub(u.touched).Abs() > abandoned
	})
	if !l.CanReplicate() {
		return nil
	}
	if err := s.settle(ctx, tx, digests); err != nil || !tx.Wrote() {
		return err
	}
	// After a conflict or an election, the next round or the next primary does the same.
	_, _ = l.Submit(tx, frontend.SubmitOptions{Awaited: true})
	return nil
}

// settle writes what follows from the votes and from the copies that the nodes have.
func (s *Store) settle(ctx context.Context, tx *kv.Tx, voted map[string]bool) (err error) {
	unread := keys.Each(tx, func(digest string, row stored) bool {
		switch {
		case !voted[digest]:
			err = row.replace(tx, digest, stored{})
		case row.Copying == nil:
		case s.onMajority(ctx, row.Copying.Key.Name):
			err = row.replace(tx, digest, stored{Ready: row.Copying})
		case row.Ready != nil && s.shelf.holds(row.Ready.Key.Name) &&
			s.shelf.lost(row.Copying.Key.Name):
			// The model is ready, so no upload would ever replace the second file.
			err = row.replace(tx, digest, stored{Ready: row.Ready})
		}
		return err == nil
	})
	return errors.Join(unread, err)
}

// onMajority reports whether more than half of the voting nodes have a file on their disks. During
// a change of the group that must be true of both groups.
func (s *Store) onMajority(ctx context.Context, n sealed.Name) bool {
	voters, outgoing, ok := s.cfg.Nodes.Voters()
	most := func(nodes []string) bool {
		held, _ := s.heldBy(ctx, nodes, len(nodes)/2+1, n)
		return held
	}
	return ok && most(voters) && (len(outgoing) == 0 || most(outgoing))
}

// heldBy reports whether at least so many of the nodes have a file. It asks all at once, and does
// not wait for those that it does not need. If too few have it, silent reports whether a node did
// not answer.
func (s *Store) heldBy(ctx context.Context, nodes []string, least int, n sealed.Name) (held,
	silent bool) {
	type answer struct {
		holds bool
		err   error
	}
	var asked sync.WaitGroup
	defer asked.Wait()
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	answers := make(chan answer, len(nodes))
	for _, node := range nodes {
		asked.Go(func() {
			holds, err := s.cfg.Nodes.HoldsModel(ctx, node, n.String())
			answers <- answer{holds, err}
		})
	}
	copies := 0
	for range nodes {
		a := <-answers
		if silent = silent || a.err != nil; a.holds {
			copies++
		}
		if copies >= least {
			return true, false
		}
	}
	return false, silent
}
