package webhook

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/retry"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
)

// Post sends a feed to a webhook until the context or the follower ends. It repeats each request
// until the response is 2xx, or 410, for which it returns ErrGone. If the webhook had lines before,
// the feed continues after them, and not after request.After.
func (h *Hook) Post(ctx context.Context, f *feed.Outlet, request feed.Request) error {
	defer h.Client.CloseIdleConnections()
	p := &hookSender{Outlet: f, hook: h, at: State{
		Cursor: feed.Cursor{Read: request.After, Sent: request.After},
	}}
	p.file, p.maxBytes = h.StateFile(f.Cursors), cmp.Or(h.MaxBytes, math.MaxInt)
	if h.rawSecret {
		f.Log.Warn("the secret of webhooks does not begin with whsec_, so its text is the key, while libraries for Standard Webhooks decode theirs: give them whsec_ and the base64 of that text")
	}
	if _, err := f.Cursors.Load(p.file, &p.at); errors.Is(err, macstore.ErrBadMAC) {
		f.Log.Warn("a webhook gets its feed again", "reason", err.Error())
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	// the head counts too, because the file may have been lost
	p.saved, p.maybeSent = p.at, max(p.at.Limit, f.Ledger.HeadSeqno())
	p.report = f.Register(h.url.Scheme+"://"+h.url.Host, p.at.Read)
	err := f.StreamLines(ctx, p.at.Cursor, request.Filter,
		func(lines []byte, next feed.Cursor) error { return p.sendLines(ctx, lines, next) })
	if errors.Is(err, verified.ErrUnknown) && p.at.Read != request.After {
		err = fmt.Errorf("%w: remove %s, and give the webhook's last line that the ledger has as --after", err, f.Cursors.Path(p.file))
	}
	if !p.unanswered {
		p.at.Limit = min(p.at.Limit, p.maybeSent) // no file is made only to hold feed.After
	}
	return cmp.Or(p.saveState(), err)
}

// StateFile returns the name of a webhook's file, which does not show its address.
func (h *Hook) StateFile(cursors macstore.Store) string {
	return fmt.Sprintf("hook-%.16s", cursors.HexMAC("hook", []byte(h.url.String())))
}

// State is the content of a webhook's file.
type State struct {
	feed.Cursor
	// Limit is how far the webhook may have had lines after the cursor. It is on the disk before
	// they are sent. The copy cannot tell that, because a loss of power may cut it.
	Limit ledger.Seqno
}

// hookSender has the state of Post.
type hookSender struct {
	*feed.Outlet
	hook      *Hook
	file      string
	report    func(ledger.TxID, error)
	at, saved State // saved is the one in the file
	savedAt   time.Time
	// maybeSent is how far an earlier process may have sent lines without saving its cursor.
	maybeSent  ledger.Seqno
	unanswered bool // a request for the lines that are being sent
	maxBytes   int  // of a request; it shrinks with each 413
}

// sendLines delivers lines in as many requests as the webhook needs.
func (p *hookSender) sendLines(ctx context.Context, lines []byte, next feed.Cursor) error {
	// a request may outlast its response, and the bytes are reused
	lines = bytes.Clone(lines)
	for len(lines) > 0 {
		sent, err := p.deliverBatch(ctx, lines, next)
		if err != nil {
			return err
		}
		lines = lines[sent:]
	}
	p.unanswered = false
	p.advanceCursor(next)
	return nil
}

// deliverBatch retries until the webhook has taken some of the first lines, and returns their size.
func (p *hookSender) deliverBatch(ctx context.Context, lines []byte, next feed.Cursor) (int,
	error) {
	backoff := retry.Backoff{Min: MinHookBackoff, Max: maxHookBackoff}
	for {
		batch, after := firstBatch(lines, p.maxBytes, next)
		err := p.postOnce(ctx, batch, after)
		if err == nil {
			p.advanceCursor(after)
			return len(batch), nil
		}
		rejected := new(statusError)
		errors.As(err, &rejected)
		if rejected.status == http.StatusRequestEntityTooLarge && bytes.Count(batch, newline) > 1 {
			p.maxBytes = len(batch) / 2
			continue
		}
		if rejected.status == http.StatusGone {
			p.report(p.at.Read, ErrGone)
			return 0, ErrGone
		}
		if ctx.Err() == nil {
			p.report(p.at.Read, err)
		}
		delay := max(backoff.Next(), rejected.retryAfter)
		if err := retry.Sleep(ctx, delay); err != nil {
			return 0, err
		}
	}
}

var newline = []byte("\n")

// firstBatch returns the first lines that fit into limit bytes, at least one, and the cursor after
// them. next is the cursor after all lines.
func firstBatch(lines []byte, limit int, next feed.Cursor) ([]byte, feed.Cursor) {
	end := max(bytes.LastIndex(lines[:min(limit, len(lines))], newline),
		bytes.Index(lines, newline))
	if end == len(lines)-1 {
		return lines, next
	}
	text, _ := feed.ParseLineID(lines[bytes.LastIndex(lines[:end], newline)+1:])
	id, _ := ledger.ParseTxID(string(text)) // this follower wrote the line
	return lines[:end+1], feed.Cursor{Read: id, Sent: id}
}

// advanceCursor records that the webhook has everything up to a cursor.
func (p *hookSender) advanceCursor(next feed.Cursor) {
	p.at.Cursor = next
	var err error
	if time.Since(p.savedAt) >= feed.CursorSaveInterval {
		err = p.saveState() // without it more lines are repeated after a restart
	}
	p.report(p.at.Read, err)
}

// postOnce sends one request, after the file says that the webhook may have had it.
func (p *hookSender) postOnce(ctx context.Context, lines []byte, next feed.Cursor) error {
	if to := max(p.at.Read.Seqno, next.Read.Seqno); to >= p.saved.Limit { // a loss leads back
		p.at.Limit = max(to+sendAhead, p.maybeSent)
		if err := p.saveState(); err != nil {
			return err
		}
	}
	err := p.hook.postLines(ctx, lines, next.Sent, p.unanswered || p.at.Read.Seqno < p.maybeSent)
	p.unanswered = p.unanswered || err != nil
	return err
}

// saveState writes the webhook's file, if its content has changed.
func (p *hookSender) saveState() error {
	if p.at == p.saved {
		return nil
	}
	p.savedAt = time.Now()
	err := p.Cursors.Save(p.file, p.at, nil)
	if err == nil {
		p.saved = p.at
	}
	return err
}
