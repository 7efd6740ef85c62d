package server

import (
	"context"
	"testing"
	"time"
)

func TestAHandlerLearnsThatItsClientHungUp(t *testing.T) {
	began, ended := make(chan struct{}), make(chan struct{})
	handler := func(ctx context.Context, s *Session, _ *Request, _ *Response) {
		ctx, stop := s.UntilHangup(ctx)
		defer stop()
		close(began)
		<-ctx.Done()
		close(ended)
	}
	_, addr := serveOn(t, nodeInterface(), handler)
	c := send(t, addr, "GET /slow HTTP/1.1\r\n\r\n")
	<-began
	c.nc.Close()
	<-ended
}

// The watch ends by a deadline in the first request, and by the next request in the second.
func TestAWatchedConnectionLosesNoRequest(t *testing.T) {
	began := make(chan struct{}, 3)
	handler := func(ctx context.Context, s *Session, req *Request, resp *Response) {
		ctx, stop := s.UntilHangup(ctx)
		defer stop()
		began <- struct{}{}
		time.Sleep(2 * hangupDelay)
		if ctx.Err() == nil {
			resp.Body = []byte(req.Method + req.Target)
		}
	}
	_, addr := serveOn(t, nodeInterface(), handler)
	c := send(t, addr, "GET /1 HTTP/1.1\r\n\r\n")
	got := c.read().body
	c.send("GET /2 HTTP/1.1\r\n\r\n")
	<-began
	<-began
	c.send("GET /3 HTTP/1.1\r\n\r\n")
	if got += c.read().body + c.read().body; got != "GET/1GET/2GET/3" {
		t.Errorf("the answers are %q", got)
	}
}
