package connection

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"concordat/tests/fixture"
)

func TestAChosenDiallerReplacesGos(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	conf := server.Client().Transport.(*http.Transport).TLSClientConfig
	open := func() (*tls.Conn, error) {
		return OpenTLS(t.Context(), conf, server.Listener.Addr().String())
	}
	fixture.Check(t, fixture.Must(open())(t).Close())

	refused := errors.New("refused by the chosen dialler")
	Use(func(context.Context, string, string) (net.Conn, error) { return nil, refused })
	defer chosen.Store(nil)
	fixture.Fails(t, fixture.Err(open()), refused)
}
