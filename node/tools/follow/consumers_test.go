package follow

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/webhook"
	"concordat/tests/fixture"
)

// rotations move the lines out of a feed's file, as logrotate does.
var rotations = map[string]func(name string) error{
	"copytruncate": func(name string) error { return os.Truncate(name, 0) },
	"create": func(name string) error {
		if err := os.Rename(name, name+".1"); err != nil {
			return err
		}
		return os.WriteFile(name, nil, 0o600)
	},
}

func TestARotatedFeedHasEachLineOnce(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want := r.wholeFeed(t)
	for how, rotate := range rotations {
		node, got := r.node("node").upTo(1), ""
		o, name := r.options(t, node), filepath.Join(t.TempDir(), "feed")
		collect := func(t *testing.T) {
			got += string(fixture.File(t, name))
			fixture.Check(t, rotate(name))
		}
		synctest.Test(t, func(t *testing.T) {
			f := openFollower(t, o)
			runInBackground(t, f.Run)
			runInBackground(t, func(ctx context.Context) error {
				return f.Feeds().Append(ctx, name, feed.Request{})
			})
			for i, id := range r.signs[:3] {
				node.upTo(i + 1)
				awaitHead(t, f, id, time.Minute)
				synctest.Wait()
				collect(t)
			}
		})
		node.upTo(len(r.signs))
		f := caughtUp(t, o)
		fixture.Check(t, f.Feeds().Append(t.Context(), name, feed.Request{}))
		collect(t)
		fixture.Equal(t, got == want, true, how)

		fixture.Check(t, os.Remove(name))
		fixture.Check(t, f.Feeds().Append(t.Context(), name, feed.Request{}))
		fixture.Equal(t, string(fixture.File(t, name)) == want, true, "a new file")
	}
}

func httpResponse(status int, retryAfter string) (*http.Response, error) {
	return &http.Response{
		StatusCode: status, Header: http.Header{"Retry-After": {retryAfter}}, Body: http.NoBody,
	}, nil
}

func TestAWebhookWithASizeLimit(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f := caughtUp(t, r.options(t, r.node("node")))
	want, limit := printFeed(t, f, feed.Request{}), 0
	for line := range strings.Lines(want) {
		limit = max(limit, len(line))
	}
	h, refused := &hookReceiver{t: t}, 0
	hook := h.hook("https://small.example")
	hook.Client.Transport = roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if req.ContentLength > int64(limit) {
			refused++
			return httpResponse(http.StatusRequestEntityTooLarge, "")
		}
		return h.RoundTrip(req)
	})
	fixture.Check(t, hook.Post(t.Context(), f.Feeds(), feed.Request{}))
	fixture.Equal(t, h.got == want && refused > 0 && refused < 10, true, refused)

	h = &hookReceiver{t: t}
	hook = h.hook("https://single.example")
	hook.MaxBytes = 1
	fixture.Check(t, hook.Post(t.Context(), f.Feeds(), feed.Request{}))
	fixture.Equal(t, h.requests, strings.Count(want, "\n"))
	fixture.Equal(t, h.got == want, true)
}

func TestRetryAfterAndGone(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		f := caughtUp(t, r.options(t, r.node("node")))
		var pauses []time.Duration
		last, hook := time.Now(), (&hookReceiver{t: t}).hook("https://busy.example")
		hook.Client.Transport = roundTripFunc(func(*http.Request) (*http.Response, error) {
			pauses, last = append(pauses, time.Since(last)), time.Now()
			headers := []string{
				"30", last.Add(5 * time.Minute).UTC().Format(http.TimeFormat), "99999999999999", "soon",
			}
			if len(pauses) > len(headers) {
				return httpResponse(http.StatusGone, "")
			}
			return httpResponse(http.StatusTooManyRequests, headers[len(pauses)-1])
		})
		fixture.Fails(t, hook.Post(t.Context(), f.Feeds(), feed.Request{}), webhook.ErrGone)
		fixture.SlicesEqual(t, pauses,
			[]time.Duration{0, 30 * time.Second, 5 * time.Minute, time.Hour,
				8 * webhook.MinHookBackoff})
		fixture.Contains(t, f.Progress().Consumers[0].LastError, "410")
	})
}

func TestASecretWithoutPrefixSignsAsItsTextAndWarns(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	var log bytes.Buffer
	o, h := r.options(t, r.node("node")), &hookReceiver{t: t}
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	hook := fixture.Must(webhook.New("https://hook.example", hookSecret))(t)
	hook.Client.Transport = h
	fixture.Check(t, hook.Post(t.Context(), caughtUp(t, o).Feeds(), feed.Request{}))
	fixture.Equal(t, h.requests, 1)
	fixture.Contains(t, log.String(), "whsec_")
}
