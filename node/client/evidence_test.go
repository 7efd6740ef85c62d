package client

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"concordat/tests/fixture"
)

// TestHoldersUsesItsOwnConnections: on a connection that once needed the primary, a node lets the
// primary answer, which may have something to hide.
func TestHoldersUsesItsOwnConnections(t *testing.T) {
	from := map[string]string{}
	s := newTestService(t)
	node, _ := s.node(func(w http.ResponseWriter, r *http.Request) {
		from[r.URL.String()] = r.RemoteAddr
		fmt.Fprint(w, `{"primary_id":"a","quotes":[{"node_id":"a"},{"node_id":"b"}]}`)
	})
	c := s.client(0, node)
	defer c.Close()
	if list, err := c.Nodes(t.Context()); err != nil || len(list) != 2 {
		t.Fatal(list, err)
	}
	if list, err := c.Holders(t.Context()); err != nil || len(list) != 2 {
		t.Fatal(list, err)
	}
	if before, then := from["/node/quotes"],
		from["/node/quotes?retired=true"]; then == "" || before == then {
		t.Errorf("asked on the connection of before: %v", from)
	}
}

// TestHoldersReadsLinearizably: if its host cuts a node off from the others, the node does not know
// which nodes joined meanwhile and have the secrets too.
func TestHoldersReadsLinearizably(t *testing.T) {
	s := newTestService(t)
	node, _ := s.node(func(w http.ResponseWriter, r *http.Request) {
		late := ""
		if r.Header.Get("x-concordat-read") == "linearizable" {
			late = `,{"node_id":"late"}`
		}
		fmt.Fprintf(w, `{"primary_id":"a","quotes":[{"node_id":"a"}%s]}`, late)
	})
	c := s.client(0, node)
	defer c.Close()
	if list, err := c.Holders(t.Context()); err != nil || len(list) != 2 {
		t.Errorf("%d nodes, %v: the one that joined last is not among them", len(list), err)
	}
}

func TestHoldersObeysMaxAnswer(t *testing.T) {
	s := newTestService(t)
	node, _ := s.node(respond(http.StatusOK, `{"primary_id":"a","quotes":[{"node_id":"a"}]}`))
	c := fixture.Must(New(Options{URL: node, ServiceCert: s.PEM, MaxAnswer: 10}))(t)
	defer c.Close()
	fixture.Fails(t, fixture.Err(c.Holders(t.Context())), "the answer is over 10 bytes")
}

// The server has not proved anything yet.
func TestEvidenceSizeIsBounded(t *testing.T) {
	client, server := net.Pipe()
	written := make(chan int64)
	go func() {
		request := make([]byte, 4096)
		_, _ = server.Read(request)
		header := bytes.Repeat([]byte("x-more: and more\r\n"), 1<<19) // 9 MB
		n, _ := io.Copy(server, io.MultiReader(bytes.NewReader([]byte("HTTP/1.1 200 OK\r\n")),
			bytes.NewReader(header)))
		_ = server.Close()
		written <- n
	}()
	if e, err := fetchPeerEvidence(client, "node"); err == nil {
		t.Errorf("evidence from nothing: %+v", e)
	}
	_ = client.Close()
	if n := <-written; n > 2*maxEvidenceBytes {
		t.Errorf("%d bytes of header were read", n)
	}
}
