package snapshot

import (
	"fmt"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/ledger/receipt"
)

// verifyReceipt verifies the snapshot's receipt under one of the certificates in a PEM text.
func (s *Snapshot) verifyReceipt(trustedPEM []byte, o receipt.Options) (*receipt.Verdict, error) {
	return keys.TryEach(keys.SplitCertsPEM(trustedPEM), func(one []byte) (*receipt.Verdict, error) {
		service, err := s.resolveService(one)
		if err != nil {
			return nil, err
		}
		v, err := receipt.Verify(s.Proof, service, o)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return v, nil
	})
}

// resolveService returns the certificate of the service that must have made the snapshot. That is
// the trusted one, or for an authority the one that it certified in the snapshot's own tables.
func (s *Snapshot) resolveService(trustedPEM []byte) ([]byte, error) {
	trusted, _ := keys.ParseCertPEM(trustedPEM) // the check of the receipt reports an error
	if !keys.IsAuthority(trusted) {
		return trustedPEM, nil
	}
	if service := keys.CertifiedService(s.authorityEndorsement(), trusted); service != nil {
		return keys.CertPEM(service.Raw), nil
	}
	return nil, fmt.Errorf("%w: it names no service that this authority certified", ErrInvalid)
}

func (s *Snapshot) authorityEndorsement() []byte {
	for _, m := range s.Maps {
		if m.Name != receipt.AuthorityTable {
			continue
		}
		for _, item := range m.Items {
			if string(item.Key) == ledger.SingleKey {
				return []byte(receipt.AuthorityEndorsement(item.Value))
			}
		}
	}
	return nil
}
