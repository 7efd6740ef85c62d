package backup

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// breakingServer serves a file, and breaks each response off after some bytes.
type breakingServer struct {
	content []byte
	after   int
	etag    func() string
	sent    atomic.Int64
}

func newBreakingServer(after int) *breakingServer {
	s := &breakingServer{content: make([]byte, 100_000), after: after}
	s.etag = func() string { return `"1"` }
	rand.Read(s.content)
	return s
}

func (s *breakingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	whole := httptest.NewRecorder()
	whole.Header().Set("ETag", s.etag())
	whole.Header().Set(snapshotRoute.header, "snapshot_1_2")
	http.ServeContent(whole, r, "", time.Unix(1, 0), bytes.NewReader(s.content))
	for name, values := range whole.Header() {
		w.Header()[name] = values
	}
	w.WriteHeader(whole.Code)
	part := whole.Body.Next(s.after)
	s.sent.Add(int64(len(part)))
	w.Write(part) // net/http closes the connection of a response that is too short
}

func (s *breakingServer) fetchAsNode(t *testing.T) ([]byte, error) {
	flags := pki.Flags(t, s.ServeHTTP)
	c := fixture.Must(client.New(client.Options{
		URL: flags[1], ServiceCert: fixture.File(t, flags[3]),
	}))(t)
	defer c.Close()
	var got bytes.Buffer
	o := Object{Name: "snapshot_1_2", Size: int64(len(s.content))}
	err := (&Remote{Client: c}).Fetch(t.Context(), o, &got)
	return got.Bytes(), err
}

func (s *breakingServer) fetchAsStore(t *testing.T) ([]byte, error) {
	server := httptest.NewServer(s)
	defer server.Close()
	bucket := fixture.Must(Open(Options{
		Endpoint: server.URL, Region: "here", Bucket: "bucket", Keys: Keys{ID: "id", Secret: "secret"},
	}))(t)
	in := fixture.Must(bucket.Open(t.Context(), "object"))(t)
	defer in.Close()
	return io.ReadAll(in)
}

func TestDownloadsResumeWhereTheyBroke(t *testing.T) {
	for name, fetch := range map[string]func(*breakingServer, *testing.T) ([]byte, error){
		"node": (*breakingServer).fetchAsNode, "store": (*breakingServer).fetchAsStore,
	} {
		s := newBreakingServer(30_000)
		got, err := fetch(s, t)
		fixture.Equal(t, err, nil, name)
		fixture.Equal(t, bytes.Equal(got, s.content), true, name)
		fixture.Equal(t, s.sent.Load(), int64(len(s.content)), name)

		_, err = fetch(newBreakingServer(0), t)
		fixture.Equal(t, err != nil, true, name, "responses without a byte")
	}
}

func TestADownloadDoesNotResumeInAnotherVersion(t *testing.T) {
	s := newBreakingServer(30_000)
	s.etag = func() string {
		if s.sent.Load() > 0 {
			return `"2"`
		}
		return `"1"`
	}
	got, err := s.fetchAsStore(t)
	fixture.Equal(t, err != nil, true)
	fixture.Equal(t, len(got), s.after)
}
