package follow

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/chunk"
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
				return f.Append(ctx, name, Feed{})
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
		fixture.Check(t, f.Append(t.Context(), name, Feed{}))
		collect(t)
		fixture.Equal(t, got == want, true, how)

		fixture.Check(t, os.Remove(name))
		fixture.Check(t, f.Append(t.Context(), name, Feed{}))
		fixture.Equal(t, string(fixture.File(t, name)) == want, true, "a new file")
	}
}

// truncatingFile is a file that is emptied just before each write at an offset.
type truncatingFile struct{ chunk.File }

func (f truncatingFile) WriteAt(b []byte, at int64) (int, error) {
	if err := f.Truncate(0); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, at)
}

func TestATruncationJustBeforeAWriteLeavesNoHole(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	w := &feedFile{
		Follower: openFollower(t, r.options(t, r.node("node"))),
		name:     fixture.Save(t, "feed", lineStart+"2.1\"}\n"),
	}
	fixture.Check(t, w.openAndResume())
	defer w.close()
	w.file = truncatingFile{w.file}
	fixture.Check(t, w.appendLines([]byte("next\n"), r.end()))
	fixture.Equal(t, string(fixture.File(t, w.name)), "next\n")
}

func httpResponse(status int, retryAfter string) (*http.Response, error) {
	return &http.Response{
		StatusCode: status, Header: http.Header{"Retry-After": {retryAfter}}, Body: http.NoBody,
	}, nil
}

func TestAWebhookWithASizeLimit(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f := caughtUp(t, r.options(t, r.node("node")))
	want, limit := printFeed(t, f, Feed{}), 0
	for line := range strings.Lines(want) {
		limit = max(limit, len(line))
	}
	h, refused := &hookReceiver{t: t}, 0
	hook := h.hook("https://small.example")
	hook.client.Transport = roundTripFunc(func(req *http.Request) (*http.Response, error) {
		if req.ContentLength > int64(limit) {
			refused++
			return httpResponse(http.StatusRequestEntityTooLarge, "")
		}
		return h.RoundTrip(req)
	})
	fixture.Check(t, f.Post(t.Context(), hook, Feed{}))
	fixture.Equal(t, h.got == want && refused > 0 && refused < 10, true, refused)

	h = &hookReceiver{t: t}
	hook = h.hook("https://single.example")
	hook.MaxBytes = 1
	fixture.Check(t, f.Post(t.Context(), hook, Feed{}))
	fixture.Equal(t, h.requests, strings.Count(want, "\n"))
	fixture.Equal(t, h.got == want, true)
}

func TestRetryAfterAndGone(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	synctest.Test(t, func(t *testing.T) {
		f := caughtUp(t, r.options(t, r.node("node")))
		var pauses []time.Duration
		last, hook := time.Now(), (&hookReceiver{t: t}).hook("https://busy.example")
		hook.client.Transport = roundTripFunc(func(*http.Request) (*http.Response, error) {
			pauses, last = append(pauses, time.Since(last)), time.Now()
			headers := []string{
				"30", last.Add(5 * time.Minute).UTC().Format(http.TimeFormat), "99999999999999", "soon",
			}
			if len(pauses) > len(headers) {
				return httpResponse(http.StatusGone, "")
			}
			return httpResponse(http.StatusTooManyRequests, headers[len(pauses)-1])
		})
		fixture.Fails(t, f.Post(t.Context(), hook, Feed{}), ErrGone)
		fixture.SlicesEqual(t, pauses,
			[]time.Duration{0, 30 * time.Second, 5 * time.Minute, time.Hour, 8 * minHookBackoff})
		fixture.Contains(t, f.Progress().Consumers[0].LastError, "410")
	})
}

func TestASecretWithoutPrefixSignsAsItsTextAndWarns(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	var log bytes.Buffer
	o, h := r.options(t, r.node("node")), &hookReceiver{t: t}
	o.Log = slog.New(slog.NewTextHandler(&log, nil))
	hook := fixture.Must(NewHook("https://hook.example", hookSecret))(t)
	hook.client.Transport = h
	fixture.Check(t, caughtUp(t, o).Post(t.Context(), hook, Feed{}))
	fixture.Equal(t, h.requests, 1)
	fixture.Contains(t, log.String(), "whsec_")
}

func TestSpellingsOfARequestForEvents(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "/feed?kind=app,governance&kind=service", nil)
	r.Header.Set("Authorization", "bearer token")
	fixture.Equal(t, string(bearerToken(r)), "token")
	fixture.SlicesEqual(t, fixture.Must(parseFeedRequest(r))(t).Kinds, []string{
		"app", "governance", "service",
	})
}
