// signer.go chooses the key with which a follower speaks for its member.

package follow

import (
	"context"
	"errors"
	"fmt"

	"concordat/governance/followerkey"
	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/ledger/witness"
	"concordat/node/client"
)

// The values of Status.SignsWith.
const (
	SignsWithOwnKey    = "follower_key"
	SignsWithVotingKey = "member_key"
)

// signer is the follower's own key, or else its member's.
type signer struct {
	key *client.Member
	// namedBy is the member's message that names the follower's key, nil for the member's own.
	namedBy *witness.Seal
}

func (s *signer) seal(ctx context.Context, kind string, payload []byte) (*witness.Seal, error) {
	seal, err := s.key.Seal(ctx, kind, payload)
	if err == nil {
		seal.NamedBy = s.namedBy
	}
	return seal, err
}

// kind returns the value of Status.SignsWith.
func (s *signer) kind() string {
	switch {
	case s == nil:
		return ""
	case s.namedBy != nil:
		return SignsWithOwnKey
	}
	return SignsWithVotingKey
}

// chooseSigner returns the key that counts at the end of the follower's copy. It reads the file
// again when the member names another one. Without a key it returns nil, and the reason if the
// follower is meant to have one. Any goroutine may call it.
func (w *Watcher) chooseSigner() (*signer, error) {
	m := w.opts.Member
	if m == nil {
		return nil, nil
	}
	mayLoad := w.opts.LoadVotingKey != nil && w.hasCaughtUp() // before the state is read
	own, why := w.loadOwnKey()
	switch {
	case own != nil:
		return own, nil
	case m.Signs() || mayLoad:
		if voter, err := w.loadVoter(); err == nil {
			return &signer{key: voter}, nil
		}
	case !w.opts.VotingKeyIsAbsent && !w.opts.KeyFile.Exists():
		return nil, nil
	}
	return nil, fmt.Errorf("the follower can neither check in nor approve a recovery without the member's voting key: %w", why)
}

// loadVoter returns the member with its voting key or its signer.
func (w *Watcher) loadVoter() (*client.Member, error) {
	switch {
	case w.opts.Member.Signs():
		return w.opts.Member, nil
	case w.opts.LoadVotingKey != nil:
		voter, err := w.opts.LoadVotingKey()
		if err != nil || voter.ID == w.memberID() { // the files change when keys are rotated
			return voter, err
		}
	}
	return nil, errors.New("that takes the member's voting key")
}

// hasCaughtUp reports whether the copy has reached what its sources first claimed. Until then its
// state is history, in which the follower may have had no key yet.
func (w *Watcher) hasCaughtUp() bool {
	p := w.follower.Progress()
	if p.Head.IsZero() {
		return false
	}
	w.firstTarget.CompareAndSwap(0, p.Target.Seqno)
	return p.Head.Seqno >= w.firstTarget.Load()
}

func (w *Watcher) loadOwnKey() (*signer, error) {
	var key followerkey.Key
	var hasRule, isNamed bool
	var memberCert string
	w.follower.State(func(tx *kv.Tx) {
		hasRule = followerkey.HasRule(tx)
		key, isNamed = followerkey.InForce(tx, w.memberID())
		memberCert, _ = tables.MemberCerts.PEM(tx, w.memberID())
	})
	switch last := w.ownKey.Load(); {
	case !hasRule:
		return nil, followerkey.ErrNoRule
	case !isNamed:
		return nil, errors.New("it has no key of its own, which `concordat gov follower-key` names")
	case last != nil && last.key.ID == key.ID:
		return last, nil
	}
	loaded, err := w.opts.KeyFile.Load(key.Cert)
	if err != nil {
		return nil, fmt.Errorf("%w: bring that key, or name a new one with `concordat gov follower-key`", err)
	}
	own := &signer{loaded, &witness.Seal{Cert: memberCert, Message: key.Message}}
	w.ownKey.Store(own)
	return own, nil
}
