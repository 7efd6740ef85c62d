package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"concordat/ledger/cose"
)

// Signer signs a digest with a key that is elsewhere. It returns the form that Prepared.Sign reads.
type Signer func(ctx context.Context, s *ToSign) (signature []byte, err error)

// VaultMember returns a member whose key this process never has. Without a signer, each request
// ends with an error of the type Unsigned.
func VaultMember(cert []byte, by Signer) (*Member, error) {
	id, err := MemberIDOf(cert)
	if err != nil {
		return nil, err
	}
	return &Member{ID: id, Cert: cert, signer: by}, nil
}

// Unsigned is a request that was not sent, because a person has to bring its signature. Finish
// sends it then.
type Unsigned struct {
	*Prepared
	ToSign *ToSign
}

func (u *Unsigned) Error() string {
	return fmt.Sprintf("the %s waits for its signature", u.Type)
}

func (m *Member) sign(ctx context.Context, s Signing, createdAt time.Time) ([]byte, error) {
	if m.key != nil {
		h := cose.RequestHeader{
			Kid: m.ID, Type: s.Type, ProposalID: s.ProposalID,
			CreatedAt: cose.UnixSeconds(createdAt),
		}
		return cose.SignGov(rand.Reader, m.key, h, s.Payload)
	}
	p, what, err := Prepare(m.Cert, s, createdAt)
	if err != nil {
		return nil, err
	}
	if m.signer == nil {
		return nil, &Unsigned{p, what}
	}
	signature, err := m.signer(ctx, what)
	if err != nil {
		return nil, err
	}
	return p.Sign(signature)
}
