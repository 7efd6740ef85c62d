package probe

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"concordat/tests/fixture"
)

// serve returns the address of a server. It has no TLS if maxVersion is 0.
func serve(t *testing.T, maxVersion uint16) string {
	mux := http.NewServeMux()
	for path, size := range map[string]int{"/a": 1, "/notice": 2, "/full": maxBody, "/over": maxBody + 1} {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write(make([]byte, size))
		})
	}
	mux.Handle("/moved", http.RedirectHandler("/a", http.StatusTemporaryRedirect))
	s := httptest.NewUnstartedServer(mux)
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	if maxVersion == 0 {
		s.Start()
	} else {
		s.TLS = &tls.Config{MaxVersion: maxVersion}
		s.StartTLS()
	}
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestOnlyAResponseOverTLSHasAChain(t *testing.T) {
	r := fixture.Must(GetOrNotice(t.Context(), serve(t, tls.VersionTLS13), "/a", "/notice"))(t)
	fixture.Equal(t, len(r.Body), 1)
	fixture.Equal(t, len(r.Chain), 1)

	r = fixture.Must(GetOrNotice(t.Context(), serve(t, 0), "/a", "/notice"))(t)
	fixture.Equal(t, len(r.Body), 2)
	fixture.Equal(t, len(r.Chain), 0)
}

func TestItDemandsTLS13(t *testing.T) {
	_, err := Get(t.Context(), serve(t, tls.VersionTLS12), "/a")
	fixture.Fails(t, err, "protocol version")
	_, err = Get(t.Context(), serve(t, 0), "/a")
	fixture.Fails(t, err, "HTTP response")
}

func TestItFollowsNoRedirect(t *testing.T) {
	for _, version := range []uint16{0, tls.VersionTLS13} {
		_, err := GetOrNotice(t.Context(), serve(t, version), "/moved", "/moved")
		fixture.Fails(t, err, "answers 307")
		fixture.Equal(t, errors.Is(err, ErrNotServed), true)
	}
}

func TestAResponseIsBounded(t *testing.T) {
	address := serve(t, tls.VersionTLS13)
	fixture.Equal(t, len(fixture.Must(Get(t.Context(), address, "/full"))(t).Body), maxBody)
	_, err := Get(t.Context(), address, "/over")
	fixture.Fails(t, err, "is over")
}
