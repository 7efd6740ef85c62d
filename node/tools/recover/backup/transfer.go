// transfer.go keeps what has arrived of a response with entries when its connection breaks.

package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"concordat/ledger"
	"concordat/node/client"
)

// minKeptBytes is the size from which the beginning of an entry is worth a request for its rest.
const minKeptBytes = 16 << 10

// Transfer has what one node has sent of the next entry, so that a later request goes on from
// there. The zero value is ready for use. One goroutine owns it.
type Transfer struct {
	// OnBytes, unless nil, is told how many bytes have just arrived.
	OnBytes func(n int)

	seqno ledger.Seqno
	part  []byte     // the beginning of that entry
	scan  *entryScan // the search for it in a file, if that was interrupted
}

// Held returns the bytes that wait for the rest of their entry.
func (t *Transfer) Held() int {
	if t.scan != nil {
		return len(t.scan.buf)
	}
	return len(t.part)
}

// errResumable marks a request that broke after it had added to its Transfer.
var errResumable = errors.New("the answer broke off")

func newResumableError(cause error) error { return fmt.Errorf("%w: %w", errResumable, cause) }

// partialAnswer is a response whose body may have ended early.
type partialAnswer struct {
	*client.Answer
	broke error // why it ended early; nil if it is whole
}

// get returns an error if no byte of a successful response has arrived.
func (t *Transfer) get(ctx context.Context, c *client.Client, path string,
	header http.Header) (p partialAnswer, err error) {
	p.Answer, err = c.Intercept(func(r *http.Response) {
		keepName(r)
		p.broke = nil
		if r.StatusCode/100 == 2 {
			r.Body = &lenientBody{r.Body, t.OnBytes, &p.broke}
		}
	}).Do(ctx, http.MethodGet, path, header, nil)
	if err == nil && p.broke != nil && len(p.Body) == 0 {
		err = fmt.Errorf("GET %s: reading the answer: %w", path, p.broke)
	}
	return p, err
}

// lenientBody ends where its connection breaks, and notes the error.
type lenientBody struct {
	io.ReadCloser
	onBytes func(int)
	broke   *error
}

func (b *lenientBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 && b.onBytes != nil {
		b.onBytes(n)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		*b.broke, err = err, io.EOF
	}
	return n, err
}

// splitBrokenRun returns the whole entries of a response that broke, and keeps what follows them.
func (t *Transfer) splitBrokenRun(a partialAnswer) ([]byte, error) {
	rest := a.Body
	for {
		_, after, err := ledger.Cut(rest)
		if err != nil {
			break
		}
		rest = after
		t.seqno++
	}
	if len(rest) >= minKeptBytes {
		t.part = append(t.part, rest...)
	}
	switch whole := a.Body[:len(a.Body)-len(rest)]; {
	case len(whole) > 0:
		return whole, nil
	case len(t.part) > 0:
		return nil, newResumableError(a.broke)
	}
	return nil, fmt.Errorf("reading entry %d: %w", t.seqno, a.broke)
}
