// http.go sends the requests. The host chooses the URL, and reads the log. So no error repeats what
// a server sent: it may be one that only the node can reach.

package archive

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/retry"
	"concordat/ledger/base/silence"
)

const (
	// requestTimeout ends a request that makes no progress.
	requestTimeout = 10 * time.Second
	// pauseDelay is how long requests fail at once after a timeout. Those that waited for their
	// turn meanwhile would each wait for a timeout of their own.
	pauseDelay     = time.Second
	maxHeaderBytes = 16 << 10
	idleTimeout    = 30 * time.Second
)

var errTimeout = errors.New("the server is too slow")

// newTransport uses no proxy. Without an http.Client, no redirect is followed.
func newTransport() *http.Transport {
	return &http.Transport{
		TLSClientConfig:    &tls.Config{MinVersion: tls.VersionTLS12},
		DisableCompression: true, MaxResponseHeaderBytes: maxHeaderBytes,
		MaxIdleConnsPerHost: maxReads, IdleConnTimeout: idleTimeout,
		TLSHandshakeTimeout: requestTimeout,
		DialContext:         dial.Dialer{Timeout: requestTimeout}.DialContext,
	}
}

// get requests a name in the folder of the ledger, and lets read take the response. It ends after
// timeout without progress.
func (a *Archive) get(ctx context.Context, timeout time.Duration, name string, header http.Header,
	read func(*http.Response) error) error {
	a.mu.Lock()
	pause := a.mu.pausedUntil.Sub(a.cfg.Now())
	a.mu.Unlock()
	if 0 < pause && pause <= pauseDelay {
		return errTimeout
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, a.cfg.URL+"/ledger/"+name, nil)
	if err != nil {
		return errors.New("it is no URL")
	}
	if header != nil {
		request.Header = header
	}
	request.Header.Set("Cache-Control", "no-cache") // a proxy's copy keeps no file
	response, err := (&silence.Transport{Base: a.transport, Timeout: timeout}).RoundTrip(request)
	if err != nil {
		err = networkError(err)
	} else {
		err = read(response)
		_ = response.Body.Close() // only read
	}
	if errors.Is(err, errTimeout) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.mu.pausedUntil = a.cfg.Now().Add(pauseDelay)
		return errTimeout
	}
	return err
}

func statusError(r *http.Response) error {
	return fmt.Errorf("the server responds with status %d", r.StatusCode)
}

// networkError returns as much of an error as the log may have.
func networkError(err error) error {
	if errors.As(err, new(*silence.Error)) {
		return errTimeout
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("the server's certificate is not trusted")
	}
	return errors.New("the response is cut short, or is not HTTP")
}

// streamRange requests a part of a file. read must take no more than length bytes.
func (a *Archive) streamRange(f file, offset, length int64, read func(io.Reader) error) error {
	part := fmt.Sprintf("%d-%d", offset, offset+length-1)
	err := a.get(a.ctx, a.timeout, f.name().String(), http.Header{"Range": {"bytes=" + part}},
		func(r *http.Response) error {
			switch {
			case r.StatusCode != http.StatusPartialContent:
				return statusError(r)
			case r.Header.Get("Content-Range") != fmt.Sprintf("bytes %s/%d", part, f.size):
				return errors.New("the server sends another range, or the file has another size")
			}
			return read(r.Body)
		})
	if err != nil {
		return fmt.Errorf("%s: %w", f.name(), err)
	}
	return nil
}

// minResumeBytes is how much a request must have brought for another one to go on after it.
const minResumeBytes = 16 << 10

// fetchRange fetches a part of a file, and goes on where a connection broke.
func (a *Archive) fetchRange(f file, offset, length int64) (b []byte, err error) {
	for have := int64(0); ; {
		var n int
		err = a.streamRange(f, offset+have, length-have, func(body io.Reader) (err error) {
			if b == nil {
				b = make([]byte, length)
			}
			if n, err = io.ReadFull(body, b[have:]); err != nil {
				return networkError(err)
			}
			return nil
		})
		if have += int64(n); err == nil || n < minResumeBytes {
			return b, err
		}
		if errors.Is(err, errTimeout) {
			_ = retry.Sleep(a.ctx, pauseDelay) // the next request checks the context
		}
	}
}

func readFull(body io.Reader, b []byte) error {
	if _, err := io.ReadFull(body, b); err != nil {
		return networkError(err)
	}
	return nil
}
