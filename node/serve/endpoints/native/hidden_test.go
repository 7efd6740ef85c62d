package native

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

var compiled = []frontend.Endpoint{
	{Verb: "GET", Path: "/log"}, {Verb: "POST", Path: "/log"}, {Verb: "GET", Path: "/accounts/{id}/balance"}, {Verb: "GET", Path: "/accounts/all"},
}

func TestHiddenByListsShadowedEndpoints(t *testing.T) {
	c := NewCompiled(compiled, nil)
	for bundle, want := range map[string]string{
		"":                   "",
		"GET /other":         "",
		"GET /log":           "GET /log",
		"POST /log;GET /log": "GET /log;POST /log",
		"PUT /log":           "",
		// the parameter's name does not matter
		"GET /accounts/{name}/balance": "GET /accounts/{id}/balance",
		// templates of the bundle win over fixed paths
		"GET /accounts/{name}": "GET /accounts/all",
		// it hides only one of many accounts
		"GET /accounts/mine/balance":    "",
		"GET /accounts/{a}/{b}":         "GET /accounts/{id}/balance",
		"GET /accounts/{id}/balance/{x": "",
		"nonsense":                      "",
	} {
		fixture.Equal(t, strings.Join(c.HiddenBy(strings.Split(bundle, ";")), ";"),
			want, bundle, "hides")
	}
	if got := NewCompiled(nil, nil).HiddenBy([]string{"GET /log"}); got != nil {
		t.Errorf("a node without endpoints of its own: %v", got)
	}
}

// signalingLog is a log that signals each line.
type signalingLog struct {
	sync.Mutex
	bytes.Buffer
	more chan struct{}
}

func (l *signalingLog) Write(b []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	defer func() { l.more <- struct{}{} }()
	return l.Buffer.Write(b)
}

func TestHiddenEndpointsAreLogged(t *testing.T) {
	log := &signalingLog{more: make(chan struct{}, 10)}
	c := NewCompiled(compiled, slog.New(slog.NewTextHandler(log, nil)))
	var application atomic.Pointer[[]string]
	deploy := func(endpoints ...string) {
		application.Store(&endpoints)
		c.NotifyDeployed()
	}
	deploy()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.LogHiddenEndpoints(ctx, func() []string { return *application.Load() })
	}()
	deploy("GET /fine")
	deploy("GET /fine", "POST /log")
	<-log.more
	stop()
	<-ended
	logged := strings.Split(strings.TrimSpace(log.String()), "\n")
	if !slices.ContainsFunc(logged, func(s string) bool {
		return strings.Contains(s, "level=WARN") && strings.Contains(s, `endpoints="POST /log"`)
	}) {
		t.Errorf("the log says %q", logged)
	}
}
