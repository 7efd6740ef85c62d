package sandbox

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"io/fs"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
)

// TokenIssuerKey returns the key of the workspace's test issuer. It is made on first use and kept,
// so that tokens outlast a Resume.
func (s *Sandbox) TokenIssuerKey() (*keys.PrivateKey, error) {
	text, err := textfile.ReadBounded(s.commonPath("test_issuer_privk.pem"), textfile.MaxTextSize)
	if err == nil {
		return keys.ParsePrivateKeyPEM(text)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	key, err := keys.Generate(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	text, err = key.PEM()
	if err != nil {
		return nil, err
	}
	return key, s.writeKeyFiles("test_issuer", map[string][]byte{"_privk.pem": text})
}

// TrustTokenIssuer lets the members vote for the keys of an issuer of tokens.
func (s *Sandbox) TrustTokenIssuer(ctx context.Context, name string, keySet map[string]any) error {
	via, err := s.FirstLiveNode()
	if err != nil {
		return err
	}
	return s.PassProposal(ctx, via,
		Action{"set_jwt_issuer", map[string]any{"issuer": name, "jwks": keySet}})
}
