// Package fetch gets what is needed beside evidence: certificates of AMD's chips, and Intel's
// statements about its platforms. The vendor signs all of that and other packages verify it, so it
// may come from any server or folder. Only the keys of token issuers are not signed: see Get.
//
// Vendors limit the number of requests, and a node that starts without an answer cannot join. So
// answers are kept in a folder, requests are repeated with growing pauses, and an old answer is
// used when there is no new one.
package fetch

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger/base/textfile"
)

// Limits.
const (
	maxBody    = 1 << 20 // of an answer, in bytes
	timeout    = 10 * time.Second
	firstPause = 200 * time.Millisecond
	lastPause  = 5 * time.Second
	// busyPause is the first pause after a server refused because of too many requests and did not
	// say when to try again. longestPause bounds every pause.
	busyPause    = 3 * time.Second
	longestPause = time.Minute
)

// Fetcher asks servers. With only a clock set, it keeps no answers and asks once.
type Fetcher struct {
	HTTP *http.Client // nil: a default client with a timeout
	// Dir is the folder of kept answers; "" for none.
	Dir string
	// Tries bounds the requests to a server until it answers; 0 counts as 1.
	Tries int
	// Patience is how long a server that gets too many requests is asked after that, if there is no
	// other answer.
	Patience time.Duration
	Now      func() time.Time
	Log      *slog.Logger // nil for none
	// Pause waits between two tries; nil for real time.
	Pause func(context.Context, time.Duration) error
}

// question is one request.
type question struct {
	url    string
	header map[string]string
	// keep is how long a kept answer replaces a new one; 0: for ever.
	keep time.Duration
	// wanted has all names of a header that the answer must have; nil for none.
	wanted []string
	// hurry means that there is another server to ask.
	hurry bool
	// host marks the metadata service that the host gives its machine.
	host bool
	// check refuses a body that is not a valid answer, so that it is not kept; nil accepts any
	// body.
	check func([]byte) error
	// unsigned marks answers that only TLS authenticates. They must come from that very address,
	// and are not used after the time for which they are kept.
	unsigned bool
}

// address returns the URL without its password, for errors and the log.
func (q question) address() string {
	at, err := url.Parse(q.url)
	if err != nil {
		return "a malformed address"
	}
	return at.Redacted()
}

// name returns the URL without user and password. Kept answers have only that, also in the digest
// that names their files.
func (q question) name() string {
	at, err := url.Parse(q.url)
	if err != nil || at.User == nil {
		return q.url
	}
	at.User = nil
	return at.String()
}

// answer is a response, in the form in which it is kept.
type answer struct {
	URL    string    `json:"url"` // see question.name
	At     time.Time `json:"at"`
	Header string    `json:"header,omitempty"`
	Body   []byte    `json:"body"`
}

// Get returns a document that only TLS authenticates, and its age, which is below maxAge. It
// follows no redirect. check refuses a body, so that it is not cached.
func (f *Fetcher) Get(ctx context.Context, url string, maxAge time.Duration,
	check func([]byte) error) (body []byte, age time.Duration, err error) {
	a, err := f.get(ctx, question{url: url, keep: maxAge, check: check, unsigned: true})
	if err != nil {
		return nil, 0, err
	}
	return a.Body, f.Now().Sub(a.At), nil
}

// get returns a fresh answer from the folder, else one from the server, else an old one from the
// folder.
func (f *Fetcher) get(ctx context.Context, q question) (*answer, error) {
	kept := f.kept(q)
	if kept != nil && (q.keep == 0 || f.Now().Sub(kept.At) < q.keep && !kept.At.After(f.Now())) {
		return kept, nil
	}
	patience := f.Patience
	if q.hurry || kept != nil && !q.unsigned {
		patience = 0
	}
	a, err := f.ask(ctx, q, patience)
	if err != nil {
		if kept == nil || q.unsigned {
			return nil, err
		}
		f.log("a collateral server does not answer: using its last answer", "url", q.address(),
			"from", kept.At, "err", err)
		return kept, nil
	}
	if err := f.store(a); err != nil {
		f.log("cannot keep an answer for the next time", "err", err)
	}
	return a, nil
}

func (f *Fetcher) log(text string, args ...any) {
	if f.Log != nil {
		f.Log.Warn(text, args...)
	}
}

// errFinal marks an answer that further requests would not change.
var errFinal = errors.New("the server has no answer")

// ask repeats the request until there is an answer. With patience, a server that gets too many
// requests is asked for longer than one that fails.
func (f *Fetcher) ask(ctx context.Context, q question,
	patience time.Duration) (a *answer, err error) {
	pause, waited := firstPause, time.Duration(0)
	for try := 1; ; try++ {
		a, err = f.once(ctx, q)
		if err == nil || errors.Is(err, errFinal) {
			return a, err
		}
		wait := pause
		var busy *busyError
		if errors.As(err, &busy) {
			wait = busy.wait(try)
		}
		if wait > longestPause || try >= f.Tries && (busy == nil || waited+wait > patience) {
			return nil, err
		}
		if busy != nil {
			f.log("a collateral server asks to wait: trying again later",
				"url", q.address(), "pause", wait)
		}
		if f.pause(ctx, wait) != nil {
			return nil, err
		}
		waited += wait
		pause = min(2*pause, lastPause)
	}
}

func (f *Fetcher) pause(ctx context.Context, d time.Duration) error {
	if f.Pause != nil {
		return f.Pause(ctx, d)
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

func (f *Fetcher) once(ctx context.Context, q question) (*answer, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, q.url, nil)
	if err != nil {
		// The reason may quote a part of a password.
		return nil, fmt.Errorf("%w: its address is malformed", errFinal)
	}
	for name, value := range q.header {
		req.Header.Set(name, value)
	}
	resp, err := f.client(q).Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody+1))
	switch status := resp.StatusCode; {
	case err != nil:
		return nil, fmt.Errorf("GET %s: %w", q.address(), err)
	case status == http.StatusTooManyRequests ||
		status == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") != "":
		return nil, &busyError{
			url: q.address(), after: later(resp.Header.Get("Retry-After"), f.Now()),
		}
	case status >= 500:
		return nil, fmt.Errorf("GET %s: %s", q.address(), resp.Status)
	case status != http.StatusOK:
		return nil, fmt.Errorf("%w: GET %s: %s", errFinal, q.address(), resp.Status)
	case len(body) > maxBody:
		return nil, fmt.Errorf("%w: GET %s: the answer is over %d bytes", errFinal,
			q.address(), maxBody)
	case len(q.wanted) > 0 && first(resp.Header, q.wanted) == "":
		return nil, fmt.Errorf("%w: GET %s: the answer has no certificates in its header %s",
			errFinal, q.address(), strings.Join(q.wanted, " or "))
	}
	if q.check != nil {
		if err := q.check(body); err != nil {
			return nil, fmt.Errorf("%w: GET %s: %w", errFinal, q.address(), err)
		}
	}
	return &answer{
		URL: q.name(), At: f.Now(), Header: first(resp.Header, q.wanted), Body: body,
	}, nil
}

// first returns the value of the first of these headers that is present.
func first(h http.Header, names []string) string {
	for _, name := range names {
		if value := h.Get(name); value != "" {
			return value
		}
	}
	return ""
}

func (f *Fetcher) place(url string) string {
	return filepath.Join(f.Dir, fmt.Sprintf("%x.json", sha256.Sum256([]byte(url))))
}

// kept returns an earlier answer, nil when there is no usable one.
func (f *Fetcher) kept(q question) *answer {
	if f.Dir == "" {
		return nil
	}
	if err := f.dropPassword(q); err != nil {
		f.log("a kept answer has the password of its server: remove that file", "err", err)
	}
	a := f.read(q.name())
	if a == nil || q.check != nil && q.check(a.Body) != nil {
		return nil
	}
	return a
}

// read returns the answer that is kept under a name, nil if there is none.
func (f *Fetcher) read(name string) *answer {
	var a answer
	text, err := textfile.File(f.place(name), 2*maxBody+textfile.MaxText) // base64, and headers
	if err != nil || json.Unmarshal(text, &a) != nil || a.URL != name {
		return nil
	}
	return &a
}

// dropPassword moves an answer that version 0.1.0 kept under the whole URL.
func (f *Fetcher) dropPassword(q question) error {
	if q.name() == q.url {
		return nil
	}
	a := f.read(q.url)
	if a == nil {
		return nil
	}
	a.URL = q.name()
	if err := f.store(a); err != nil {
		return err
	}
	return os.Remove(f.place(q.url))
}

// store writes the file under another name first, since two nodes may share the folder.
func (f *Fetcher) store(a *answer) error {
	if f.Dir == "" {
		return nil
	}
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return err
	}
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	tmp, err := os.CreateTemp(f.Dir, "new-*")
	if err != nil {
		return err
	}
	_, err = tmp.Write(text)
	if err := errors.Join(err, tmp.Close()); err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return os.Rename(tmp.Name(), f.place(a.URL))
}
