package outputs

import (
	"bytes"
	"context"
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
	fails  error
}

func (p *writeRecorder) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writes = append(p.writes, string(b))
	return len(b), p.fails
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

var batchable = WithBatching(context.Background())

func expect(t *testing.T, p *writeRecorder, want ...string) {
	t.Helper()
	if got := p.messages(); !slices.Equal(got, want) {
		t.Errorf("the writes held %q, want %q", got, want)
	}
}

// The first line is written at once. Those that follow soon are written together, at the latest
// after maxBatchDelay.
func TestLinesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _, log := newTestLog()
		for n := range 4 {
			log.InfoContext(batchable, fmt.Sprint(n))
		}
		expect(t, p, "0")
		time.Sleep(maxBatchDelay)
		synctest.Wait()
		expect(t, p, "0", "1 2 3")
		time.Sleep(maxBatchDelay)
		log.InfoContext(batchable, "4")
		expect(t, p, "0", "1 2 3", "4")
	})
}

// An urgent line is written with all waiting ones, in order.
func TestOthersAreWrittenAtOnce(t *testing.T) {
	for name, other := range map[string]func(*slog.Logger){
		"an error of a script":        func(l *slog.Logger) { l.ErrorContext(batchable, "x") },
		"a warning":                   func(l *slog.Logger) { l.WarnContext(batchable, "x") },
		"a line about something else": func(l *slog.Logger) { l.Info("x") },
		"one of a logger derived": func(l *slog.Logger) {
			l.WithGroup("g").With("a", 1).Info("x")
		},
		"one at a level of its own": func(l *slog.Logger) {
			l.Log(batchable, slog.LevelError+4, "x")
		},
		"a panic that somebody caught": func(l *slog.Logger) {
			defer func() { l.Error("x", "panic", recover()) }()
			panic("p")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, _, log := newTestLog()
			log.InfoContext(batchable, "first")
			log.InfoContext(batchable, "1")
			log.InfoContext(batchable, "2")
			other(log)
			got := p.messages()
			if len(got) != 2 || !strings.HasPrefix(got[1], "1 2 x") {
				t.Errorf("%s: the writes held %q", name, got)
			}
		})
	}
}

// TestFlushLosesNothing: when a node stops, Flush writes all waiting lines before it returns. The
// timer then finds nothing to do.
func TestFlushLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		log.InfoContext(batchable, "0")
		log.InfoContext(batchable, "1")
		fixture.Check(t, b.Flush())
		expect(t, p, "0", "1")
		time.Sleep(2 * maxBatchDelay)
		synctest.Wait()
		expect(t, p, "0", "1")
	})
}

// A log that grows fast is written without the timer.
func TestWaitingLinesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, b, log := newTestLog()
		long := strings.Repeat("v", maxPendingBytes/8)
		for range 80 {
			log.InfoContext(batchable, long)
			if n := len(b.pending); n >= maxPendingBytes {
				t.Fatalf("%d bytes wait", n)
			}
		}
		if n := len(p.messages()); n < 9 || n > 12 {
			t.Errorf("ten times the bound took %d writes", n)
		}
	})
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
					log.InfoContext(batchable, fmt.Sprintf("%d/%d", w, n))
				}
			}
		})
	}
	all.Wait()
	fixture.Check(t, b.Flush())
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

// Handle returns the error of a failed write.
func TestWriteErrorsAreReturned(t *testing.T) {
	p := &writeRecorder{fails: errors.New("no room")}
	b := NewLog(p)
	r := slog.NewRecord(time.Now(), slog.LevelError, "x", 0)
	fixture.Fails(t, b.JSON(slog.LevelInfo).Handle(context.Background(), r), p.fails)
	if !bytes.Contains([]byte(p.writes[0]), []byte(`"msg":"x"`)) {
		t.Errorf("%q", p.writes)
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
		fixture.Check(t, errors.Join(reference.Handle(batchable, record),
			h.Handle(batchable, record), book.Flush()))
		if got.String() != want.String() {
			t.Fatalf("got  %swant %s", got.String(), want.String())
		}
	}
}
