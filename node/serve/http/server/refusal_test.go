package server

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestRefuseBodySeesTheHeadOfTheRequest(t *testing.T) {
	s := NewServer(Config{Log: fixture.Quiet,
		RefuseBody: func(req *Request, _ string, resp *Response) {
			resp.Body = []byte(req.Target + " " + req.Get("x-id"))
			if req.Target == "/broken" {
				resp.Set("x-a", "\n")
			}
		}})
	s.SetNodeCertificate(new(pki.Host(t, "node", nil).TLS()))
	for _, proto := range []string{protoHTTP1, protoHTTP2} {
		iface := nodeInterface()
		iface.Name, iface.HTTP2, iface.Limits.Body = proto, proto == protoHTTP2, Limit{4, "4B"}
		url := "https://" + listenOn(t, s, iface)
		c := &http.Client{Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: iface.HTTP2,
		}}
		for target, want := range map[string]string{"/a": "/a 7", "/broken": "RequestBodyTooLarge"} {
			// with a length, and without
			for _, body := range []io.Reader{
				strings.NewReader("large"), io.MultiReader(strings.NewReader("large")),
			} {
				req := fixture.Must(http.NewRequest("POST", url+target, body))(t)
				req.Header.Set("x-id", "7")
				resp := fixture.Must(c.Do(req))(t)
				fixture.Equal(t, resp.StatusCode, http.StatusRequestEntityTooLarge)
				fixture.Contains(t, fixture.Must(io.ReadAll(resp.Body))(t), want)
				resp.Body.Close()
			}
		}
		c.CloseIdleConnections()
	}
}

// Otherwise a client sends its next request into a connection that has ended.
func TestTheServerSaysWhenItCloses(t *testing.T) {
	iface := nodeInterface()
	iface.Limits.Body = Limit{4, "4B"}
	_, addr := serveOn(t, iface, func(_ context.Context, _ *Session, _ *Request, resp *Response) {
		resp.Status, resp.Close = 500, true
	})
	for _, raw := range []string{get, "POST / HTTP/1.1\r\ncontent-length: 5\r\n\r\n"} {
		fixture.Contains(t, runDialogue(t, addr, raw), "\r\nconnection: close\r\n")
	}
}

func TestWhatLaterRetainsIsBounded(t *testing.T) {
	handled := 0 // the connection's goroutine runs handlers and Later
	_, addr := serveOn(t, nodeInterface(),
		func(_ context.Context, _ *Session, _ *Request, resp *Response) {
			handled++
			resp.Retained = maxDeferredBytes
			resp.Later = func(r *Response) { r.Status = 200 + handled }
		})
	fixture.Equal(t, send(t, addr, get+get).read().status, 201, "requests that ran before the wait")
}
