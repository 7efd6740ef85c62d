package outputs

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// maxBatchDelay bounds the time for which a line waits for others. The first line after that
	// long does not wait.
	maxBatchDelay = 20 * time.Millisecond
	// maxPendingBytes bounds the waiting bytes. A caller that exceeds it writes them itself. So a
	// slow log delays its writers instead of growing in memory.
	maxPendingBytes = 64 << 10
)

// Log writes the lines of a node's log in order. Each request that a script answers has a line, and
// writing it alone costs up to a tenth of the request. So such lines are collected for a moment and
// written together. Every other line is written at once, after all earlier ones.
//
// It is safe for concurrent use.
type Log struct {
	to      io.Writer
	writing sync.Mutex // held by the writing goroutine; taken before mu

	mu         sync.Mutex // guards the fields below, and is never held during a write
	pending    []byte     // that wait
	spare      []byte     // memory for the next ones
	lastWrite  time.Time  // of the last write
	timerSet   bool       // the timer is set
	timer      *time.Timer
	timestamps timestampCache
}

// NewLog writes to w. Call Flush before the process ends.
func NewLog(w io.Writer) *Log { return &Log{to: w} }

// Text returns a handler that writes lines in the format of slog.TextHandler.
func (b *Log) Text(level slog.Leveler) slog.Handler {
	return logHandler{slog.NewTextHandler(b, &slog.HandlerOptions{Level: level}), b, true}
}

// JSON returns a handler that writes lines in the format of slog.JSONHandler.
func (b *Log) JSON(level slog.Leveler) slog.Handler {
	return logHandler{slog.NewJSONHandler(b, &slog.HandlerOptions{Level: level}), b, false}
}

// Write implements io.Writer for these handlers. A line waits until Handle has decided.
func (b *Log) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pending = append(b.pending, line...)
	return len(line), nil
}

// Flush returns when all waiting lines are written, by this or another goroutine.
func (b *Log) Flush() error {
	b.writing.Lock()
	defer b.writing.Unlock()
	lines := b.takePending()
	if len(lines) == 0 {
		return nil
	}
	_, err := b.to.Write(lines)
	b.recycleBuffer(lines)
	return err
}

func (b *Log) takePending() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.timerSet {
		b.timerSet = false
		b.timer.Stop()
	}
	if len(b.pending) == 0 {
		return nil
	}
	lines := b.pending
	b.pending, b.spare, b.lastWrite = b.spare[:0], nil, time.Now()
	return lines
}

// recycleBuffer reuses the memory of written lines, unless a long line made it large.
func (b *Log) recycleBuffer(lines []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if cap(lines) <= 2*maxPendingBytes {
		b.spare = lines
	}
}

// flushOrSchedule lets the waiting lines be written together with those that come within
// maxBatchDelay.
func (b *Log) flushOrSchedule() error {
	if b.scheduleFlush() {
		return nil
	}
	return b.Flush()
}

// scheduleFlush sets the timer if necessary. It returns false when the lines must be written now.
func (b *Log) scheduleFlush() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.pending) >= maxPendingBytes {
		return false
	}
	if b.timerSet || len(b.pending) == 0 { // another goroutine has written them
		return true
	}
	left := maxBatchDelay - time.Since(b.lastWrite)
	if left <= 0 {
		return false
	}
	b.timerSet = true
	if b.timer == nil {
		b.timer = time.AfterFunc(left, func() { _ = b.Flush() })
	} else {
		b.timer.Reset(left)
	}
	return true
}

type batchableKey struct{}

// WithBatching marks lines that are logged with this context. Below the level of warnings they may
// be batched with later ones.
func WithBatching(ctx context.Context) context.Context {
	return context.WithValue(ctx, batchableKey{}, true)
}

type logHandler struct {
	slog.Handler
	log   *Log
	plain bool // text, without attributes of the logger itself
}

// Handle implements slog.Handler.
func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.plain && r.NumAttrs() == 0 && isSimpleMessage(r.Message) {
		h.log.appendSimpleRecord(r)
	} else if err := h.Handler.Handle(ctx, r); err != nil {
		return err
	}
	if r.Level < slog.LevelWarn && ctx.Value(batchableKey{}) != nil {
		return h.log.flushOrSchedule()
	}
	return h.log.Flush()
}

// WithAttrs implements slog.Handler.
func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logHandler{h.Handler.WithAttrs(attrs), h.log, false}
}

// WithGroup implements slog.Handler.
func (h logHandler) WithGroup(name string) slog.Handler {
	return logHandler{h.Handler.WithGroup(name), h.log, false}
}
