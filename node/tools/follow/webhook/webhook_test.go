package webhook

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"concordat/ledger"
	"concordat/node/tools/follow/feed"
	"concordat/tests/fixture"
)

func TestAddressesOfWebhooks(t *testing.T) {
	hookSecret := []byte("a secret of more than 24 bytes")
	for _, address := range []string{"http://hook.example/secret", "ftp://127.0.0.1", "secret", "https://"} {
		_, err := New(address, hookSecret)
		if !fixture.ErrorContains(err, "must begin with https://") ||
			fixture.ErrorContains(err, "secret") {
			t.Errorf("%s: %v", address, err)
		}
	}
	_, err := New("https://hook.example", []byte("short"))
	fixture.Fails(t, err, "at least 24 bytes")
	s := httptest.NewServer(http.RedirectHandler("/elsewhere", http.StatusTemporaryRedirect))
	defer s.Close()
	hook := fixture.Must(New(s.URL, hookSecret))(t)
	fixture.Fails(t, hook.postLines(t.Context(), []byte(feed.LineStart+`2.1"}`), ledger.TxID{}, false),
		"it answered 307")
}
