// Package founding takes organisations from nothing to an open service, with no file edited.
//
// Each organisation makes a Card with its public keys. One of them, the founder, puts all cards
// into a Charter, signs it as an Invitation, and starts the first node. All then read the ledger of
// that service from its first entry, and compare it with the charter. While the two agree, they
// become active, and vote for the one proposal that the charter describes.
//
// After the opening the ledger takes the place of the charter. An organisation that comes later, or
// has lost its disks, reads the Present from it.
//
// Cards, charters and the record of a ledger are pure. A Folder has an organisation's files, and a
// session talks to the service.
package founding

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"concordat/governance/organisation"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// MaxCardBytes bounds the file of a card.
const MaxCardBytes = 32 << 10

// Identity is the public part of an organisation. The keys are PEM.
type Identity organisation.Identity

// Card is an identity that its member signed.
type Card struct {
	Identity  `json:"card"`
	Signature []byte `json:"signature"`
}

// ValidateName refuses what cannot be the name of a member.
func ValidateName(name string) error {
	if !organisation.IsName(name) {
		return fmt.Errorf("the name %.50q: want at most 40 letters, digits, dots and dashes, as in bank-a", name)
	}
	return nil
}

func signCard(ctx context.Context, id Identity, by *client.Member) (*Card, error) {
	signature, err := sign(ctx, by, typeCard, id)
	if err != nil {
		return nil, err
	}
	c := &Card{id, signature}
	return c, c.verify()
}

// ParseCard reads a card and verifies it.
func ParseCard(text []byte) (*Card, error) {
	c := &Card{}
	if err := decodeStrictly(text, MaxCardBytes, c); err != nil {
		return nil, fmt.Errorf("this is no card of `concordat init member`: %w",
			MalformedError{err})
	}
	if err := c.verify(); err != nil {
		return nil, fmt.Errorf("%w: ask its member for the card again", err)
	}
	return c, nil
}

// Marshal returns the content of a card's file.
func (c *Card) Marshal() []byte { return encodeFile(c) }

func (c *Card) verify() error {
	if err := ValidateName(c.Name); err != nil {
		return err
	}
	if _, err := c.keyIDs(); err != nil {
		return fmt.Errorf("the card of %s: %w", c.Name, err)
	}
	if err := verifySignature(c.Signature, c.MemberCert, typeCard, c.Identity); err != nil {
		return fmt.Errorf("the card of %s: %w", c.Name, err)
	}
	return nil
}

// Fingerprint names the identity in a form that people compare.
func (id Identity) Fingerprint() string { return organisation.Identity(id).Fingerprint() }

// MemberID returns the id that the service gives to the member of a verified card.
func (id Identity) MemberID() string { return certID(id.MemberCert) }

// IsHybrid reports whether the recovery key is hybrid.
func (id Identity) IsHybrid() bool { return keys.IsHybridPEM([]byte(id.RecoveryKey)) }

func (id Identity) operatorID() string { return certID(id.OperatorCert) }

// certID returns "" for a text that is no certificate.
func certID(text string) string {
	id, _ := client.MemberIDOf([]byte(text))
	return id
}

// keyIDs returns the ids of the three keys. Each text must have its key and nothing else, so that
// no private key travels with it.
func (id Identity) keyIDs() ([]string, error) {
	var ids []string
	for _, text := range []string{id.MemberCert, id.OperatorCert} {
		cert, err := keys.ParseCertPEM([]byte(text))
		if err != nil {
			return nil, err
		}
		if _, err := keys.CertKey(cert); err != nil {
			return nil, err
		}
		if string(keys.CertPEM(cert.Raw)) != text {
			return nil, errors.New("there is other text with a certificate")
		}
		ids = append(ids, keys.CertKeyID(cert))
	}
	key, err := keys.ParseRecipientPEM([]byte(id.RecoveryKey))
	if err != nil {
		return nil, fmt.Errorf("the recovery key: %w", err)
	}
	if string(keys.PublicPEM(key.SPKI())) != id.RecoveryKey {
		return nil, errors.New("there is other text with the recovery key")
	}
	return append(ids, keys.NodeID(key.SPKI())), nil
}

// verifyCards verifies each card, and refuses a name or a key that appears twice. With either, one
// organisation would count as two.
func verifyCards(cards []Card) error {
	names, owners := map[string]bool{}, map[string]string{}
	for i := range cards {
		c := &cards[i]
		if err := c.verify(); err != nil {
			return err
		}
		if names[strings.ToLower(c.Name)] {
			return fmt.Errorf("two cards have the name %s: give each member's card once", c.Name)
		}
		names[strings.ToLower(c.Name)] = true
		ids, _ := c.keyIDs() // it is verified
		for _, id := range ids {
			if other, ok := owners[id]; ok {
				return fmt.Errorf("the cards of %s and %s have the same key: each member makes its own with `concordat init member`", other, c.Name)
			}
			owners[id] = c.Name
		}
	}
	return nil
}
