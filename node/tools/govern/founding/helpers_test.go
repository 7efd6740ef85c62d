package founding

import (
	"context"
	"strings"
	"sync"
	"testing"

	"concordat/node/attest/platform"
	"concordat/node/attest/virtual"
	"concordat/node/client"
	"concordat/tests/fixture"
)

type cardHolder struct {
	Card
	member *client.Member
}

// organisations are made once, since recovery keys take long.
var organisations = sync.OnceValues(func() (list []cardHolder, err error) {
	for _, name := range []string{"alice", "bob", "eve"} {
		id, _, err := generateKeys(name, generateRSAKey)
		if err != nil {
			return nil, err
		}
		key, cert, err := generateIdentity(name)
		if err != nil {
			return nil, err
		}
		m, err := client.NewMember(cert, key)
		if err != nil {
			return nil, err
		}
		id.MemberCert = string(cert)
		card, err := signCard(context.Background(), id, m)
		if err != nil {
			return nil, err
		}
		list = append(list, cardHolder{*card, m})
	}
	return list, nil
})

func people(t testing.TB) (alice, bob, eve cardHolder) {
	list := fixture.Must(organisations())(t)
	return list[0], list[1], list[2]
}

const testConstitution = "// the rules"

// newCharter has alice, who founds, and bob.
func newCharter(t testing.TB) *Charter {
	alice, bob, _ := people(t)
	return &Charter{
		Founder: "alice", Address: "alice.example:8000", Threshold: 2, Rules: DefaultRules(),
		Constitution: DigestOf(testConstitution), Cards: []Card{alice.Card, bob.Card},
		Code: Code{
			Platform: platform.Virtual, Measurement: virtual.Measurement,
			HostData: strings.Repeat("ab", 32),
		},
	}
}

// changed returns the card that a member signs after a change, valid or not.
func (o cardHolder) changed(t testing.TB, change func(*Identity)) Card {
	id := o.Identity
	change(&id)
	return Card{id, fixture.Must(sign(context.Background(), o.member, typeCard, id))(t)}
}
