package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/node/client"
)

// signRequest returns a payload as the message of a request, signed by its caller.
func (p *Page) signRequest(m *pageRequest, payload []byte) ([]byte, error) {
	target, err := client.Target(m.Path)
	if err != nil {
		return nil, err
	}
	cert, err := p.readCert(m.Caller + certSuffix)
	if err != nil {
		return nil, err
	}
	pem, err := p.readCredential(m.Caller + keySuffix)
	if err != nil {
		return nil, err
	}
	key, err := keys.ParsePrivateKeyPEM(pem)
	if err != nil {
		return nil, err
	}
	h := cose.RequestHeader{
		Kid: keys.CertID(cert.Raw), CreatedAt: cose.UnixSeconds(time.Now()),
		Method: cmp.Or(m.Method, http.MethodGet), Target: target,
	}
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
