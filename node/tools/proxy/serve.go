// serve.go runs the proxy's servers, and stops them.

package proxy

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"concordat/node/tools/shared/localuser"
)

const (
	// drainTimeout is how long open requests may go on after the signal to stop. With
	// answerTimeout it stays below the 30 seconds that Kubernetes and the systemd unit allow.
	drainTimeout = 20 * time.Second
	// answerTimeout is how long the requests that were then cut short have to tell their outcome.
	answerTimeout = 5 * time.Second
	// idleTimeout is longer than that of common clients. If the proxy closed a connection just as a
	// program sends on it, the program could not tell whether its request has run.
	idleTimeout = time.Hour
	headTimeout = 10 * time.Second
)

// Serve answers requests until the context ends, and then until each open request has its outcome.
// The listener status gets only readiness and metrics, and may be nil.
func (p *Proxy) Serve(ctx context.Context, requests, status net.Listener) error {
	calls, cancelCalls := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer background.Wait()
	defer cancelCalls()
	background.Go(func() { p.service.run(calls) })

	failed := make(chan error, 2) // one for each server
	server := newServer(calls, p)
	defer server.Close()
	background.Go(func() { failed <- server.Serve(requests) })
	if status != nil {
		statusServer := newServer(calls, p.statusRoutes())
		statusServer.IdleTimeout, statusServer.ReadTimeout = time.Minute, headTimeout
		statusServer.WriteTimeout = transferTimeout
		defer statusServer.Close()
		background.Go(func() { failed <- statusServer.Serve(status) })
	}

	var err error
	select {
	case err = <-failed:
	case <-ctx.Done():
	}
	p.config.Log.Info("the proxy is stopping", "open_requests", len(p.callSlots))
	p.beginStop()
	defer time.AfterFunc(drainTimeout, cancelCalls).Stop()
	limit, cancel := context.WithTimeout(context.Background(), drainTimeout+answerTimeout)
	defer cancel()
	_ = server.Shutdown(limit) // Close ends the connections of programs that do not read
	return err
}

func newServer(ctx context.Context, handler http.Handler) *http.Server {
	return &http.Server{
		Handler: handler, BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: localuser.Identify, ReadHeaderTimeout: headTimeout, IdleTimeout: idleTimeout,
		// checkRequest refuses a smaller head, and names the outcome.
		MaxHeaderBytes: 4 * maxHeadBytes, DisableGeneralOptionsHandler: true,
		ErrorLog: log.New(io.Discard, "", 0), // or each stranger's handshake would add a line
	}
}
