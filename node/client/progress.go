package client

import (
	"bytes"
	"io"
	"net/http"
	"time"
)

// largeBodyBytes is the size from which the transfer of a body is reported.
const largeBodyBytes = 128 << 10

// Transfer is how far the body of a request or of a response has got.
type Transfer struct {
	// Sending is set for a request. Its bytes count as done when the system has taken them.
	Sending     bool
	Done, Total int64
	Began       time.Time
}

// reportSending makes a request report the progress of its body.
func (c *Client) reportSending(r *http.Request, body []byte) {
	if c.progress == nil || len(body) < largeBodyBytes {
		return
	}
	open := func() io.ReadCloser {
		t := Transfer{Sending: true, Total: int64(len(body))}
		return io.NopCloser(c.reportReading(bytes.NewReader(body), t))
	}
	r.Body, r.GetBody = open(), func() (io.ReadCloser, error) { return open(), nil }
}

// reportReading returns a reader of body that reports its progress, if the transfer is large.
func (c *Client) reportReading(body io.Reader, t Transfer) io.Reader {
	if c.progress == nil || t.Total < largeBodyBytes {
		return body
	}
	t.Began = time.Now()
	return &progressReader{body, t, c.progress}
}

type progressReader struct {
	body     io.Reader
	transfer Transfer
	report   func(Transfer)
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if n > 0 {
		r.transfer.Done += int64(n)
		r.report(r.transfer)
	}
	return n, err
}
