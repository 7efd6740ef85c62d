package archive

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/base/retry"
	"concordat/tests/fixture"
)

// thinLink serves one file at 50 kB/s. Each response falls silent after a megabyte.
type thinLink struct {
	content []byte
	carried atomic.Int64
}

func (l *thinLink) RoundTrip(q *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	http.ServeContent(recorder, q, "", time.Time{}, bytes.NewReader(l.content))
	response := recorder.Result()
	whole, sent := response.Body, 0
	response.Body = io.NopCloser(readerFunc(func(p []byte) (int, error) {
		delay := 100 * time.Millisecond
		if sent >= 1_000_000 {
			delay = time.Hour
		}
		if err := retry.Sleep(q.Context(), delay); err != nil {
			return 0, q.Context().Err()
		}
		n, err := whole.Read(p[:min(len(p), 5000)])
		sent += n
		l.carried.Add(int64(n))
		return n, err
	}))
	return response, nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestALargeEntryCrossesAThinLinkOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 7 << 20
		_, content := encodeFile(1, 1, size)
		link := &thinLink{content: content}
		a := New(t.Context(), Config{
			URL: "http://archive.invalid", MaxEntry: 8 << 20, Now: time.Now, Log: fixture.Quiet,
		})
		a.transport, a.mu.files = link, []file{{1, 1, int64(len(content))}}
		var readers sync.WaitGroup
		for range maxReads {
			readers.Go(func() {
				raw, _, err := a.ReadRun(1, 1, 1)
				if err != nil || !bytes.Equal(raw, entry(1, size)) {
					t.Errorf("%d bytes: %v", len(raw), err)
				}
			})
		}
		readers.Wait()
		if n := link.carried.Load(); n > size+1000 {
			t.Errorf("%d bytes have crossed the link", n)
		}
	})
}
