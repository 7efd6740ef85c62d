package dev

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
)

// signAs returns a payload as a request that a caller of the sandbox has signed.
func (p *Page) signAs(caller string, payload []byte) ([]byte, error) {
	cert, err := p.readCert(caller + certSuffix)
	if err != nil {
		return nil, err
	}
	pem, err := p.readCredential(caller + keySuffix)
	if err != nil {
		return nil, err
	}
	key, err := keys.ParsePrivateKeyPEM(pem)
	if err != nil {
		return nil, err
	}
	h := cose.RequestHeader{Kid: keys.CertID(cert.Raw), CreatedAt: cose.UnixSeconds(time.Now())}
	return cose.SignUser(rand.Reader, key, h, payload)
}

// userData is the data that an example needs its caller to have.
type userData struct {
	Caller string          `json:"caller"`
	Data   json.RawMessage `json:"data"`
}

func (p *Page) setUserData(ctx context.Context, u userData) (struct{}, error) {
	cert, err := p.readCert(u.Caller + certSuffix)
	if err != nil {
		return struct{}{}, err
	}
	return struct{}{}, p.SetUserData(ctx, keys.CertID(cert.Raw), u.Data)
}
