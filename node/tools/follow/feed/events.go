package feed

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/retry"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/shared/localuser"
)

const (
	// maxEventConsumers bounds the consumers of events. Each holds a run in memory.
	maxEventConsumers = 32
	// eventWriteTimeout is how long a consumer may leave events unread.
	eventWriteTimeout = time.Minute
	// heartbeatInterval is the time between two comments, which show that the follower is there.
	heartbeatInterval = 15 * time.Second
)

// Routes returns the route GET /feed, with the feed as Server-Sent Events. If token is not empty,
// consumers must show it as a bearer token. Otherwise they must be among the users.
func (f *Outlet) Routes(token []byte, users localuser.Set) *http.ServeMux {
	mux := http.NewServeMux()
	slots := make(chan struct{}, maxEventConsumers)
	mux.HandleFunc("GET /feed", func(w http.ResponseWriter, r *http.Request) {
		if err := users.Check(r); err != nil && len(token) == 0 {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if len(token) > 0 && subtle.ConstantTimeCompare(bearerToken(r), token) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "send the token as Authorization: Bearer TOKEN", http.StatusUnauthorized)
			return
		}
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			f.serveEvents(w, r)
		default:
			http.Error(w, "too many consumers: ask again later", http.StatusServiceUnavailable)
		}
	})
	return mux
}

// bearerToken returns the token of a request. The scheme's case does not count (RFC 9110, 11.1).
func bearerToken(r *http.Request) []byte {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return nil
	}
	return []byte(strings.TrimLeft(token, " "))
}

// parseFeedRequest reads what a request asks for.
func parseFeedRequest(r *http.Request) (feed Request, err error) {
	q := r.URL.Query()
	for name := range q {
		if name != "after" && name != "table" && name != "kind" {
			return feed, fmt.Errorf("%.40q is no parameter: want after, table or kind", name)
		}
	}
	feed.Filter = Filter{Tables: q["table"]}
	for _, kinds := range q["kind"] {
		feed.Kinds = append(feed.Kinds, strings.Split(kinds, ",")...)
	}
	if after := cmp.Or(r.Header.Get("Last-Event-ID"), q.Get("after")); after != "" {
		feed.After, err = ledger.ParseTxID(after)
	}
	return feed, cmp.Or(err, feed.Validate())
}

func (f *Outlet) serveEvents(w http.ResponseWriter, r *http.Request) {
	feed, err := parseFeedRequest(r)
	if err != nil {
		http.Error(w, escape.Line(err.Error()), http.StatusBadRequest)
		return
	}
	if err := f.Ledger.CheckTxID(feed.After); errors.Is(err, verified.ErrUnknown) {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	out := &eventStream{w: w}
	ctx, stop := context.WithCancel(r.Context())
	var heartbeat sync.WaitGroup
	defer heartbeat.Wait()
	defer stop()
	heartbeat.Go(func() {
		defer stop()
		for {
			err := out.writeAndFlush([]byte(":\n\n"))
			if err != nil || retry.Sleep(ctx, heartbeatInterval) != nil {
				return
			}
		}
	})
	if err := f.Print(ctx, out, feed); err != nil && ctx.Err() == nil {
		// the consumer may be gone
		_ = out.writeAndFlush([]byte("event: refused\ndata: " + escape.Line(err.Error()) + "\n\n"))
	}
}

// eventStream writes whole lines of a feed as events.
type eventStream struct {
	events []byte // owned by Write
	mu     sync.Mutex
	w      http.ResponseWriter
}

func (s *eventStream) Write(lines []byte) (int, error) {
	b := s.events[:0]
	for line := range bytes.Lines(lines) {
		id, _ := ParseLineID(line)
		b = append(append(append(b, "id: "...), id...), "\ndata: "...)
		b = append(append(b, escape.JSON(line)...), '\n') // some readers end a line at U+2028
	}
	s.events = b
	return len(lines), s.writeAndFlush(b)
}

func (s *eventStream) writeAndFlush(b []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := http.NewResponseController(s.w)
	if err := c.SetWriteDeadline(time.Now().Add(eventWriteTimeout)); err != nil {
		return err
	}
	if _, err := s.w.Write(b); err != nil {
		return err
	}
	return c.Flush()
}
