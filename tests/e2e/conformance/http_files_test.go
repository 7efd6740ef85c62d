//go:build integration

package conformance

import (
	"fmt"
	"net/http"
	"path"
	"strings"

	"concordat/ledger/snapshot"
	"concordat/tests/service"
)

// newestSnapshot waits for the snapshot that is made when the service opens, and returns its
// address.
func (t *tester) newestSnapshot(p *peer) (url string, name snapshot.Name) {
	t.Helper()
	service.Wait(t, "a snapshot", func() bool {
		r := t.sendMethodTo(p, http.MethodHead, "/node/snapshot")
		url = r.Header.Get("Location")
		var ok bool
		name, ok = snapshot.ParseName(path.Base(url))
		return ok && r.Status == http.StatusPermanentRedirect
	})
	return url, name
}

// fetchRange fetches a range of a file.
func (t *tester) fetchRange(p *peer, url, window string) *reply {
	t.Helper()
	return t.do(p.reads, p, http.MethodGet, url, http.Header{"Range": {window}}, nil)
}

// fileChecks use an interface that names no operator features. It has the defaults of 7.0.0-dev5.
var fileChecks = []check{
	{41, "newest_snapshot", func(t *tester) {
		p := t.primary()
		url, name := t.newestSnapshot(p)
		if !strings.HasPrefix(url, p.url+"/node/snapshot/") {
			t.Errorf("the snapshot is at %s", url)
		}
		t.do(p.reads, p, http.MethodHead, url, nil, nil).Must(200)
		t.sendMethodTo(p, http.MethodHead,
			fmt.Sprint("/node/snapshot?since=", name.Seqno)).Must(404).HasHeader("Location", "")
		r := t.sendMethodTo(p, http.MethodHead, fmt.Sprint("/node/snapshot?since=",
			name.Seqno-1)).Must(308)
		r.HasHeader("Location", url)
	}},
	{42, "snapshot_head", func(t *tester) {
		p := t.primary()
		url, _ := t.newestSnapshot(p)
		r := t.do(p.reads, p, http.MethodHead, url, nil, nil).Must(200)
		whole := t.do(p.reads, p, http.MethodGet, url, nil, nil).Must(206)
		if r.Header.Get("Accept-Ranges") != "bytes" ||
			r.Header.Get("Content-Length") != fmt.Sprint(len(whole.Body)) || len(whole.Body) == 0 {
			t.Errorf("%v of %d bytes", r.Header, len(whole.Body))
		}
	}},
	{43, "ranges_that_are_none", func(t *tester) {
		p := t.primary()
		url, _ := t.newestSnapshot(p)
		for _, window := range []string{
			"bytes=foo-5", "bytes=-", "bytes=-1-5", "bytes=9-3", "bytes=0-5,7-9", "items=0-5",
		} {
			t.fetchRange(p, url, window).Refused(400, "InvalidHeaderValue")
		}
	}},
	{44, "ranges_are_the_file", func(t *tester) {
		p := t.primary()
		url, _ := t.newestSnapshot(p)
		whole := t.do(p.reads, p, http.MethodGet, url, nil, nil).Must(206).Body
		const window = 30_001
		parts := ""
		for at := 0; at < len(whole); at += window {
			// the end is exclusive
			parts += t.fetchRange(p, url, fmt.Sprintf("bytes=%d-%d", at, at+window)).Must(206).Body
		}
		if parts != whole || len(whole) <= window {
			t.Errorf("%d bytes in parts, %d as a whole", len(parts), len(whole))
		}
	}},
}
