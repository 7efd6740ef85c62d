package dev

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestActivityFeed(t *testing.T) {
	var n activityFeed
	for range maxFeedItems + 2 {
		n.append(feedItem{remark: "old"})
	}
	list, first := n.waitFrom(t.Context(), 0)
	if len(list) != maxFeedItems || first != 2 {
		t.Errorf("%d news from %d, want the newest %d from 2", len(list), first, maxFeedItems)
	}
	n.append(feedItem{remark: strings.Repeat("x", maxFeedBytes)})
	if len(n.list) != 1 {
		t.Errorf("%d news beside one that is too large", len(n.list)-1)
	}
	n.append(feedItem{remark: "new"})
	if list, first = n.waitFrom(t.Context(), maxFeedItems+3); len(list) != 1 ||
		list[0].remark != "new" {
		t.Errorf("after a large one: %d news from %d", len(list), first)
	}
}

func TestFeedLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n activityFeed
		got := make(chan []feedItem)
		for range 2 {
			go func() {
				list, _ := n.waitFrom(t.Context(), 0)
				got <- list
			}()
		}
		synctest.Wait()
		n.append(feedItem{remark: "at last"})
		for range 2 {
			if list := <-got; len(list) != 1 || list[0].remark != "at last" {
				t.Errorf("a page that waited got %v", list)
			}
		}
		began := time.Now()
		if list, from := n.waitFrom(t.Context(), 1); list != nil || from != 1 ||
			time.Since(began) != longPollTimeout {
			t.Errorf("without news: %v from %d after %v", list, from, time.Since(began))
		}
	})
}

// A trace can name any file, but only those of the application are read.
func TestSourceLine(t *testing.T) {
	dir := fixture.Tree(t, t.TempDir(), map[string]string{
		"app/src/m.js": "one\n  two();\n", "secret.js": "secret\n",
	})
	app := filepath.Join(dir, "app")
	fixture.Check(t, os.Symlink("../../secret.js", filepath.Join(app, "src", "link.js")))
	for trace, want := range map[string]string{
		"Error\n  at parse (native)\n  at f (" + app + "/src/m.js:2:5)": "two();",
		"Error at f (" + app + "/src/m.js:9:5)":                         "",
		"Error at f (" + app + "/src/m.js:99999999999999999999:5)":      "",
		"Error at f (" + dir + "/secret.js:1:1)":                        "",
		"Error at f (" + app + "/../secret.js:1:1)":                     "",
		"Error at f (" + app + "/src/link.js:1:1)":                      "",
	} {
		fixture.Equal(t, sourceLine(app, trace), want, trace)
	}
}

// Neither a path nor a caller leads to another server.
func TestPageAsksOnlyTheService(t *testing.T) {
	var asked atomic.Int32
	count := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) })
	service, other := httptest.NewTLSServer(count), httptest.NewTLSServer(count)
	defer service.Close()
	defer other.Close()
	dir := t.TempDir()
	fixture.Check(t, os.Mkdir(filepath.Join(dir, "common"), 0o755))
	cert := keys.CertPEM(service.Certificate().Raw)
	for _, name := range []string{"common/service_cert.pem", "x_cert.pem", "x_privk.pem"} {
		fixture.Write(t, filepath.Join(dir, name), cert)
	}
	p := Page{
		Credentials: filepath.Join(dir, "common"),
		URL:         func() (string, error) { return service.URL, nil },
	}
	for _, c := range []struct {
		pageRequest
		want string
	}{
		{pageRequest{Method: "GET", Path: "@" + other.Listener.Addr().String() + "/"}, "does not begin with /"},
		{pageRequest{Method: "GET", Path: ""}, "does not begin with /"},
		{pageRequest{Method: "GET", Path: "/", Caller: "../x"}, "escapes"},
	} {
		_, err := p.handleSend(t.Context(), &c.pageRequest)
		fixture.Fails(t, err, c.want, c.pageRequest)
	}
	if _, err := p.handleSend(t.Context(), nil); err == nil {
		t.Error("no request was sent without an error")
	}
	fixture.Equal(t, asked.Load(), 0, "requests were sent")
	if a, err := p.handleSend(t.Context(), &pageRequest{Method: "GET", Path: "/"}); err != nil ||
		a.Status != 200 {
		t.Errorf("the service itself: %+v, %v", a, err)
	}
}

// A compiled-in application is only in the node's document.
func TestEndpointsOfACompiledApp(t *testing.T) {
	service := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"paths": {"/app/tx": {"get": {}},
			"/app/notes/{id}": {"get": {}, "put": {}, "parameters": []}}}`))
	}))
	defer service.Close()
	p := Page{
		Live: &Live{}, Credentials: t.TempDir(),
		URL: func() (string, error) { return service.URL, nil },
	}
	fixture.Write(t, filepath.Join(p.Credentials, serviceCertFile),
		keys.CertPEM(service.Certificate().Raw))
	member := pki.Authority(t, "member0")
	fixture.Write(t, filepath.Join(p.Credentials, "member0_cert.pem"), member.PEM)
	fixture.Write(t, filepath.Join(p.Credentials, "member0_privk.pem"), fixture.Must(member.Key.PEM())(t))
	var own []string
	for _, e := range fixture.Must(p.listEndpoints(t.Context(), struct{}{}))(t) {
		if e.Own {
			own = append(own, e.Method+" "+e.Path)
		}
	}
	fixture.DeepEqual(t, own, []string{"PUT /app/notes/{id}", "GET /app/notes/{id}"})
}
