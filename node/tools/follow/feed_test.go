package follow

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
	"concordat/node/tools/follow/verified"
	"concordat/node/tools/follow/webhook"
	"concordat/node/tools/shared/localuser"
	"concordat/tests/fixture"
)

// feedLine is a line of the feed, as a consumer reads it.
type feedLine struct {
	ID, After, Kind string
	Sealed          int `json:"sealed_bytes"`
	Says            []string
	Tables          []struct {
		Name   string
		Writes []struct {
			Key, Value *string
			Bytes      []byte `json:"value_base64"`
		}
	}
}

// parseFeed reads a feed, and checks that each line names the one before it.
func parseFeed(t testing.TB, feed, after string) (list []feedLine) {
	t.Helper()
	for text := range strings.Lines(feed) {
		var l feedLine
		fixture.Decode(t, []byte(text), &l)
		fixture.Equal(t, l.After, after, "before", l.ID)
		list, after = append(list, l), l.ID
	}
	return list
}

func TestFiltersAndSentences(t *testing.T) {
	r := loadRecording(t, "solo_js")
	f := caughtUp(t, r.options(t, r.node("node")))
	count := 0
	for _, kind := range []string{"app", "governance", "service", "signature"} {
		list := parseFeed(t, printFeed(t, f, feed.Request{Kinds: []string{kind}}), "")
		if count += len(list); len(list) == 0 ||
			slices.ContainsFunc(list, func(l feedLine) bool { return l.Kind != kind }) {
			t.Errorf("%s: %+v", kind, list)
		}
	}
	fixture.Equal(t, count, int(r.end().Seqno))
	var says []string
	members := feed.Filter{Tables: []string{"public:ccf.gov.members.cert*"}}
	for _, l := range parseFeed(t, printFeed(t, f, feed.Request{Filter: members}), "") {
		fixture.Equal(t, len(l.Tables), 1)
		fixture.Equal(t, l.Tables[0].Name, "public:ccf.gov.members.certs")
		says = append(says, l.Says...)
	}
	for _, want := range []string{
		"member3 was added as a member by 2 of 3 votes", "member2 was removed by 4 of 6 votes",
	} {
		if !slices.Contains(says, want) {
			t.Errorf("%q is not among %q", want, says)
		}
	}
	fixture.Fails(t, feed.Filter{Kinds: []string{"apps"}}.Validate(), "want app, governance")
}

// Private rows are told across rekeys and recoveries, also after a restart. With too few keys the
// consumer is told that it misses something.
func TestPrivateRows(t *testing.T) {
	r := loadRecording(t, "recover_twice_log")
	node := r.node("node")
	node.entriesPerResponse = 7
	o := r.options(t, node)
	private := feed.Request{Filter: feed.Filter{Tables: []string{"records"}}}
	var shut []feedLine
	for i := range 3 {
		f := caughtUp(t, o)
		list := parseFeed(t, printFeed(t, f, private), "")
		if i < 2 {
			shut = list
		}
		for _, l := range list {
			if opens := l.Sealed == 0 && len(l.Tables) == 1; opens != (i == 2) {
				t.Errorf("with %d keys: %+v", i, l)
			}
		}
		if len(list) < 10 || len(list) > len(shut) {
			t.Errorf("with %d keys: %d lines, and %d without", i, len(list), len(shut))
		}
		fixture.Check(t, f.Close())
		o.RecoveryKeys = append(o.RecoveryKeys, fixture.Must(keys.ParseEncryptionKeyPEM(
			r.file(t, fmt.Sprintf("member%d_enc_privk.pem", i))))(t))
	}
}

func TestResumingAfterAnyTransaction(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	node := r.node("node")
	node.entriesPerResponse = 4
	f := caughtUp(t, r.options(t, node))
	whole := printFeed(t, f, feed.Request{})
	lines := slices.Collect(strings.Lines(whole))
	for i, l := range parseFeed(t, whole, "") {
		id := fixture.Must(ledger.ParseTxID(l.ID))(t)
		fixture.Equal(t, printFeed(t, f, feed.Request{After: id}), strings.Join(lines[i+1:], ""),
			id)
		id.View++
		fixture.Fails(t, f.Feeds().Print(t.Context(), io.Discard, feed.Request{After: id}),
			verified.ErrUnknown)
	}
}

// A file that was cut anywhere is completed, and no other file is touched.
func TestAFeedInAFile(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f := caughtUp(t, r.options(t, r.node("node")))
	whole, name := printFeed(t, f, feed.Request{}), ""
	first := strings.Index(whole, "\n")
	for _, size := range []int{0, 3, 70, first, first + 1, first + 2, len(whole) - 1, len(whole)} {
		name = filepath.Join(t.TempDir(), "feed") // an emptied file would count as rotated
		fixture.Write(t, name, whole[:size])
		fixture.Check(t, f.Feeds().Append(t.Context(), name, feed.Request{}))
		fixture.Equal(t, string(fixture.File(t, name)) == whole, true, size)
	}
	for text, want := range map[string]error{
		"my notes": feed.ErrNoFeed, "my\nnotes": feed.ErrNoFeed, "\n": feed.ErrNoFeed, `{"id":"9.3"}` + "\n": verified.ErrUnknown,
	} {
		fixture.Write(t, name, text)
		fixture.Fails(t, f.Feeds().Append(t.Context(), name, feed.Request{}), want, text)
		fixture.Equal(t, string(fixture.File(t, name)), text)
	}
}

// After elections in a lost stretch the recovered service uses its ids again. The time in the last
// line of a file tells which history that is of.
func TestAFileIsToldOfALossOnce(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	f, name := caughtUp(t, r.options(t, r.node("node"))), filepath.Join(t.TempDir(), "feed")
	whole, kept := printFeed(t, f, feed.Request{}), r.signs[2]
	first := ledger.TxID{View: kept.View, Seqno: kept.Seqno + 1}
	f.verifier.Losses = []verified.Loss{{Kept: kept, First: first, Last: r.end()}}
	f.verifier.publishHead()
	f.publishEnd()
	told := printFeed(t, f, feed.Request{After: r.end()})
	fixture.Equal(t, parseFeed(t, told, r.end().String())[0].Kind, "loss", "an id alone")
	old := strings.ReplaceAll(whole, `"signed_at":"2`, `"signed_at":"1`)
	for has, want := range map[string]string{whole: whole, old: old + told} {
		fixture.Write(t, name, has)
		for range 2 {
			fixture.Check(t, f.Feeds().Append(t.Context(), name, feed.Request{}))
			fixture.Equal(t, string(fixture.File(t, name)) == want, true, has == old)
		}
	}
}

func TestEvents(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	lines, node := slices.Collect(strings.Lines(r.wholeFeed(t))), r.node("node").upTo(1)
	f, l := openFollower(t, r.options(t, node)), fixture.Must(Listen("127.0.0.1:0"))(t)
	runInBackground(t, f.Run)
	runInBackground(t, func(ctx context.Context) error {
		return Serve(ctx, l, f.Feeds().Routes([]byte("token"), localuser.Set{}))
	})
	fixture.Must(f.Wait(t.Context(), 0))(t)
	get := func(query, name, value string) *http.Response {
		q := fixture.Must(http.NewRequestWithContext(t.Context(), http.MethodGet,
			"http://"+l.Addr().String()+"/feed"+query, nil))(t)
		q.Header.Set("Authorization", "Bearer token")
		if q.Header.Set(name, value); name == "Host" {
			q.Host = value
		}
		a := fixture.Must(http.DefaultClient.Do(q))(t)
		t.Cleanup(func() { _ = a.Body.Close() })
		return a
	}
	for c, want := range map[[3]string]int{
		{"", "Host", "ledger.example"}: 421, {"", "Origin", "https://page.example"}: 403,
		{"", "Sec-Fetch-Site", "cross-site"}: 403, {"", "Sec-Fetch-Site", "same-site"}: 403,
		{"", "Authorization", "Bearer other"}: 401, {"", "Last-Event-ID", "7.1"}: 409,
		{"?after=x", "A", "b"}: 400, {"?kind=apps", "A", "b"}: 400, {"?tables=x", "A", "b"}: 400,
	} {
		fixture.Equal(t, get(c[0], c[1], c[2]).StatusCode, want, c)
	}
	unknown := httptest.NewRecorder()
	f.Feeds().Routes(nil, localuser.Set{}).
		ServeHTTP(unknown, httptest.NewRequest("GET", "/feed", nil))
	fixture.Equal(t, unknown.Code, 403, "without a token, only a known user is admitted")
	later := bufio.NewReader(get("?after=7.9", "A", "b").Body)
	events := bufio.NewReader(get("?after=2.2", "Last-Event-ID", "2.1").Body)
	node.upTo(len(r.signs))
	for _, text := range lines[1:] {
		id, _ := feed.ParseLineID([]byte(text))
		fixture.Equal(t, readEvent(t, events), "id: "+string(id)+"\ndata: "+text)
	}
	if got := readEvent(t, later); !strings.HasPrefix(got, "event: refused\ndata: refused: 7.9: ") {
		t.Error(got)
	}
	for _, address := range []string{":0", "0.0.0.0:0", "127.0.0.1"} {
		_, err := Listen(address)
		fixture.Fails(t, err, "want 127.0.0.1:PORT", address)
	}
}

// readEvent returns the next event that is no comment.
func readEvent(t *testing.T, from *bufio.Reader) (text string) {
	for {
		line := fixture.Must(from.ReadString('\n'))(t)
		if line == "\n" && text != "" {
			return text
		} else if line != "\n" && line != ":\n" {
			text += line
		}
	}
}

var hookSecret = []byte("a secret of more than 24 bytes")

// hookReceiver is a webhook that takes each line once, as a consumer should.
type hookReceiver struct {
	t  testing.TB
	mu sync.Mutex
	// down fails requests. deaf takes their lines first.
	down, deaf bool
	requests   int
	got        string
}

func (h *hookReceiver) RoundTrip(r *http.Request) (*http.Response, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.requests++; h.down {
		return nil, errors.New("no route")
	}
	body := fixture.Must(io.ReadAll(r.Body))(h.t)
	mac := hmac.New(sha256.New, hookSecret)
	fmt.Fprintf(mac, "%s.%s.%s", r.Header.Get("webhook-id"), r.Header.Get("webhook-timestamp"), body)
	fixture.Equal(h.t, r.Header.Get("webhook-signature"),
		"v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	for text := range strings.Lines(string(body)) {
		if !strings.Contains(h.got, text) {
			h.got += text
		} else if r.Header.Get("x-concordat-repeats") != "possible" {
			h.t.Errorf("a line is repeated without a word: %.40s", text)
		}
	}
	w := httptest.NewRecorder()
	if h.deaf {
		w.WriteHeader(http.StatusInternalServerError)
	}
	return w.Result(), nil
}

func (h *hookReceiver) set(down, deaf bool) (got string, requests int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down, h.deaf = down, deaf
	return h.got, h.requests
}

func (h *hookReceiver) hook(address string) *webhook.Hook {
	secret := "whsec_" + base64.StdEncoding.EncodeToString(hookSecret) + "\n"
	hook := fixture.Must(webhook.New(address, []byte(secret)))(h.t)
	hook.Client.Transport = h
	return hook
}

// A webhook that is down for a day holds up neither the follower nor another webhook.
func TestAWebhookThatIsDown(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	want := r.wholeFeed(t)
	synctest.Test(t, func(t *testing.T) {
		node := r.node("node")
		node.entriesPerResponse = 3
		f := caughtUp(t, r.options(t, node))
		dead, live := &hookReceiver{t: t, down: true}, &hookReceiver{t: t}
		runInBackground(t, func(ctx context.Context) error {
			return dead.hook("https://dead.example/secret-path").Post(ctx, f.Feeds(), feed.Request{})
		})
		time.Sleep(time.Hour)
		fixture.Check(t, live.hook("https://live.example").Post(t.Context(), f.Feeds(), feed.Request{}))
		fixture.Equal(t, live.got, want)
		fixture.Equal(t, live.requests, 1, "requests to catch up")
		time.Sleep(23 * time.Hour)
		fixture.Equal(t, f.Progress().Consumers[0],
			ConsumerProgress{Name: "https://dead.example", LastError: "no route"})
		if _, requests := dead.set(false, true); requests > 24*60+10 {
			t.Errorf("%d requests in a day", requests)
		}
		time.Sleep(5 * time.Minute)
		dead.set(false, false)
		time.Sleep(2 * time.Minute)
		got, _ := dead.set(false, false)
		fixture.Equal(t, got, want)
		fixture.Equal(t, f.Progress().Consumers[0],
			ConsumerProgress{Name: "https://dead.example", At: r.end()})
	})
}

func TestAWebhookAfterARestart(t *testing.T) {
	r := loadRecording(t, "rollback_trio")
	node, h := r.node("node"), &hookReceiver{t: t}
	o := r.options(t, node)
	for i := range r.signs {
		node.upTo(i + 1)
		f, before := caughtUp(t, o), h.requests
		fixture.Check(t, h.hook("https://hook.example").Post(t.Context(), f.Feeds(), feed.Request{}))
		fixture.Equal(t, h.requests, before+1)
		if f.crash(); i == 3 { // the webhook gets everything again, and is told so
			flipBit(t,
				fixture.Must(filepath.Glob(filepath.Join(o.Dir, macstore.Folder, "hook-*")))(t)[0])
			f = caughtUp(t, o)
			fixture.Check(t, h.hook("https://hook.example").Post(t.Context(), f.Feeds(), feed.Request{}))
			fixture.Equal(t, h.requests, before+2)
			f.crash()
		}
	}
	fixture.Equal(t, h.got, r.wholeFeed(t))
}
