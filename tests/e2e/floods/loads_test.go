//go:build integration && linux

package floods

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// flood has the clients of one user, each with a connection of its own.
type flood struct {
	s       *service.Service
	url     string
	ctx     context.Context
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu       sync.Mutex
	statuses map[int]int
	// heads has what each key may begin with: the last acknowledged value, and later ones whose
	// fate the client was not told.
	heads map[string][]string
}

// loadGenerator starts clients.
type loadGenerator func(*flood)

func newFlood(s *service.Service, n *sandbox.Node) *flood {
	f := &flood{s: s, url: n.URL, statuses: map[int]int{}, heads: map[string][]string{}}
	f.ctx, f.cancel = context.WithCancel(s.Context())
	return f
}

func (f *flood) stop() {
	f.cancel()
	f.clients.Wait()
}

// repeat runs a step on so many connections until the flood ends.
func (f *flood) repeat(connections int, step func(c *http.Client, connection, round int)) {
	for i := range connections {
		c := f.s.HTTP("user0")
		c.Timeout = service.Timeout
		f.clients.Go(func() {
			defer c.CloseIdleConnections()
			for round := 0; f.ctx.Err() == nil; round++ {
				step(c, i, round)
			}
		})
	}
}

// send returns a response with one of the wanted statuses, whose body is unread. After a refusal it
// backs off as it is told, and returns nil.
func (f *flood) send(c *http.Client, method, path, body string, want ...int) *http.Response {
	req, err := http.NewRequest(method, f.url+path, strings.NewReader(body))
	var resp *http.Response
	if err == nil {
		resp, err = c.Do(req)
	}
	if err != nil {
		f.s.Errorf("%s %s: %v", method, path, err)
		f.cancel()
		return nil
	}
	f.mu.Lock()
	f.statuses[resp.StatusCode]++
	f.mu.Unlock()
	if slices.Contains(want, resp.StatusCode) {
		return resp
	}
	if text := drain(resp); resp.StatusCode != http.StatusServiceUnavailable ||
		resp.Header.Get("Retry-After") != "1" {
		f.s.Errorf("%s %s: %d %s", method, path, resp.StatusCode, text)
		f.cancel()
	}
	f.sleep(time.Second)
	return nil
}

func (f *flood) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.ctx.Done():
	}
}

func drain(resp *http.Response) string {
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

// largeWrites writes values of 100 kB and of 1 MB on 32 connections, to a state of 1.1 GB.
func largeWrites(f *flood) {
	const keysEach = 64
	padding, epoch := strings.Repeat("x", 1_000_000), time.Now().Unix()%1e6
	f.repeat(32, func(c *http.Client, connection, round int) {
		key := fmt.Sprintf("%d-%d", connection, round%keysEach)
		head := fmt.Sprintf("%06d%010d", epoch, round)
		value := head + padding[:[]int{100_000, 1_000_000}[connection%2]]
		resp := f.send(c, http.MethodPut, "/app/values/"+key, value,
			http.StatusNoContent, http.StatusGatewayTimeout)
		if resp == nil {
			return
		}
		drain(resp)
		f.mu.Lock()
		defer f.mu.Unlock()
		if resp.StatusCode == http.StatusNoContent {
			f.heads[key] = []string{head}
		} else if f.heads[key] != nil { // a backup did not wait for the primary's response
			f.heads[key] = append(f.heads[key], head)
		}
	})
}

// checkWrites reads the committed state: it has every acknowledged write, and none that was
// refused.
func (f *flood) checkWrites() {
	c, linearizable := f.s.HTTP("user0"), http.Header{"X-Concordat-Read": {"linearizable;timeout=60s"}}
	for key, heads := range f.heads {
		got := service.Send(f.s, c, http.MethodGet, f.url+"/app/values/"+key, linearizable, "").
			Must(http.StatusOK).Body
		fixture.Equal(f.s, slices.Contains(heads, got), true, key, "is", got, "and not of", heads)
	}
}

// fullHeaps runs 200 scripts that fill their heap, and 50 that fill their stack. On a busy
// machine those may pass their time limit.
func fullHeaps(f *flood) {
	call := func(path string, want ...int) func(*http.Client, int, int) {
		return func(c *http.Client, _, _ int) {
			if resp := f.send(c, http.MethodGet, path, "", want...); resp != nil {
				drain(resp)
			}
		}
	}
	f.repeat(200, call("/app/heap", http.StatusInternalServerError))
	f.repeat(50, call("/app/stack", http.StatusOK, http.StatusInternalServerError))
}

// unreadResponses asks for 20 MB on 200 connections, reads only the headers, and hangs up much
// later. A backup forwards a POST, and may then give up on the primary or on its response.
func unreadResponses(method string) loadGenerator {
	want := []int{http.StatusOK}
	if method == http.MethodPost {
		want = append(want, http.StatusInternalServerError, http.StatusGatewayTimeout)
	}
	return func(f *flood) {
		f.repeat(200, func(c *http.Client, _, _ int) {
			if resp := f.send(c, method, "/app/bytes/20000000", "", want...); resp != nil {
				f.sleep(20 * time.Second)
				resp.Body.Close()
			}
		})
	}
}
