package witness_test

import (
	"testing"

	"concordat/ledger/cose"
	"concordat/ledger/witness"
	"concordat/tests/fixture"
)

func (m *member) name(follower *member) *witness.Seal {
	return m.sign(cose.TypeFollowerKey, witness.FollowerKey{Cert: string(follower.cert)}.Marshal())
}

func TestAFollowerSignsRootsForItsMember(t *testing.T) {
	alice, follower, other := newMember(t), newMember(t), newMember(t)
	unsigned := newService(t).write(3).signed()
	seal := follower.sign(cose.TypeRoot, unsigned.Statement().Marshal())
	seal.NamedBy = alice.name(follower)
	root := fixture.Must(witness.Parse(fixture.Must(unsigned.WithSeal(seal))(t).Marshal()))(t)
	fixture.Equal(t, [2]string{root.Member, root.Follower}, [2]string{alice.id, follower.id})

	trust := witness.Trust{Members: []string{alice.id}}
	fixture.Equal(t, trust.Knows(root), true, "a reader without the ledger")
	for key, counts := range map[string]bool{follower.id: true, other.id: false, "": false} {
		trust.Followers = map[string]string{alice.id: key}
		fixture.Equal(t, trust.Knows(root), counts, key)
	}

	payload := witness.FollowerKey{Cert: string(follower.cert)}.Marshal()
	forged := other.name(follower)
	forged.Cert = string(alice.cert)
	for _, by := range []*witness.Seal{
		alice.name(other), alice.sign(cose.TypeProposal, payload), forged,
	} {
		seal.NamedBy = by
		fixture.Fails(t, fixture.Err(unsigned.WithSeal(seal)), "not valid")
	}
}

func TestAFollowerAcceptsNoLossForItsMember(t *testing.T) {
	alice, follower := newMember(t), newMember(t)
	terms := witness.Terms{From: 1, To: 2, Of: "a", Service: "b"}
	seal := follower.sign(cose.TypeLoss, terms.Marshal())
	seal.NamedBy = alice.name(follower)
	fixture.Equal(t, fixture.Must(witness.NewLoss(terms, seal))(t).Member, follower.id)
}

func FuzzParseFollowerKey(f *testing.F) {
	f.Add(witness.FollowerKey{After: 7, Cert: "c\n", Service: "s"}.Marshal())
	f.Add([]byte(`{"after":7,"cert":"a","cert":"b","service":"s"}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if k, err := witness.ParseFollowerKey(payload); err == nil {
			fixture.Equal(t, string(k.Marshal()), string(payload))
		}
	})
}
