// rivals.go notices a second service of the ledger among the sources, and proves the fork.

package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/witness"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/internal/running"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// rival is another service of the ledger than that of the memory's root.
type rival struct {
	id         string
	source     *trackedSource
	claim      Claim
	hasPrimary bool
}

// watchRivals stores the proof of each fork that the sources show, where the exchange finds it. Two
// services that have not both committed yet leave no proof, and get their alert here. That waits,
// because a primary that was paused takes a moment to notice its end.
func (x *rootExchange) watchRivals(ctx context.Context, own *witness.Root, c *exchangeResult) {
	since := map[string]time.Time{}
	for _, source := range x.follower.listSources() {
		r := x.findRival(ctx, own, source)
		if r == nil {
			continue
		}
		proven, err := x.storeForkProof(ctx, own, r)
		c.addError(x.memory.ForksDir(), err)
		if proven || !r.hasPrimary {
			continue
		}
		since[r.id] = cmp.Or(x.rivalSince[r.id], time.Now())
		if time.Since(since[r.id]) >= x.opts.AlertTimeout {
			c.alerts = append(c.alerts, alert.New(alert.Fork, "service "+r.id[:8],
				"FORK: service %.8s is open and has a primary, at %s, beside service %.8s. There is no proof yet: tell the other members, and have the operators stop one of the two", r.id, source, own.Service))
		}
	}
	x.rivalSince = since
}

// findRival returns the service of a source if the follower has left it, or if the authority has
// certified it while the followed one still has a primary. Otherwise it returns nil.
func (x *rootExchange) findRival(ctx context.Context, own *witness.Root, s *trackedSource) *rival {
	v, state := x.follower.view.Load(), s.loadState()
	r := &rival{id: verified.KeyID(state.Claim.Service), source: s, claim: state.Claim}
	node, isNode := s.Source.(running.Prober)
	isDown := state.ProbeFault != nil && state.ProbeFault.Kind == Unreachable
	if !isNode || isDown || !r.claim.Open || r.id == own.Service ||
		own.Service != verified.KeyID(v.trustedCert()) {
		return nil
	}
	open := node.ProbePrimary(ctx)
	r.hasPrimary = open != nil && open.ID == r.id
	if v.knowsService(r.claim.Service) {
		return r
	}
	if r.hasPrimary && x.follower.newSearch().Recognizes(open) &&
		x.callAnyNode(ctx, own.Service, checkPrimary) == nil {
		return r
	}
	return nil
}

// storeForkProof reports whether the memory has the proof of a fork with a rival. The certificates
// of both services lie beside it, since no other file has that of a superseded one.
func (x *rootExchange) storeForkProof(ctx context.Context, own *witness.Root,
	r *rival) (proven bool, err error) {
	dir, name := x.memory.ForksDir(), fmt.Sprintf("%s%.8s-%.8s.json", memdir.ForkPrefix, own.Service, r.id)
	trust := x.buildTrust(own, x.files)
	trust.Services = append(trust.Services, r.id)
	if hasForkProof(filepath.Join(dir, name), trust) {
		return true, nil
	}
	proof := x.compareRival(ctx, own, r)
	if proof == nil || proof.Judge(trust).Finding != witness.Fork {
		return false, nil
	}
	for _, cert := range [][]byte{x.follower.view.Load().trustedCert(), r.claim.Service} {
		err = errors.Join(err, jsonfile.Replace(dir, fmt.Sprintf("service-%.8s.pem", verified.KeyID(cert)), firstCert(cert)))
	}
	err = errors.Join(err, jsonfile.Replace(dir, name, proof.Marshal()))
	return err == nil, err
}

// firstCert returns the first block of a PEM text. A source may have added others.
func firstCert(text []byte) []byte {
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return nil
	}
	return keys.CertPEM(cert.Raw)
}

// proofTimeout bounds the comparison with a rival, which takes some dozens of round trips. It is a
// total, so that a rival cannot hold up the exchange of roots.
const proofTimeout = 45 * time.Second

// compareRival returns nil if a rival's commits are on one history with a root, or if it does not
// tell. The next exchange asks again.
func (x *rootExchange) compareRival(ctx context.Context, own *witness.Root,
	r *rival) *witness.Proof {
	ctx, cancel := context.WithTimeout(ctx, proofTimeout)
	defer cancel()
	other, err := x.fetchCommittedRoot(ctx, r)
	if err != nil {
		return nil
	}
	proof, err := own.Compare(other, x.copyEdges())
	if errors.Is(err, witness.ErrAhead) {
		proof, _ = other.Compare(own, x.follower.sourceEdges(ctx, r.source))
	}
	return proof
}

// maxIdleSignatures bounds the search for a signature that follows a transaction. Each election of
// an idle service adds one that does not.
const maxIdleSignatures = 16

var errNoCommittedRoot = errors.New("the source shows no root with commit evidence")

// fetchCommittedRoot returns a rival's newest root that can have commit evidence, with it.
func (x *rootExchange) fetchCommittedRoot(ctx context.Context, r *rival) (*witness.Root, error) {
	node, isNode := r.source.Source.(*Node)
	if !isNode {
		return nil, errNoCommittedRoot
	}
	signature, before, err := x.fetchLastSigned(ctx, r)
	if err != nil {
		return nil, err
	}
	root, err := witness.New(signature, string(firstCert(r.claim.Service)),
		x.follower.sourceEdges(ctx, r.source))
	if err != nil {
		return nil, err
	}
	text, err := node.conn.Load().Client.OwnReceipt(ctx, before.ID())
	if err != nil {
		return nil, err
	}
	return root.WithReceipt(text)
}

// fetchLastSigned returns a rival's last committed transaction, and the signature after it.
func (x *rootExchange) fetchLastSigned(ctx context.Context,
	r *rival) (signature, before *ledger.Entry, err error) {
	for back := range min(maxIdleSignatures, r.claim.Commit.Seqno) {
		e, err := x.fetchEntry(ctx, r.source.Source, r.claim.Commit.Seqno-back)
		switch {
		case err != nil:
			return nil, nil, err
		case parseSignature(e) != nil:
			signature = e
		case signature != nil:
			return signature, e, nil
		}
	}
	return nil, nil, errNoCommittedRoot
}

func (x *rootExchange) fetchEntry(ctx context.Context, s Source,
	seqno ledger.Seqno) (*ledger.Entry, error) {
	run, err := fetchFirstEntry(ctx, s, seqno, x.follower.opts.MaxUnsigned)
	if err != nil {
		return nil, err
	}
	raw, _, err := ledger.Cut(run)
	if err != nil {
		return nil, err
	}
	return ledger.ParseEntry(raw)
}
