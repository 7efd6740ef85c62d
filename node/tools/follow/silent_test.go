package follow

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"concordat/node/client"
	"concordat/node/tools/follow/guard"
	"concordat/tests/fixture"
)

func TestOnlyASilentNodeIsNamedAndStopsTheMember(t *testing.T) {
	authority, _ := newAuthority(t)
	s := foundRuledService(t)
	next := s.recovered()
	off := httptest.NewTLSServer(nil)
	off.Close()
	booting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"node_id":"a","phase":"waiting"}`)
	}))
	defer booting.Close()
	c := fixture.Must(client.New(client.Options{
		URL: next.serveCertified(authority), ServiceCert: next.ServiceCert, Expired: true,
	}))(t)
	defer c.Close()
	var lines []string
	g := &guard.Guard{
		Memory: guard.NoMemory, Service: c,
		Notify: func(line string) { lines = append(lines, line) },
	}
	g.KnownURLs = []string{
		off.URL, strings.Replace(booting.URL, "http", "https", 1), s.serveCertified(authority),
		s.serveCertified(authority, map[string]any{"primary_id": ""}),
	}
	info := &client.ServiceInfo{Status: "Recovering", Certificate: string(next.ServiceCert)}
	_, silent, err := g.Examine(t.Context(), info, next.Service.ID(), nil)
	fixture.Check(t, err)
	fixture.SlicesEqual(t, silent, []string{"the node at " + off.URL})

	g.KnownURLs = []string{off.URL}
	fixture.Fails(t, fixture.Err(g.Check(t.Context(), info)), guard.ErrUnsafe)
	g.AcceptsSilence = true
	fixture.Must(g.Check(t.Context(), info))(t)
	fixture.SlicesEqual(t, lines, []string{guard.SilenceWarning("the node at " + off.URL)})
}
