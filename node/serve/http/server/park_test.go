package server

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"testing"

	"concordat/tests/fixture"
)

func TestParkedSessionsGiveUpHalfOfAFullInterface(t *testing.T) {
	h := newPoolFixture(t, poolLimits{Soft: 10, Hard: 12})
	all := h.fill(10, proxy, func(p *sessionSlot) {
		asRegistered(p)
		p.startStream()
		p.addParked(1)
	})
	for _, busy := range all[:4] {
		busy.startStream()
	}
	h.fill(5, proxy, asRegistered)
	fixture.Equal(t, h.enter(proxy), nil)
	for i, p := range all {
		fixture.Equal(t, i < 4 && h.gone[p], false, "a session with another request was evicted")
		p.addParked(-1)
	}
	fixture.Equal(t, h.parked, 0)
}

func TestAParkedStreamIsSentAtOnceAndEndsWithItsClient(t *testing.T) {
	http1 := &http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	for _, client := range []*http.Client{http1, http2Client()} {
		iface, ended := nodeInterface(), make(chan struct{})
		iface.HTTP2 = client != http1
		_, addr := serveOn(t, iface, func(ctx context.Context, s *Session, r *Request,
			resp *Response) {
			resp.Close = !r.HTTP2()
			resp.SetLength(UnknownLength)
			resp.Stream = func(w io.Writer) error {
				defer close(ended)
				ctx, unpark := s.Park(ctx)
				defer unpark()
				_, err := io.WriteString(w, "part")
				<-ctx.Done()
				return err
			}
		})
		resp := fixture.Must(client.Get("https://" + addr))(t)
		fixture.Equal(t, string(fixture.Must(io.ReadAll(io.LimitReader(resp.Body, 4)))(t)), "part")
		resp.Body.Close()
		<-ended
	}
}
