package witness

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"concordat/ledger/merkle"
)

const proofFormat = "concordat/fork/v1"

// Proof shows that two roots are not on one history. Judge tells what that means.
type Proof struct {
	Short, Long *Root
	// branch leads from the place of the last leaf under Short to the root of Long. It shows what
	// the longer history had at the length of the shorter one.
	branch *merkle.Branch
}

// proofFile is a Proof as JSON.
type proofFile struct {
	Format string         `json:"format"`
	Short  *Root          `json:"short"`
	Long   *Root          `json:"long"`
	Branch *merkle.Branch `json:"branch"`
}

// ErrAhead: a root is longer than one's own. Only the side with the longer ledger can compare them.
var ErrAhead = errors.New("the other root is of a longer ledger")

// Compare returns nil if another root is on the ledger of this one, and otherwise the proof that it
// is not. own are the edges of that ledger.
func (r *Root) Compare(other *Root, own merkle.Edges) (*Proof, error) {
	p, err := r.findForkProof(other, own)
	if p != nil && (r.earlier != nil || other.earlier != nil) {
		a := r.committedRoot().WithLosses(r.Losses())
		b := other.committedRoot().WithLosses(other.Losses())
		// Prefer a proof between committed roots. Without one, p is all there is.
		if committed, _ := a.findForkProof(b, own); committed != nil {
			return committed, nil
		}
	}
	return p, err
}

func (r *Root) findForkProof(other *Root, own merkle.Edges) (*Proof, error) {
	if other.ID.Seqno > r.ID.Seqno {
		return nil, ErrAhead
	}
	b, err := own.Branch(other.ID.Seqno-1, r.ID.Seqno)
	switch {
	case err != nil:
		return nil, err
	case b.Root() != r.Digest:
		return nil, fmt.Errorf("the ledger files do not have the root of %s", r.ID)
	case b.Edge().Root() == other.Digest:
		return nil, nil
	}
	return &Proof{other, r, b}, nil
}

// ParseProof reads a proof, and checks every signature and branch in it.
func ParseProof(text []byte) (*Proof, error) { return parseFile[Proof](text) }

// Marshal returns the content of a proof's file.
func (p *Proof) Marshal() []byte {
	return encodeFile(proofFile{proofFormat, p.Short, p.Long, p.branch})
}

// UnmarshalJSON implements json.Unmarshaler, with all checks.
func (p *Proof) UnmarshalJSON(text []byte) error {
	var f proofFile
	switch err := json.Unmarshal(text, &f); {
	case err != nil:
		return err
	case f.Format != proofFormat || f.Short == nil || f.Long == nil:
		return fmt.Errorf("%w: it is no proof of format %s", ErrMalformed, proofFormat)
	case !f.Long.coversBranch(f.Branch, f.Short.ID.Seqno-1):
		return invalidError("its branch does not lead to the longer root")
	case f.Branch.Edge().Root() == f.Short.Digest:
		return invalidError("both roots are on one history")
	}
	*p = Proof{f.Short, f.Long, f.Branch}
	return nil
}

// Trust is what the reader of a proof knows from elsewhere. Anybody can make a service of a copy of
// a ledger, with a key of their own, and sign what they like.
type Trust struct {
	Services []string // ids of keys of the service
	Members  []string // ids of members
	Losses   []*Loss  // beside those in the proof
	Accepted []*Loss  // the reader's own, which need no signature
	// Followers has the id of each follower's key in force, by the id of its member. If it is nil,
	// each key that a member ever named counts.
	Followers map[string]string
}

// Knows reports whether the service or a member vouches for a root.
func (t *Trust) Knows(r *Root) bool {
	isReplaced := r.Follower != "" && t.Followers != nil && t.Followers[r.Member] != r.Follower
	return slices.Contains(t.Services, r.Service) || t.knowsMember(r.Member) && !isReplaced
}

// HasAcceptedLoss reports whether the reader accepted the loss of a root.
func (t *Trust) GaveUp(r *Root) bool {
	return slices.ContainsFunc(t.Accepted, func(l *Loss) bool { return l.dropsRoot(r) })
}

func (t *Trust) knowsMember(id string) bool { return id != "" && slices.Contains(t.Members, id) }

// Finding is the meaning of a proof.
type Finding string

// Only Fork accuses the service or its operators.
const (
	Fork          Finding = "fork"
	UnknownSigner Finding = "stranger"     // no known key vouches for a root
	OtherLedger   Finding = "other_ledger" // the two did not begin as one
	Uncommitted   Finding = "uncommitted"  // one may be a signature that an election took back
	Lost          Finding = "accepted_loss"
)

// Verdict is the meaning of a proof, with a sentence for people.
type Verdict struct {
	Finding Finding `json:"finding"`
	Text    string  `json:"text"`
	// Loss is the one that explains the proof, if the finding is Lost.
	Loss *Loss `json:"-"`
}

// Judge tells what the proof means to a reader.
func (p *Proof) Judge(t *Trust) Verdict {
	a, b := p.Short, p.Long
	newVerdict := func(f Finding, format string, args ...any) Verdict {
		return Verdict{Finding: f, Text: fmt.Sprintf(format, args...)}
	}
	sameService := a.Service == b.Service
	known := slices.Contains(t.Services, a.Service) || slices.Contains(t.Services, b.Service)
	switch {
	case !known || !t.Knows(a) || !t.Knows(b):
		return newVerdict(UnknownSigner, "neither a known service nor a known member signed one of the two roots: anybody can make such a root")
	case !sameService && (a.Ledger().IsZero() || a.Ledger() != b.Ledger()):
		return newVerdict(OtherLedger,
			"nothing shows that services %.8s and %.8s began as one ledger",
			a.Service, b.Service)
	case sameService && a.ID.View == b.ID.View:
		return newVerdict(Fork, "service %.8s signed two histories in one view, at %s and at %s",
			a.Service, a.ID, b.ID)
	}
	if l := p.findExplainingLoss(t); l != nil {
		v := newVerdict(Lost,
			"%s accepted that service %.8s goes on without the transactions from %d on",
			l.describeAcceptor(), l.Service, l.From)
		v.Loss = l
		return v
	}
	for _, r := range []*Root{a, b} {
		if !r.Committed() {
			return newVerdict(Uncommitted, "nothing shows that %s of service %.8s was committed: an election may have taken it back", r.ID, r.Service)
		}
	}
	return newVerdict(Fork, "one ledger has two committed histories: %s, and %s", t.describeRoot(a),
		t.describeRoot(b))
}

// describeRoot names a root, and says if only a member vouches for its service.
func (t *Trust) describeRoot(r *Root) string {
	text := fmt.Sprintf("up to %s by service %.8s", r.ID, r.Service)
	switch {
	case slices.Contains(t.Services, r.Service):
	case r.Follower != "":
		text += fmt.Sprintf(" (the word of member %.8s that this is the service, by its follower's key %.8s)", r.Member, r.Follower)
	default:
		text += fmt.Sprintf(" (the word of member %.8s that this is the service)", r.Member)
	}
	return text
}

func (l *Loss) describeAcceptor() string {
	if l.Member == "" {
		return "this organisation"
	}
	return fmt.Sprintf("member %.8s", l.Member)
}

// findExplainingLoss returns an accepted loss that took one root away from the history of the
// other. The reader's own come first.
func (p *Proof) findExplainingLoss(t *Trust) *Loss {
	for i, l := range slices.Concat(t.Accepted, t.Losses, p.Short.Losses(), p.Long.Losses()) {
		counts := i < len(t.Accepted) || t.knowsMember(l.Member)
		if counts && (l.dropsRoot(p.Short) && p.Long.followsLoss(l) || l.dropsRoot(p.Long) &&
			p.Short.followsLoss(l)) {
			return l
		}
	}
	return nil
}

// followsLoss reports whether a root is of the service that went on after a loss, or of a later one
// that the same member followed.
func (r *Root) followsLoss(l *Loss) bool {
	same := func(own *Loss) bool { return bytes.Equal(own.Terms.Marshal(), l.Terms.Marshal()) }
	return r.Service == l.Service || !slices.Contains(l.Services(), r.Service) &&
		r.Member == l.Member && slices.ContainsFunc(r.Losses(), same)
}
