package witness

import (
	"errors"
	"fmt"
	"sort"

	"concordat/ledger"
	"concordat/ledger/cose"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
)

// ErrUnproven: a service did not show whether it continues a root.
var ErrUnproven = errors.New("the service does not prove which ledger it continues")

// Successor is a recovered service, which claims to continue a ledger.
type Successor struct {
	// firstEdge is the edge of its first own transaction. It stands for everything before.
	firstEdge *merkle.Branch
	id        ledger.TxID // of that transaction
	edges     merkle.Edges
}

// NewSuccessor verifies the JSON receipt of a service's first own transaction. edges are what the
// service says about earlier ones. They count only as far as they lead to this receipt.
func NewSuccessor(text, serviceCert []byte, edges merkle.Edges) (*Successor, error) {
	v, err := receipt.Verify(text, serviceCert, receipt.Options{})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	if v.Form != receipt.FormJSON || v.Proves != receipt.ProvesTransaction || v.Older > 0 {
		return nil, fmt.Errorf("%w: the receipt is of no transaction of its own", ErrUnproven)
	}
	r, err := receipt.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	begin, err := merkle.EdgeFromPath(v.TxID.Seqno, leafDigest(r.Components), r.Proof)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	return &Successor{begin, v.TxID, edges}, nil
}

// VotedCheckpoint returns the checkpoint that a member keeps who helps to open the service with
// this key id.
func (s *Successor) VotedCheckpoint(service string) Checkpoint {
	return Checkpoint{service, s.id.Seqno, s.id, s.firstEdge.Root(), true}
}

// Candidate returns what the service with this key id proves to an organisation with a root. own
// are as for Root.Missing.
func (s *Successor) Candidate(service string, r *Root, own merkle.Edges) *Candidate {
	return &Candidate{
		Service: service, Began: s.id.Seqno,
		Missing: func() (*Gap, error) { return r.Missing(s, own) },
		Tree: func(last ledger.Seqno) (ledger.Digest, error) {
			tree, err := s.provenTree(last, own)
			if err != nil {
				return ledger.Digest{}, err
			}
			return tree.Root(), nil
		},
	}
}

// provenEdge returns the proven edge of an inherited transaction, with the help of any source.
func (s *Successor) provenEdge(index uint64, source merkle.Edges) (*merkle.Branch, error) {
	b, err := source.Branch(index, s.firstEdge.Index)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	if b.Root() != s.firstEdge.Before().Root() {
		return nil, fmt.Errorf("%w: its tree does not lead to its own signature", ErrUnproven)
	}
	return b.Edge(), nil
}

// provenTree returns the proven tree over the inherited transactions up to last.
func (s *Successor) provenTree(last uint64, own merkle.Edges) (*merkle.Frontier, error) {
	if last == s.firstEdge.Index-1 {
		return s.firstEdge.Before(), nil
	}
	e, err := s.provenEdge(last, own)
	if err != nil {
		if e, err = s.provenEdge(last, s.edges); err != nil {
			return nil, err
		}
	}
	return treeThrough(e), nil
}

// treeThrough returns the tree that ends with the leaf of an edge.
func treeThrough(e *merkle.Branch) *merkle.Frontier {
	f := e.Before()
	f.Append(e.Leaf)
	return f
}

// Gap is what a service lacks: the transactions from From up to a root.
type Gap struct {
	From ledger.Seqno
	// Exact is true if everything before From is proven to be there. That takes the ledger of the
	// root.
	Exact bool
}

// Missing returns what a service lacks of the ledger up to this root, nil for nothing. own are the
// edges of that ledger. They may fail, if it is not at hand.
func (r *Root) Missing(s *Successor, own merkle.Edges) (*Gap, error) {
	// No root covers the signature transaction itself, so another one in its place is no gap.
	if *treeThrough(r.file.End) == *s.firstEdge.Before() {
		return nil, nil
	}
	seen, last := r.file.End.Before(), min(r.ID.Seqno, s.firstEdge.Index)-1
	theirs, err := s.provenTree(last, own)
	if err != nil || *theirs == *seen && s.firstEdge.Index > r.ID.Seqno {
		return nil, err
	}
	if on, _ := r.On(own); on {
		if from, ok := s.findDivergence(theirs, own); ok {
			return &Gap{From: from, Exact: true}, nil
		}
	}
	if first, differs := theirs.Differs(seen); differs {
		return &Gap{From: max(first, 1)}, nil
	}
	return &Gap{From: last + 1}, nil
}

// findDivergence finds the first transaction of own that the service lacks. theirs is its proven
// tree, up to the last transaction that both may have.
func (s *Successor) findDivergence(theirs *merkle.Frontier,
	own merkle.Edges) (from ledger.Seqno, ok bool) {
	same, differs := uint64(0), theirs.Size()-1
	if e, err := own.At(differs); err != nil || *treeThrough(e) == *theirs {
		return differs + 1, err == nil
	}
	for differs-same > 1 {
		middle := same + (differs-same)/2
		a, errOwn := own.At(middle)
		b, errTheirs := s.edges.At(middle)
		switch {
		case errOwn != nil || errTheirs != nil:
			return 0, false
		case a.Root() == b.Root():
			same = middle
		default:
			differs = middle
		}
	}
	// The search trusted the service's edges. Its result is proven here.
	a, errOwn := own.At(differs)
	b, errTheirs := s.provenEdge(differs, s.edges)
	return differs, errOwn == nil && errTheirs == nil && *a.Before() == *b.Before() &&
		a.Leaf != b.Leaf
}

// Earlier returns the services before that of the root which signed its ledger from a seqno on, the
// newest first. It names only those that own, the entries of that ledger, prove.
func (r *Root) Earlier(from ledger.Seqno, own Walk) (list []Reign) {
	for last := (Reign{r.Service, r.ID.Seqno}); len(list) < maxEarlier && from < last.To; {
		before := sort.Search(int(last.To-from), func(i int) bool {
			_, service := findNextSignature(own, from+uint64(i))
			return service == last.Of
		})
		if before == 0 {
			break
		}
		e, service := findNextSignature(own, from+uint64(before)-1)
		if service == "" {
			break
		}
		b, err := LedgerEdges(own).Branch(e.Seqno, r.ID.Seqno)
		if err != nil || !r.coversBranch(b, e.Seqno) || b.Leaf != e.Leaf() {
			break
		}
		last = Reign{service, e.Seqno}
		list = append(list, last)
	}
	return list
}

// findNextSignature returns the first signature from a seqno on, and the id of the service that it
// names. The id is "" if there is none, or if it cannot be read.
func findNextSignature(walk Walk, from ledger.Seqno) (found *ledger.Entry, service string) {
	_ = walk(from, func(e *ledger.Entry) error {
		if !receipt.IsSignature(e.Public.Writes) {
			return nil
		}
		if c, err := receipt.ParseCovering(e.Public.Writes); err == nil {
			if s, err := cose.ParseRoot(c.COSE); err == nil {
				found, service = e, s.Kid
			}
		}
		return errFound
	})
	return found, service
}
