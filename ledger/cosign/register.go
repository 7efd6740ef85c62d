package cosign

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"

	"concordat/ledger"
)

// Reasons why a node does not sign a statement.
var (
	// ErrNotYetCommitted: the statement is about a root that this node does not know to be
	// committed yet. The node may sign it later.
	ErrNotYetCommitted = errors.New("this node does not know yet that the root is committed")
	// ErrMismatch: the statement differs from what this node knows.
	ErrMismatch = errors.New("the statement is not what this node knows of the ledger")
	// ErrRootEvicted: the root is so old that this node has evicted it.
	ErrRootEvicted = errors.New("this node does not remember roots that old")
)

// maxRetainedRoots is how many signatures a node retains: twenty seconds at the fastest pace. If
// more wait for a co-signature, the newest ones count.
const maxRetainedRoots = 1024

// Register holds what a node knows of its committed ledger: the roots that it may co-sign, and the
// nodes trusted at each. It learns of commits in their order, and commits are never taken back. So
// it never signs two roots for one signature transaction (I15 in consensus/DESIGN.md). It is safe
// for concurrent use; the zero value is ready.
type Register struct {
	// A statement is due while lastNeedingCosign > lastCosigned. ObserveSignature raises the first
	// if the signature covers more than statements, and ObserveStatement raises the second.
	// Invariant: roots ascend by seqno, and a recorded root never changes. mu guards all fields.

	mu                sync.Mutex
	trusted           map[string]bool
	group             []string // the same in order; never changed, only replaced
	roots             []committedRoot
	lastSignature     ledger.Seqno // newest committed signature
	statementsSince   int          // statements committed since
	lastCosigned      ledger.Seqno // newest signature of a committed or skipped statement
	lastNeedingCosign ledger.Seqno // newest signature that covers more than statements
}

// committedRoot is a signed root, and the nodes that were trusted at it.
type committedRoot struct {
	Root
	group []string
}

// SetNodeTrusted records the committed status of a node.
func (r *Register) SetNodeTrusted(id string, trusted bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.trusted[id] == trusted || !isNodeID(id) {
		return
	}
	if r.trusted == nil {
		r.trusted = map[string]bool{}
	}
	if trusted {
		r.trusted[id] = true
	} else {
		delete(r.trusted, id)
	}
	r.group = make([]string, 0, len(r.trusted))
	for id := range r.trusted {
		r.group = append(r.group, id)
	}
	slices.Sort(r.group)
}

// ObserveSignature records a committed signature transaction.
func (r *Register) ObserveSignature(root Root) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if root.ID.Seqno <= r.lastSignature {
		return
	}
	if r.lastSignature+uint64(r.statementsSince)+1 != root.ID.Seqno {
		r.lastNeedingCosign = root.ID.Seqno
	}
	r.lastSignature, r.statementsSince = root.ID.Seqno, 0
	if len(r.roots) == maxRetainedRoots {
		r.roots = slices.Delete(r.roots, 0, maxRetainedRoots/4)
	}
	r.roots = append(r.roots, committedRoot{root, r.group})
}

// ObserveStatement records a committed statement.
func (r *Register) ObserveStatement(s *Statement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.statementsSince++
	r.lastCosigned = max(r.lastCosigned, s.Last().Seqno)
}

// NextStatement returns the statement that is due. It is about the signatures since the last
// statement, up to where the group changes. There is none while only statements were signed, so
// that an idle service becomes quiet.
func (r *Register) NextStatement() (s *Statement, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lastNeedingCosign <= r.lastCosigned {
		return nil, false
	}
	s = &Statement{}
	for _, k := range r.roots[r.searchRoots(r.lastCosigned+1):] {
		switch {
		case len(k.group) == 0:
			continue
		case len(s.Roots) == MaxRoots || len(s.Roots) > 0 && !slices.Equal(k.group, s.Nodes):
			return s, true
		}
		s.Roots, s.Nodes = append(s.Roots, k.Root), k.group
	}
	return s, len(s.Roots) > 0
}

// SkipIfGroupLeft gives a statement up if no majority of its nodes is trusted any more, as after a
// recovery, and reports whether it did. Such a statement would hold up all later ones.
func (r *Register) SkipIfGroupLeft(s *Statement) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if checkMajorities(r.trusted, [][]string{s.Nodes}) == nil {
		return false
	}
	r.lastCosigned = max(r.lastCosigned, s.Last().Seqno)
	return true
}

// searchRoots returns the index of the first known signature that is not before a seqno.
func (r *Register) searchRoots(s ledger.Seqno) int {
	return sort.Search(len(r.roots), func(i int) bool { return r.roots[i].ID.Seqno >= s })
}

// CheckStatement returns an error unless this node knows everything in the statement to be true. No
// other statement may be signed.
func (r *Register) CheckStatement(s *Statement) error {
	if err := s.validate(); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.Last().Seqno > r.lastSignature {
		return fmt.Errorf("%w: %v", ErrNotYetCommitted, s.Last())
	}
	at := r.searchRoots(s.First().Seqno)
	for _, root := range s.Roots {
		for at < len(r.roots) && r.roots[at].ID.Seqno < root.ID.Seqno {
			at++
		}
		switch {
		case at == 0 && r.roots[0].ID.Seqno > root.ID.Seqno:
			return fmt.Errorf("%w: %v", ErrRootEvicted, root.ID)
		case r.roots[at].Root != root, !slices.Equal(r.roots[at].group, s.Nodes):
			return fmt.Errorf("%w: %v", ErrMismatch, root.ID)
		}
	}
	return nil
}
