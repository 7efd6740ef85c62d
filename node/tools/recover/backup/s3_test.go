package backup

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A request ends, whether the store is silent before its answer or in the middle of an object.
func TestIdleStoreTimesOut(t *testing.T) {
	gone := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/begun") {
			w.Header().Set("Content-Length", "1000")
			w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
			w.Header().Set("ETag", `"1"`)
			_, _ = io.WriteString(w, "x")
			w.(http.Flusher).Flush()
		}
		if r.Method != http.MethodHead || !strings.HasSuffix(r.URL.Path, "/begun") {
			<-gone
		}
	}))
	defer server.Close()
	defer close(gone)
	s, err := Open(Options{
		Endpoint: server.URL, Region: "here", Bucket: "bucket",
		Keys: Keys{ID: "id", Secret: "secret"}, IdleTimeout: 50 * time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"never", "begun"} {
		done := make(chan error, 1)
		go func() {
			in, err := s.Open(t.Context(), name)
			if err == nil {
				_, err = io.Copy(io.Discard, in)
				_ = in.Close()
			}
			done <- err
		}()
		select {
		case err := <-done:
			if err == nil {
				t.Errorf("%s: read whole", name)
			}
		case <-time.After(20 * time.Second):
			t.Errorf("%s: still waiting", name)
		}
	}
}
