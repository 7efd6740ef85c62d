//go:build integration

package follow

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func addresses(s *service.Service) (list []string) {
	for _, n := range s.All() {
		list = append(list, n.URL)
	}
	return list
}

// startWriters writes at all nodes until the returned function is called, which returns the
// committed values by their transactions.
func startWriters(s *service.Service) func() map[ledger.TxID]string {
	ctx, stop := context.WithCancel(s.Context())
	var all sync.WaitGroup
	var mu sync.Mutex
	written := map[ledger.TxID]string{}
	for writer := range 3 {
		all.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				nodes, value := s.Nodes(), fmt.Sprint(writer, "-", i)
				if id, err := s.TryPut(ctx, nodes[i%len(nodes)], "k", value); err == nil {
					mu.Lock()
					written[id] = value
					mu.Unlock()
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	end := func() map[ledger.TxID]string {
		stop()
		all.Wait()
		return written
	}
	s.Cleanup(func() { end() })
	return end
}

// webhook takes each line once, by the rule of docs/spec/feed.md, and fails now and then.
type webhook struct {
	t        *testing.T
	mu       sync.Mutex
	requests int
	last     string
	feed     strings.Builder
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the follower was killed
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for text := range strings.Lines(string(body)) {
		var l feedLine
		if err := json.Unmarshal([]byte(text), &l); err == nil && l.After == h.last {
			h.feed.WriteString(text)
			h.last = l.ID
		} else if r.Header.Get("x-concordat-repeats") == "" {
			h.t.Errorf("after %s comes %.80s without a word", h.last, text)
		}
	}
	if h.requests++; h.requests%10 == 0 {
		w.WriteHeader(http.StatusBadGateway)
	}
}

func (h *webhook) waitFeedThrough(id ledger.TxID) (feed string) {
	service.Wait(h.t, "the webhook has the end", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		feed = feedThrough(h.feed.String(), id)
		return feed != ""
	})
	return feed
}

// Three organisations follow three nodes under load. Followers are killed all the time, primaries
// die and are replaced, the secret changes and certificates are renewed.
func TestFollowersSurviveKillsAndRekeys(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 3, App: service.Register, Adjust: sandbox.ServeFiles,
	})
	hook, secret := &webhook{t: t}, filepath.Join(t.TempDir(), "secret")
	receiver := httptest.NewServer(hook)
	t.Cleanup(receiver.Close)
	fixture.Write(t, secret, "a secret of more than 24 bytes")
	all := []*organisation{
		newOrganisation(t, s.Cert(), "--webhook", receiver.URL, "--webhook-secret", secret),
		newOrganisation(t, s.Cert()), newOrganisation(t, s.Cert()),
	}
	chance := rand.New(rand.NewPCG(22, 1))
	restart := func(o *organisation) {
		nodes := addresses(s)
		chance.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		o.kill()
		o.start(nodes...)
	}
	for _, o := range all {
		restart(o)
	}
	written := startWriters(s)
	renewal := service.Args{
		"valid_from": time.Now().Add(-time.Hour).UTC().Format(time.RFC3339), "validity_period_days": 30,
	}
	replace := func() {
		dead := s.Leader()
		s.Kill(dead)
		s.Replace(dead)
	}
	for _, event := range []func(){
		func() { s.Pass(service.Action{Name: "trigger_ledger_rekey"}) }, replace,
		func() {
			s.Pass(service.Action{Name: "set_all_nodes_certificate_validity", Args: renewal},
				service.Action{Name: "set_service_certificate_validity", Args: renewal})
		}, replace,
	} {
		event()
		for range 6 {
			o := all[chance.IntN(len(all))]
			if chance.IntN(2) == 0 { // so that it is also killed at the end of the ledger
				o.waitFeedThrough(s.Put(s.Leader(), "mark", "mark"))
			}
			time.Sleep(time.Duration(chance.IntN(300)) * time.Millisecond)
			restart(o)
		}
	}
	values := written()
	end := s.Put(s.Leader(), "end", "end")
	feed := hook.waitFeedThrough(end)
	lines := checkFeedComplete(t, feed)
	for id, value := range values {
		lines[id.String()].expectRow(t, "public:registers", "k", value)
	}
	if len(values) < 20 || !strings.Contains(feed, "was trusted by 1 of 1 votes") {
		t.Errorf("%d values in %d lines, or no vote", len(values), len(lines))
	}
	for i, o := range all {
		fixture.Equal(t, o.waitFeedThrough(end) == feed, true, "the feed of organisation", i)
		o.stop()
		service.Verify(t, s.File("service_cert.pem"), o.file("copy/ledger"))
		for _, fault := range []string{"fault=lies", "fault=differs", "fault=foreign", "set aside"} {
			fixture.Equal(t, strings.Contains(o.log(), fault), false, fault)
		}
	}
}

// An entry that is too large for one response comes in parts, from its file.
func TestLargeEntries(t *testing.T) {
	s := service.Start(t, service.Options{
		Nodes: 1, App: service.Register, Adjust: sandbox.ServeFiles, MaxBody: "16MB",
		ChunkSize: "8MB",
	})
	checkFollowsSizes(t, s, 10, 5<<20, 10, 5<<20, 10)
}

// checkFollowsSizes checks that a follower emits each of some values before the next one is
// written.
func checkFollowsSizes(t *testing.T, s *service.Service, sizes ...int) {
	o := newOrganisation(t, s.Cert())
	o.start(addresses(s)...)
	for _, size := range sizes {
		value := strings.Repeat("v", size)
		id := s.Put(s.Nodes()[0], "k", value)
		checkFeedComplete(t, o.waitFeedThrough(id))[id.String()].expectRow(t, "public:registers",
			"k", value)
	}
	o.stop()
	service.Verify(t, s.File("service_cert.pem"), o.file("copy/ledger"))
}
