package follow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"time"

	"golang.org/x/net/netutil"

	"concordat/node/tools/shared/localuser"
	"concordat/node/tools/shared/webui"
)

// Listen opens an address for Serve. It must be on loopback.
func Listen(address string) (net.Listener, error) {
	if err := ValidateListenAddress(address); err != nil {
		return nil, err
	}
	return net.Listen("tcp", address)
}

// ValidateListenAddress refuses an address that Listen can never open.
func ValidateListenAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil || host != "127.0.0.1" && host != "localhost" && host != "::1" {
		return fmt.Errorf("%q: want 127.0.0.1:PORT, localhost:PORT or [::1]:PORT", address)
	}
	return nil
}

// Serve serves routes to programs of this machine until the context ends. Pages in a browser are
// refused.
func Serve(ctx context.Context, l net.Listener, routes http.Handler) error {
	return serve(ctx, l, webui.Guard(refusePages(routes)))
}

// limitConnections is for an address that other machines reach, so that they cannot take the
// descriptors which the follower needs.
func limitConnections(l net.Listener) net.Listener {
	const maxConnections = 16
	return netutil.LimitListener(l, maxConnections)
}

// ServeMetrics serves a watcher's series to any machine until the context ends.
func ServeMetrics(ctx context.Context, l net.Listener, w *Watcher) error {
	return serve(ctx, limitConnections(l), refusePages(w.metricsRoute()))
}

// refusePages goes beyond webui.Guard, which lets other pages read, and relies on browsers to hide
// the response.
func refusePages(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if site := r.Header.Get("Sec-Fetch-Site"); r.Header.Get("Origin") != "" ||
			site != "" && site != "none" {
			http.Error(w, "a page may not ask for this", http.StatusForbidden)
			return
		}
		routes.ServeHTTP(w, r)
	})
}

func serve(ctx context.Context, l net.Listener, handler http.Handler) error {
	s := &http.Server{
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx }, Handler: handler,
		ConnContext: localuser.Identify,
		ErrorLog:    log.New(io.Discard, "", 0), // or each stranger's handshake would add a line
	}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
