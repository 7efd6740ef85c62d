// watcher.go follows the service while the proxy runs: the file of what is trusted, the addresses
// of the nodes, and whether they can serve.

package proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/node/tools/operate/seeds"
)

const (
	// watchInterval is the pause between two looks at the service, and checkTimeout bounds the
	// question whether it is ready.
	watchInterval, checkTimeout = 2 * time.Second, 10 * time.Second
	// learnInterval is the time between two questions for the nodes while the service is ready.
	learnInterval = 30 * time.Second
)

var errNotAsked = errors.New("the proxy has not reached the service yet")

// serviceWatcher has the present service. Only the goroutine of run changes it.
type serviceWatcher struct {
	config  Config
	present atomic.Pointer[service]
	// obstacle has the reason why the service cannot serve, or nil.
	obstacle atomic.Pointer[error]

	trustFile watchedFiles
	book      seeds.Book
	learntAt  time.Time
}

func newServiceWatcher(c Config) (*serviceWatcher, error) {
	w := &serviceWatcher{config: c, trustFile: watchFiles(cmp.Or(c.PinFile, c.CertFile))}
	for url := range strings.SplitSeq(c.Seeds, ",") {
		w.book.Seeds = append(w.book.Seeds, strings.TrimRight(strings.TrimSpace(url), "/"))
	}
	s, err := connect(c, func(with client.Settings, trusted []byte) (*client.Client, error) {
		return with.ConnectTrusting(w.book.Seeds, trusted, c.Caller)
	})
	w.present.Store(s)
	w.obstacle.Store(&errNotAsked)
	return w, err
}

func (w *serviceWatcher) current() *service { return w.present.Load() }

// admit returns an error unless a request may go to the service now, by the newest pin.
func (w *serviceWatcher) admit(ctx context.Context) error { return w.current().admit(ctx) }

// whyNotReady returns nil if the service could serve at the last look.
func (w *serviceWatcher) whyNotReady() error { return *w.obstacle.Load() }

// run watches until the context ends.
func (w *serviceWatcher) run(ctx context.Context) {
	w.look(ctx)
	retry.Every(ctx, watchInterval, w.look)
}

func (w *serviceWatcher) look(ctx context.Context) {
	w.reloadTrust()
	s, before := w.current(), w.whyNotReady()
	if before != nil || time.Since(w.learntAt) >= learnInterval {
		w.learntAt = time.Now()
		w.book.Refresh(ctx, s.client)
		_ = s.client.SetURLs(w.urls()) // each is a seed that the client took, or well-formed
	}
	err := checkService(ctx, s)
	if ctx.Err() != nil {
		return
	}
	w.obstacle.Store(&err)
	switch {
	case err == nil && before != nil:
		w.config.Log.Info("the service is ready", "addresses", len(w.urls()))
	case err != nil && (before == nil || errors.Is(before, errNotAsked)),
		isMismatch(err) && !isMismatch(before):
		w.config.Log.Warn("the service is not ready", "err", err)
	}
}

func (w *serviceWatcher) urls() []string {
	if urls := w.book.CurrentURLs(); len(urls) > 0 {
		return urls
	}
	return w.book.Seeds
}

// reloadTrust gives new requests a new client if the pin or the certificates have changed. Open
// requests finish with the former one, whose connections then idle out.
func (w *serviceWatcher) reloadTrust() {
	stamps, hasChanged := w.trustFile.restamp()
	if !hasChanged {
		return
	}
	s, err := connect(w.config, func(with client.Settings, trusted []byte) (*client.Client, error) {
		return with.Reconnect(w.current().client, trusted)
	})
	if err != nil {
		if w.trustFile.noteFailure(stamps) {
			w.config.Log.Warn("the proxy keeps what it trusts, since the changed file is of no use", "err", err)
		}
		return
	}
	w.trustFile.accept(stamps)
	w.present.Store(s)
	w.config.Log.Info("the proxy has read its trusted file again", "file", w.trustFile.names[0])
}

// checkService returns nil if the service matches the pin, and a node is ready.
func checkService(ctx context.Context, s *service) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := s.checkPin(ctx); err != nil {
		return err
	}
	if _, err := s.client.Read(ctx, "/node/ready/app", client.AllowStale()); err != nil {
		return fmt.Errorf("no node is ready: %w", err)
	}
	return nil
}
