package follow

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"concordat/node/tools/webui"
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
	s := &http.Server{
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, MaxHeaderBytes: 64 << 10,
		BaseContext: func(net.Listener) context.Context { return ctx },
		Handler: webui.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// the guard lets other pages read, and relies on browsers to hide the answer
			if site := r.Header.Get("Sec-Fetch-Site"); r.Header.Get("Origin") != "" ||
				site != "" && site != "none" {
				http.Error(w, "a page may not ask for this", http.StatusForbidden)
				return
			}
			routes.ServeHTTP(w, r)
		})),
	}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
