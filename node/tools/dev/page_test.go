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
)

func TestNews(t *testing.T) {
	var n news
	for range maxNews + 2 {
		n.add(piece{remark: "old"})
	}
	list, first := n.after(t.Context(), 0)
	if len(list) != maxNews || first != 2 {
		t.Errorf("%d news from %d, want the newest %d from 2", len(list), first, maxNews)
	}
	n.add(piece{remark: strings.Repeat("x", maxNewsBytes)})
	if len(n.list) != 1 {
		t.Errorf("%d news beside one that is too large", len(n.list)-1)
	}
	n.add(piece{remark: "new"})
	if list, first = n.after(t.Context(), maxNews+3); len(list) != 1 || list[0].remark != "new" {
		t.Errorf("after a large one: %d news from %d", len(list), first)
	}
}

func TestNewsAreWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n news
		got := make(chan []piece)
		for range 2 {
			go func() {
				list, _ := n.after(t.Context(), 0)
				got <- list
			}()
		}
		synctest.Wait()
		n.add(piece{remark: "at last"})
		for range 2 {
			if list := <-got; len(list) != 1 || list[0].remark != "at last" {
				t.Errorf("a page that waited got %v", list)
			}
		}
		began := time.Now()
		if list, from := n.after(t.Context(), 1); list != nil || from != 1 ||
			time.Since(began) != longestPoll {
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
		message
		want string
	}{
		{message{Method: "GET", Path: "@" + other.Listener.Addr().String() + "/"}, "does not begin with /"},
		{message{Method: "GET", Path: ""}, "does not begin with /"},
		{message{Method: "GET", Path: "/", Caller: "../x"}, "escapes"},
	} {
		_, err := p.send(t.Context(), &c.message)
		fixture.Fails(t, err, c.want, c.message)
	}
	if _, err := p.send(t.Context(), nil); err == nil {
		t.Error("no request was sent without an error")
	}
	fixture.Equal(t, asked.Load(), 0, "requests were sent")
	if a, err := p.send(t.Context(), &message{Method: "GET", Path: "/"}); err != nil ||
		a.Status != 200 {
		t.Errorf("the service itself: %+v, %v", a, err)
	}
}
