package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"concordat/ledger/base/retry"
)

// Model is one version of a model that members voted in.
type Model struct {
	Name    string `json:"name"`
	Digest  string `json:"digest"` // SHA-256 of the file, in hex
	Size    int64  `json:"size"`
	Licence string `json:"licence"`
	// Callers is the JSON of who may call it, as the ledger has it.
	Callers  json.RawMessage `json:"callers"`
	Executor string          `json:"executor"`
	Record   string          `json:"record"`
	Auditors []string        `json:"auditors,omitempty"`
	Owner    string          `json:"owner,omitempty"`
	Standby  bool            `json:"standby,omitempty"`

	Ready   bool `json:"ready"`   // it is uploaded, and reached a majority of the nodes
	Default bool `json:"default"` // it answers calls that name no version
	// Unavailable is why the contacted node cannot answer with it now.
	Unavailable string `json:"unavailable,omitempty"`
	// BetterWith is the executor with which a new vote would correct some answers.
	BetterWith string `json:"better_with,omitempty"`
	// BetterUnchecked: the node has not loaded the model, so a new vote may also change nothing.
	BetterUnchecked bool `json:"better_unchecked,omitempty"`
}

// Models lists all versions of all models, as one node sees them.
func (c *Client) Models(ctx context.Context) ([]Model, error) {
	var list struct{ Value []Model }
	err := c.GetJSON(ctx, "/gov/models", &list)
	return list.Value, explainNoModelSupport(err)
}

// explainNoModelSupport adds advice to the response of a node that knows no models.
func explainNoModelSupport(err error) error {
	if e := (*ServiceError)(nil); errors.As(err, &e) &&
		strings.HasPrefix(e.Message, "Unknown path") {
		return fmt.Errorf("%w: CCF's nodes have no models: ask a node that runs Concordat", err)
	}
	return err
}

// ErrModelRefused is the kind of an uploaded file that the service checked and did not take.
var ErrModelRefused = errors.New("the service refused the model")

const (
	// The size of the parts of an upload. It is halved until the interface takes them.
	initialPartBytes, minPartBytes = 512 << 10, 1 << 10
	// uploadStallTimeout is how long an upload goes on while the service does not take it, as
	// during an election.
	uploadStallTimeout = time.Minute
	// maxUploadStarts bounds how often an upload starts from offset 0.
	maxUploadStarts = 20
)

// UploadModel sends the file of a version that members voted in, and returns when the service has
// committed that it is ready. The client's identity must be an active member, or the model's owner.
// It continues an interrupted upload, and begins again after an election. If the service has the
// file already, nothing is sent.
func (c *Client) UploadModel(ctx context.Context, name, digest string, file io.ReaderAt,
	size int64) error {
	u := &modelUpload{
		c: c, file: file, size: size, part: make([]byte, initialPartBytes),
		path: "/gov/models/" + url.PathEscape(name) + "/versions/" + url.PathEscape(digest) + "/upload",
	}
	for lastProgress := time.Now(); ; {
		progressed, err := u.resume(ctx)
		if progressed {
			lastProgress = time.Now()
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil && u.status.State != "":
			return fmt.Errorf("the upload is at the step %q: %w", u.status.State, ctx.Err())
		case !errors.As(err, new(transientError)) || u.status.State == "" && !isServiceError(err) ||
			time.Since(lastProgress) > uploadStallTimeout ||
			retry.Sleep(ctx, maxBackoff+u.pause) != nil:
			return err
		}
	}
}

// modelUpload is one call of UploadModel, whose goroutine owns it. The service has the state of the
// upload; status is its last report, and decides the next step:
//
//	checking, copying         poll again, with backoff
//	ready                     wait for the commit, and finish
//	refused, with starts > 0  fail with ErrModelRefused
//	anything else             send the part at status.Received
//
// After a transientError, UploadModel fetches the status again. The offset of a part always comes
// from the service, so an upload continues where the service has it, also after an election.
type modelUpload struct {
	c    *Client
	path string
	file io.ReaderAt
	size int64

	part   []byte
	starts int           // how often the first part was taken
	pause  time.Duration // that the last response asked for
	status struct {
		State    string
		Received int64
		Reason   string
	}
}

// transientError is an error after which the upload is retried.
type transientError struct{ error }

func (p transientError) Unwrap() error { return p.error }

func isServiceError(err error) bool { return errors.As(err, new(*ServiceError)) }

// resume fetches the status of the upload, and continues from there. progressed reports whether it
// got further.
func (u *modelUpload) resume(ctx context.Context) (progressed bool, err error) {
	a, err := u.sendRequest(ctx, http.MethodGet, u.path, nil)
	backoff := retry.Backoff{Min: initialBackoff, Max: maxBackoff}
	for ; err == nil; progressed = progressed || err == nil {
		switch state := u.status.State; {
		case state == "ready":
			return true, u.waitCommitted(ctx, a)
		case state == "refused" && u.starts > 0:
			return true, fmt.Errorf("%w: %s", ErrModelRefused, u.status.Reason)
		case state == "checking" || state == "copying":
			if err = backoff.Sleep(ctx); err == nil {
				a, err = u.sendRequest(ctx, http.MethodGet, u.path, nil)
			}
		default:
			a, err = u.sendPart(ctx)
		}
	}
	return progressed, err
}

// sendPart sends the next part.
func (u *modelUpload) sendPart(ctx context.Context) (*Answer, error) {
	at := u.status.Received
	switch {
	case at < 0 || at >= u.size:
		return nil, fmt.Errorf("the file has %d bytes, and members voted for a larger one", u.size)
	case at == 0 && u.starts == maxUploadStarts:
		return nil, fmt.Errorf("the upload began %d times, and the primary kept none: see its log",
			u.starts)
	}
	part := u.part[:min(int64(len(u.part)), u.size-at)]
	if n, err := u.file.ReadAt(part, at); n < len(part) {
		return nil, fmt.Errorf("reading the model: %w", err)
	}
	a, err := u.sendRequest(ctx, http.MethodPut, fmt.Sprintf("%s?offset=%d", u.path, at), part)
	switch {
	case err == nil && at == 0:
		u.starts++
	case err == nil, len(part) <= minPartBytes:
	case a == nil || a.Status == http.StatusRequestEntityTooLarge:
		// A node may close the connection before its refusal of a large part is read.
		u.part, err = make([]byte, len(part)/2), transientError{err}
	}
	return a, err
}

// sendRequest sends one request, and reads the state of the upload from its response.
func (u *modelUpload) sendRequest(ctx context.Context, method, path string,
	part []byte) (*Answer, error) {
	var header http.Header
	if part != nil {
		header = http.Header{"Content-Type": {"application/octet-stream"}}
	}
	a, err := u.c.Do(ctx, method, path, header, part)
	u.pause = retryAfter(a)
	if err != nil {
		return nil, transientError{err}
	}
	var e *ServiceError
	switch {
	case !errors.As(a.Err(), &e):
		u.status.Reason = ""
		return a, json.Unmarshal(a.Body, &u.status)
	case e.Code == "ModelRefused":
		return a, fmt.Errorf("%w: %s", ErrModelRefused, e.Message)
	case e.Status == http.StatusConflict, e.Status == http.StatusServiceUnavailable,
		e.Status == http.StatusGatewayTimeout, isSessionLost(e):
		return a, transientError{e}
	}
	return a, explainNoModelSupport(e)
}

// waitCommitted waits until the state in which a response was given is committed.
func (u *modelUpload) waitCommitted(ctx context.Context, a *Answer) error {
	if id := a.TxID(); !id.IsZero() {
		if err := u.c.WaitCommitted(ctx, id); err != nil {
			return transientError{err}
		}
	}
	return nil
}
