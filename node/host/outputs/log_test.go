package outputs

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/tests/fixture"
)

// writeRecorder records each write.
type writeRecorder struct {
	mu     sync.Mutex
	writes []string
	// before, if set, may delay a write, or let it fail after some bytes.
	before func() (bytes int, err error)
}

func (p *writeRecorder) Write(b []byte) (n int, err error) {
	if p.before != nil {
		if n, err = p.before(); err != nil {
			b = b[:n]
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writes = append(p.writes, string(b))
	return len(b), err
}

func (p *writeRecorder) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.writes, "")
}

// stall holds all writes until the result is called.
func (p *writeRecorder) stall() (resume func()) {
	gate := make(chan struct{})
	p.before = func() (int, error) {
		<-gate
		return 0, nil
	}
	return func() { close(gate) }
}

// messages returns the messages of each write, with blanks between.
func (p *writeRecorder) messages() (out []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.writes {
		var messages []string
		for line := range strings.Lines(w) {
			_, message, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "msg=")
			messages = append(messages, message)
		}
		out = append(out, strings.Join(messages, " "))
	}
	return out
}

func newTestLog() (*writeRecorder, *Log, *slog.Logger) {
	p := &writeRecorder{}
	b := NewLog(p)
	return p, b, slog.New(b.Text(slog.LevelInfo))
}

func expect(t *testing.T, p *writeRecorder, want ...string) {
	t.Helper()
	synctest.Wait()
	if got := p.messages(); !slices.Equal(got, want) {
		t.Errorf("the writes held %q, want %q", got, want)
	}
}

// The first line about a request is written at once. Those that follow soon are written together,
// after maxBatchDelay or with the next line about something else.
func TestLinesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		for n := range 4 {
			log.InfoContext(OfRequest, fmt.Sprint(n))
			expect(t, p, "0")
		}
		time.Sleep(maxBatchDelay)
		expect(t, p, "0", "1 2 3")
		log.InfoContext(OfRequest, "4")
		log.Info("x")
		expect(t, p, "0", "1 2 3", "4 x")
		log.InfoContext(OfRequest, "5")
		began := time.Now()
		b.Flush()
		fixture.Equal(t, time.Since(began), 0)
		expect(t, p, "0", "1 2 3", "4 x", "5")
	})
}

var filler = strings.Repeat("v ", 500)

// A caller that waited would be a deadlock here.
func TestAStuckLogDropsLinesOfRequestsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		resume := p.stall()
		const requests, others = 5000, 1000
		for n := range requests {
			log.With("n", n).ErrorContext(OfRequest, filler)
			if n%(requests/others) == 0 {
				log.Info("other "+filler, "n", n)
			}
		}
		dropped := LogBelow(log).Dropped()
		if dropped.Requests == 0 || dropped.Others > 0 || b.pendingBytes > maxPendingBytes {
			t.Errorf("%+v are dropped, and %d bytes wait", dropped, b.pendingBytes)
		}
		resume()
		b.Flush()
		text := p.text()
		fixture.Equal(t, strings.Count(text, `msg="other`), others)
		fixture.Equal(t, strings.Count(text, "level=ERROR"), requests-int(dropped.Requests))
		fixture.Equal(t, strings.Count(text, "were dropped"), 1)
		fixture.Equal(t, strings.HasSuffix(text, fmt.Sprintf(" lines=%d\n", dropped.Requests)), true)
		for _, w := range p.writes {
			if len(w) > maxWriteBytes || !strings.HasSuffix(w, "\n") {
				t.Fatalf("a write of %d bytes could mix with another program's", len(w))
			}
		}
	})
}

func TestAStuckLogKeepsTheNewestLinesAndHoldsNoExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		resume := p.stall()
		for range 10_000 {
			log.Info(filler)
		}
		fmt.Fprintln(b, "the last words")
		fixture.Equal(t, b.pendingBytes <= maxPendingBytes, true, "the waiting lines are bounded")
		began := time.Now()
		b.Flush()
		b.Flush()
		fixture.Equal(t, time.Since(began), flushStallTimeout)
		resume()
		synctest.Wait()
		b.Flush()
		fixture.Equal(t, strings.Contains(p.text(), "\nthe last words\n"), true)
		fixture.Equal(t, strings.Count(p.text(), filler), 10_000-int(b.Dropped().Others))
	})
}

func TestAStallHasAnAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		after := func(d time.Duration) time.Duration {
			log.Info("x")
			time.Sleep(d)
			return b.StallAge()
		}
		fixture.Equal(t, after(time.Second), 0, "it flows")
		resume := p.stall()
		fixture.Equal(t, after(time.Hour), time.Hour, "it hangs")
		resume()
		fixture.Equal(t, after(time.Second), 0, "it flows again")
		p.before = func() (int, error) { return 0, errors.New("broken pipe") }
		after(failureMemory / 2)
		fixture.Equal(t, after(failureMemory), 3*failureMemory/2, "it fails")
		fixture.Equal(t, after(2*failureMemory), 0, "nothing is known")
	})
}

func TestASlowReaderGetsTheLastWords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		p.before = func() (int, error) {
			time.Sleep(350 * time.Millisecond) // a serial port
			return 0, nil
		}
		for range 1000 {
			log.Info(filler)
		}
		fmt.Fprintln(b, "the last words")
		b.Flush()
		fixture.Equal(t, strings.Contains(p.text(), "\nthe last words\n"), true)
	})
}

// A full disk or a closed pipe costs lines. The notice has the log's format, whatever its level.
func TestFailedWritesAreCountedAndAnnounced(t *testing.T) {
	p := &writeRecorder{before: func() (int, error) { return 3, errors.New("no room") }}
	b := NewLog(p)
	log := slog.New(b.JSON(slog.LevelError))
	for range 2 {
		log.Error("lost")
		b.Flush()
	}
	p.before = nil
	log.Error("kept")
	b.Flush()
	fixture.Equal(t, b.Dropped(), DroppedLines{Others: 2})
	lines := strings.Split(p.text(), "\n")
	if len(lines) != 5 || !strings.HasPrefix(lines[2], `{"time"`) ||
		!strings.HasSuffix(lines[3], `"lines":2}`) {
		t.Errorf("the log is %q", lines)
	}
}

// TestEveryLineOnceInOrder: of many goroutines that write at once, each finds its own lines in
// order.
func TestEveryLineOnceInOrder(t *testing.T) {
	p, b, log := newTestLog()
	const writers, each = 8, 500
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for n := range each {
				if n%97 == 0 {
					log.Info(fmt.Sprintf("%d/%d", w, n))
				} else {
					log.InfoContext(OfRequest, fmt.Sprintf("%d/%d", w, n))
				}
			}
		})
	}
	all.Wait()
	b.Flush()
	next := [writers]int{}
	for _, message := range strings.Fields(strings.Join(p.messages(), " ")) {
		var w, n int
		if _, err := fmt.Sscanf(message, "%d/%d", &w, &n); err != nil {
			t.Fatalf("%q: %v", message, err)
		}
		if n != next[w] {
			t.Fatalf("writer %d: line %d where %d belongs", w, n, next[w])
		}
		next[w]++
	}
	for w, n := range next {
		fixture.Equal(t, n, each, "writer", w, "lines of")
	}
}

// The lines that the book formats itself are the same, byte by byte.
func TestLinesAreThoseOfSlog(t *testing.T) {
	var want, got bytes.Buffer
	reference, book := slog.NewTextHandler(&want, nil), NewLog(&got)
	h := book.Text(slog.LevelInfo)
	zones := []*time.Location{time.UTC, time.FixedZone("", -3*3600-1800), time.FixedZone("x", 7200)}
	messages := []string{
		"[js] JS execution complete: Method=GET, Path=/app/log/private, Status=200, ExecMilliseconds=0", "one", "", "a=b", "a b=c",
		`say "no" to x`, `a back\slash and b`, "two\nlines here", "caf\u00e9 au lait", "a\tb c",
		"bad \xff byte", "del \x7f", " ",
	}
	r := rand.New(rand.NewPCG(1, 2))
	for n := range 2000 {
		at := time.Unix(1_800_000_000+int64(n/3), r.Int64N(1e9)).In(zones[r.IntN(len(zones))])
		record := slog.NewRecord(at, slog.Level(r.IntN(16)-4), messages[r.IntN(len(messages))], 0)
		if r.IntN(5) == 0 {
			record.AddAttrs(slog.Int("n", n))
		}
		want.Reset()
		got.Reset()
		fixture.Check(t, errors.Join(reference.Handle(OfRequest, record),
			h.Handle(OfRequest, record)))
		book.Flush()
		if got.String() != want.String() {
			t.Fatalf("got  %swant %s", got.String(), want.String())
		}
	}
}
