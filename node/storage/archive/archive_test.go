package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/tests/fixture"
	"concordat/tests/fixture/httparchive"
)

// entry returns bytes that have the form of an entry.
func entry(seqno ledger.Seqno, size int) []byte {
	b := make([]byte, size)
	binary.LittleEndian.PutUint64(b, 1|uint64(size-ledger.HeaderSize)<<16)
	binary.LittleEndian.PutUint64(b[ledger.HeaderSize+ledger.TagSize:], seqno)
	return b
}

func encodeFile(first ledger.Seqno, count, size int) (chunk.Name, []byte) {
	var entries [][]byte
	for i := range uint64(count) {
		entries = append(entries, entry(first+i, size))
	}
	return httparchive.Encode(first, entries)
}

// rig is an Archive with its server, its log, and a clock that stands still.
type rig struct {
	*Archive
	server *httparchive.Server
	log    bytes.Buffer
	now    time.Time
}

func newRig(t *testing.T) *rig {
	r := &rig{server: httparchive.Start(t), now: time.Unix(1e9, 0)}
	r.Archive = New(t.Context(), Config{
		URL: r.server.URL + "/", MaxEntry: 8 << 20, Now: func() time.Time { return r.now },
		Log: slog.New(slog.NewTextHandler(&r.log, nil)),
	})
	return r
}

func (r *rig) expectEntry(t *testing.T, seqno ledger.Seqno, size int) {
	t.Helper()
	raw, to, err := r.ReadRun(seqno, seqno, 1)
	if err != nil || to != seqno || !bytes.Equal(raw, entry(seqno, size)) {
		t.Fatalf("entry %d: %d bytes up to %d, %v: %s", seqno, len(raw), to, err, &r.log)
	}
}

func TestReadsTakeFewRequestsAndBoundedMemory(t *testing.T) {
	r := newRig(t)
	const size = 100_000
	for i := range uint64(5) {
		r.server.Put(encodeFile(1+50*i, 50, size))
	}
	r.expectEntry(t, 70, size)
	fixture.Equal(t, r.server.TakeCount(), 3, "the list, positions and entries")
	r.expectEntry(t, 71, size)
	fixture.Equal(t, r.server.TakeCount(), 0, "the next entry")
	for next := ledger.Seqno(1); next <= 250; {
		raw, to, err := r.ReadRun(next, 1000, 3*size+1)
		fixture.Check(t, err)
		if to < next || to > next+2 || len(raw) != int(to+1-next)*size {
			t.Fatalf("from %d to %d: %d bytes", next, to, len(raw))
		}
		next = to + 1
		cached := 0
		for _, w := range r.mu.windows {
			cached += len(w.data)
		}
		if cached > cacheBytes {
			t.Fatalf("%d bytes are cached", cached)
		}
	}
	fixture.Equal(t, r.server.TakeCount(), 11, "two for each file, and one for a first window")
}

func TestNewFilesAreFoundWithoutAFloodOfLists(t *testing.T) {
	r := newRig(t)
	r.server.Put(encodeFile(1, 5, 100))
	for range 3 {
		_, _, err := r.ReadRun(6, 6, 1)
		fixture.Fails(t, err, ErrUnavailable)
	}
	fixture.Equal(t, r.server.TakeCount(), 1)
	r.server.Put(encodeFile(6, 5, 100))
	r.server.Put(encodeFile(20, 5, 100))
	r.now = r.now.Add(minListInterval)
	r.expectEntry(t, 6, 100)
	fixture.Equal(t, r.FirstMissing(1), 11)
	fixture.Equal(t, r.FirstMissing(21), 25)

	r.server.SetFault(func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.WriteHeader(http.StatusBadGateway)
	})
	r.now = r.now.Add(minListInterval)
	fixture.Fails(t, r.Refresh(t.Context()), ErrUnavailable)
	fixture.Equal(t, r.FirstMissing(1), 1, "an archive that fails has nothing")
	fixture.Equal(t, r.Has(1), true, "but it is still asked")
}

func TestLargeEntries(t *testing.T) {
	r := newRig(t)
	r.server.Put(encodeFile(1, 1, 8<<20))
	r.server.Put(encodeFile(2, 1, 8<<20+1))
	r.expectEntry(t, 1, 8<<20)
	fixture.Equal(t, len(r.mu.windows), 0, "cached windows")
	r.server.TakeCount()
	_, _, err := r.ReadRun(2, 2, 1)
	fixture.Fails(t, err, ErrUnavailable)
	fixture.Equal(t, r.server.TakeCount(), 1, "only its position is fetched")
}

// private is a text of a server that must not reach the log.
const private = "a-private-text"

// changeResponse returns a fault that changes the honest response.
func changeResponse(change func(h http.Header, body []byte) []byte) httparchive.Fault {
	return func(w http.ResponseWriter, r *http.Request, honest http.HandlerFunc) {
		right := httptest.NewRecorder()
		honest(right, r)
		w.Header().Set("Content-Range", right.Header().Get("Content-Range"))
		body := change(w.Header(), right.Body.Bytes())
		w.WriteHeader(right.Code)
		_, _ = w.Write(body)
	}
}

// Each fault gives one warning and no entry, and leaves nothing behind.
func TestFaultsOfTheServer(t *testing.T) {
	elsewhere := httparchive.Start(t)
	for want, fault := range map[string]httparchive.Fault{
		"status 404": func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			http.Error(w, private, http.StatusNotFound)
		},
		"status 307": func(w http.ResponseWriter, r *http.Request, _ http.HandlerFunc) {
			http.Redirect(w, r, elsewhere.URL+"/"+private, http.StatusTemporaryRedirect)
		},
		"status 200": func(w http.ResponseWriter, r *http.Request, honest http.HandlerFunc) {
			r.Header.Del("Range")
			honest(w, r)
		},
		"is not HTTP": func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = fmt.Fprintln(c, private)
				_ = c.Close()
			}
		},
		"another range": changeResponse(func(h http.Header, b []byte) []byte {
			h.Set("Content-Range", private)
			return b
		}),
		"cut short": changeResponse(func(_ http.Header, b []byte) []byte { return b[1:] }),
		"an entry at 4294967295": changeResponse(func(_ http.Header, b []byte) []byte {
			return bytes.Repeat([]byte{255}, len(b))
		}),
		"where 3 was due": changeResponse(func(_ http.Header, b []byte) []byte {
			return bytes.Replace(b, entry(3, 100), entry(4, 100), 1)
		}),
	} {
		r := newRig(t)
		r.server.Put(encodeFile(1, 5, 100))
		fixture.Check(t, r.Refresh(t.Context()))
		r.server.SetFault(fault)
		for range 2 {
			_, _, err := r.ReadRun(3, 3, 1)
			fixture.Equal(t, err, ErrUnavailable, want)
		}
		if log := r.log.String(); strings.Count(log, want) != 1 || strings.Contains(log, private) {
			t.Errorf("want one warning with %q: %s", want, log)
		}
		r.server.SetFault(nil)
		r.expectEntry(t, 3, 100)
	}
	fixture.Equal(t, elsewhere.TakeCount(), 0, "redirects that were followed")
}

func TestASlowServerCostsOneTimeout(t *testing.T) {
	for _, sendsHeader := range []bool{false, true} {
		r := newRig(t)
		name, content := encodeFile(1, 5, 100)
		r.server.Put(name, content)
		fixture.Check(t, r.Refresh(t.Context()))
		r.server.SetFault(func(w http.ResponseWriter, q *http.Request, _ http.HandlerFunc) {
			if sendsHeader {
				part := strings.TrimPrefix(q.Header.Get("Range"), "bytes=")
				w.Header().Set("Content-Range", fmt.Sprintf("bytes %s/%d", part, len(content)))
				w.WriteHeader(http.StatusPartialContent)
				_ = http.NewResponseController(w).Flush()
			}
			<-q.Context().Done()
		})
		r.timeout = 50 * time.Millisecond
		_, _, err := r.ReadRun(3, 3, 1)
		fixture.Fails(t, err, ErrUnavailable)
		fixture.Contains(t, r.log.String(), "too slow")

		r.server.SetFault(nil)
		r.timeout = requestTimeout
		_, _, err = r.ReadRun(3, 3, 1)
		fixture.Fails(t, err, ErrUnavailable, "during the pause")
		r.now = r.now.Add(pauseDelay)
		r.expectEntry(t, 3, 100)
	}
}

// endlessList has the next file for ever.
type endlessList struct{ seqno int }

func (l *endlessList) Read(b []byte) (int, error) {
	l.seqno++
	return copy(b, fmt.Sprintf("ledger_%d-%[1]d.committed 9\n", l.seqno)), nil
}

func TestBadLists(t *testing.T) {
	const good = "ledger_1-5.committed 100\n"
	for _, line := range []string{
		private, strings.Repeat(private, 100), "ledger_5-9.committed 100", "ledger_6-9 100",
		"ledger_6-9.committed.ignored 100", "ledger_6-9.committed 0", "ledger_6-9.committed",
		"ledger_6-9.committed 4294967296", "../ledger_6-9.committed 100",
	} {
		if _, err := parseList(strings.NewReader(good + line)); err == nil ||
			strings.Contains(err.Error(), private) {
			t.Errorf("%.40q: %v", line, err)
		}
	}
	fixture.Fails(t, fixture.Err(parseList(&endlessList{})), "more than 1048576 files")
}

func FuzzParseList(f *testing.F) {
	f.Add("ledger_1-5.committed 100\nledger_8-9.committed 7\n")
	f.Fuzz(func(t *testing.T, text string) {
		files, _ := parseList(strings.NewReader(text))
		for i, f := range files {
			if f.first > f.last || f.size <= 0 || i > 0 && files[i-1].last >= f.first ||
				!strings.Contains(text, f.name().String()) {
				t.Fatalf("%v", files)
			}
		}
	})
}

// folder is a node's ledger directory.
type folder struct {
	dir           string
	beforeConfirm func()
}

func (f folder) Discard(name chunk.Name, confirm func() error) error {
	f.beforeConfirm()
	if err := confirm(); err != nil {
		return err
	}
	return os.Remove(filepath.Join(f.dir, name.String()))
}

func TestOnlyFilesWithTheSameBytesAreRemoved(t *testing.T) {
	r, local := newRig(t), folder{t.TempDir(), func() {}}
	var names []chunk.Name
	for i, there := range []func([]byte) []byte{
		func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		func(b []byte) []byte { return b },
		func(b []byte) []byte { return append(b, 0) },
		func([]byte) []byte { return nil },
		func(b []byte) []byte { return b },
	} {
		name, content := encodeFile(uint64(1+3*i), 3, 100_000)
		fixture.Write(t, filepath.Join(local.dir, name.String()), content)
		if names, content = append(names, name), there(content); content != nil {
			r.server.Put(name, content)
		}
	}
	left := func() (list []int) {
		for i, name := range names {
			_, err := os.Stat(filepath.Join(local.dir, name.String()))
			if !errors.Is(err, os.ErrNotExist) {
				list = append(list, i)
			}
		}
		return list
	}
	always := func(chunk.Name) bool { return true }
	r.Offload(t.Context(), local.dir, names, folder{local.dir, func() {
		r.server.SetFault(func(w http.ResponseWriter, q *http.Request, _ http.HandlerFunc) {
			http.NotFound(w, q)
		})
	}}, always)
	fixture.SlicesEqual(t, left(), []int{0, 1, 2, 3, 4}, "the copy went with the file")
	fixture.Equal(t, r.server.TakeCount(), 4, "the list, two files, and the failure that ends it")
	fixture.Contains(t, r.log.String(), "ledger_1-3.committed: the archive has other bytes")

	r.server.SetFault(nil)
	r.Offload(t.Context(), local.dir, names, local, func(chunk.Name) bool { return false })
	fixture.SlicesEqual(t, left(), []int{0, 1, 2, 3, 4}, "equal bytes are not enough")
	r.Offload(t.Context(), local.dir, names, local, always)
	fixture.SlicesEqual(t, left(), []int{0, 2, 3})
}
