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
	// Unavailable is why the node that was asked cannot answer with it now.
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
	return list.Value, older(err)
}

// older adds advice to the answer of a node that knows no models.
func older(err error) error {
	if e := (*ServiceError)(nil); errors.As(err, &e) &&
		strings.HasPrefix(e.Message, "Unknown path") {
		return fmt.Errorf("%w: the node's version has no models: upgrade the nodes first", err)
	}
	return err
}

// ErrModelRefused is the kind of an uploaded file that the service checked and did not take.
var ErrModelRefused = errors.New("the service refused the model")

const (
	// The size of the parts of an upload. It is halved until the interface takes them.
	firstPart, leastPart = 512 << 10, 1 << 10
	// uploadPatience is how long an upload goes on while the service does not take it, as during an
	// election.
	uploadPatience = time.Minute
	// maxBeginnings bounds how often an upload begins again.
	maxBeginnings = 20
)

// UploadModel sends the file of a version that members voted in, and returns when the service has
// committed that it is ready. The client's identity must be an active member, or the model's owner.
// It continues an interrupted upload, and begins again after an election. If the service has the
// file already, nothing is sent.
func (c *Client) UploadModel(ctx context.Context, name, digest string, file io.ReaderAt,
	size int64) error {
	u := &uploader{
		c: c, file: file, size: size, part: make([]byte, firstPart),
		path: "/gov/models/" + url.PathEscape(name) + "/versions/" + url.PathEscape(digest) + "/upload",
	}
	for worked := time.Now(); ; {
		moved, err := u.run(ctx)
		if moved {
			worked = time.Now()
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil && u.now.State != "":
			return fmt.Errorf("the upload is at the step %q: %w", u.now.State, ctx.Err())
		case !errors.As(err, new(passing)) || u.now.State == "" && !isAnswer(err) ||
			time.Since(worked) > uploadPatience || sleep(ctx, longPause) != nil:
			return err
		}
	}
}

// uploader is one call of UploadModel.
type uploader struct {
	c    *Client
	path string
	file io.ReaderAt
	size int64

	part  []byte
	began int // how often the first part was taken
	now   struct {
		State    string
		Received int64
		Reason   string
	}
}

// passing is an error after which the upload may go on.
type passing struct{ error }

func (p passing) Unwrap() error { return p.error }

func isAnswer(err error) bool { return errors.As(err, new(*ServiceError)) }

// run asks how far the upload is, and goes on from there. moved reports whether it got further.
func (u *uploader) run(ctx context.Context) (moved bool, err error) {
	a, err := u.ask(ctx, http.MethodGet, u.path, nil)
	for pause := firstPause; err == nil; moved = moved || err == nil {
		switch state := u.now.State; {
		case state == "ready":
			return true, u.committed(ctx, a)
		case state == "refused" && u.began > 0:
			return true, fmt.Errorf("%w: %s", ErrModelRefused, u.now.Reason)
		case state == "checking" || state == "copying":
			if err = sleep(ctx, pause); err == nil {
				a, err = u.ask(ctx, http.MethodGet, u.path, nil)
			}
			pause = min(2*pause, longPause)
		default:
			a, err = u.send(ctx)
		}
	}
	return moved, err
}

// send sends the next part.
func (u *uploader) send(ctx context.Context) (*Answer, error) {
	at := u.now.Received
	switch {
	case at < 0 || at >= u.size:
		return nil, fmt.Errorf("the file has %d bytes, and members voted for a larger one", u.size)
	case at == 0 && u.began == maxBeginnings:
		return nil, fmt.Errorf("the upload began %d times, and the primary kept none: see its log",
			u.began)
	}
	part := u.part[:min(int64(len(u.part)), u.size-at)]
	if n, err := u.file.ReadAt(part, at); n < len(part) {
		return nil, fmt.Errorf("reading the model: %w", err)
	}
	a, err := u.ask(ctx, http.MethodPut, fmt.Sprintf("%s?offset=%d", u.path, at), part)
	switch {
	case err == nil && at == 0:
		u.began++
	case err == nil, len(part) <= leastPart:
	case a == nil || a.Status == http.StatusRequestEntityTooLarge:
		// A node may close the connection before its refusal of a large part is read.
		u.part, err = make([]byte, len(part)/2), passing{err}
	}
	return a, err
}

// ask sends one request, and reads the state of the upload from its answer.
func (u *uploader) ask(ctx context.Context, method, path string, part []byte) (*Answer, error) {
	var header http.Header
	if part != nil {
		header = http.Header{"Content-Type": {"application/octet-stream"}}
	}
	a, err := u.c.Do(ctx, method, path, header, part)
	if err != nil {
		return nil, passing{err}
	}
	var e *ServiceError
	switch {
	case !errors.As(a.Err(), &e):
		u.now.Reason = ""
		return a, json.Unmarshal(a.Body, &u.now)
	case e.Code == "ModelRefused":
		return a, fmt.Errorf("%w: %s", ErrModelRefused, e.Message)
	case e.Status == http.StatusConflict, e.Status == http.StatusServiceUnavailable,
		e.Status == http.StatusGatewayTimeout, sessionLost(e):
		return a, passing{e}
	}
	return a, older(e)
}

// committed waits until the state in which an answer was given is committed.
func (u *uploader) committed(ctx context.Context, a *Answer) error {
	if id := a.TxID(); !id.IsZero() {
		if err := u.c.WaitCommitted(ctx, id); err != nil {
			return passing{err}
		}
	}
	return nil
}
