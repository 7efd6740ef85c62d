// loghandler.go connects slog to a Log.

package outputs

import (
	"context"
	"io"
	"log/slog"
	"time"
)

// Text returns a handler that writes lines in the format of slog.TextHandler.
func (l *Log) Text(level slog.Leveler) slog.Handler {
	return l.newHandler(true, func(w io.Writer) slog.Handler {
		return slog.NewTextHandler(w, &slog.HandlerOptions{Level: level})
	})
}

// JSON returns a handler that writes lines in the format of slog.JSONHandler.
func (l *Log) JSON(level slog.Leveler) slog.Handler {
	return l.newHandler(false, func(w io.Writer) slog.Handler {
		return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level})
	})
}

func (l *Log) newHandler(plain bool, format func(io.Writer) slog.Handler) slog.Handler {
	h := logHandler{format(l), format(lineWriter{l, true}), l, plain}
	l.AnnounceThrough(h)
	return h
}

// AnnounceThrough gives the notices of dropped lines the format of a handler that writes to the
// log. Text and JSON do that by themselves.
func (l *Log) AnnounceThrough(h slog.Handler) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notices = h
}

// Dropped returns what the log has lost.
func (l *Log) Dropped() DroppedLines {
	if l == nil {
		return DroppedLines{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}

// StallAge returns for how long the log's writes have hung or failed, and zero while it flows.
func (l *Log) StallAge() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stallAge()
}

// LogBelow returns the Log that a logger writes to. For other loggers it returns nil, which has
// dropped nothing and has no stall.
func LogBelow(logger *slog.Logger) *Log {
	if logger == nil {
		return nil
	}
	h, _ := logger.Handler().(logHandler)
	return h.log
}

type requestKey struct{}

// OfRequest is the context for lines that may come with every request. They are written together,
// since a write for each costs up to a tenth of the request, and they are dropped first.
var OfRequest = context.WithValue(context.Background(), requestKey{}, true)

type logHandler struct {
	slog.Handler
	requests slog.Handler // the same, for lines about requests
	log      *Log
	plain    bool // text, without attributes of the logger itself
}

// Handle implements slog.Handler.
func (h logHandler) Handle(ctx context.Context, r slog.Record) error {
	ofRequest := ctx.Value(requestKey{}) != nil
	switch {
	case h.plain && r.NumAttrs() == 0 && isSimpleMessage(r.Message):
		h.log.enqueueSimpleRecord(r, ofRequest)
		return nil
	case ofRequest:
		return h.requests.Handle(ctx, r)
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logHandler{h.Handler.WithAttrs(attrs), h.requests.WithAttrs(attrs), h.log, false}
}

// WithGroup implements slog.Handler.
func (h logHandler) WithGroup(name string) slog.Handler {
	return logHandler{h.Handler.WithGroup(name), h.requests.WithGroup(name), h.log, false}
}
