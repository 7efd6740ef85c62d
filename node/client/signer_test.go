package client

import (
	"context"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"concordat/ledger/cose"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
)

// TestAVaultSigns: the service gets a request that verifies, and nothing if the vault refuses or
// signs something else.
func TestAVaultSigns(t *testing.T) {
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), "m",
		keys.ValidForDays(time.Now(), 1))
	fixture.Check(t, err)
	refusal := errors.New("no PIN")
	for what, c := range map[string]struct {
		digest func([]byte) []byte
		err    error
		sent   int64
	}{
		"signs":                {func(d []byte) []byte { return d }, nil, 1},
		"refuses":              {func(d []byte) []byte { return d }, refusal, 0},
		"signs another digest": {func(d []byte) []byte { return make([]byte, len(d)) }, ErrSignature, 0},
	} {
		m, err := VaultMember(cert, func(_ context.Context, s *ToSign) ([]byte, error) {
			if c.err == refusal {
				return nil, refusal
			}
			digest, _ := base64.StdEncoding.DecodeString(s.Value)
			raw, err := key.SignRaw(rand.Reader, c.digest(digest))
			return fmt.Appendf(nil, `{"value":%q}`, base64.RawURLEncoding.EncodeToString(raw)), err
		})
		fixture.Check(t, err)
		s := newTestService(t)
		node, asked := s.node(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if signed, err := cose.ParseGov(body); err != nil ||
				signed.Verify(key.Public()) != nil {
				t.Errorf("%s: %+v %v", what, signed, err)
			}
			respond(200, `{"proposalId":"p","proposalState":"Open"}`)(w, r)
		})
		_, err = s.client(0, node).Vote(t.Context(), m, "p", BallotYes)
		if !errors.Is(err, c.err) || asked.Load() != c.sent {
			t.Errorf("a vault that %s: sent %d, %v", what, asked.Load(), err)
		}
	}
}
