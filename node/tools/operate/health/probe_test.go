package health

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestAProbeBlamesTheNodeAtFault(t *testing.T) {
	failed := errors.New("no response")
	to := func(ids ...string) Work { return Work{Unreached: ids} }
	for name, c := range map[string]struct {
		work        [3]Work
		stuck, text string
	}{
		"all work":       {[3]Work{}, "", "all is well"},
		"a frozen disk":  {[3]Work{1: {Failed: []string{"disk"}}}, "bob:disk", "2 of 3 alive"},
		"a stale node":   {[3]Work{2: {ReadFault: failed}}, "carol:read", "probe (read): no response"},
		"a cut-off site": {[3]Work{to(carol), to(carol), to(alice, bob)}, "carol:link", "reach no other node"},
		"one direction":  {[3]Work{1: to(carol)}, "bob:link", "do not reach carol's node"},
		"no response":    {[3]Work{to(bob), {Fault: failed}, to(bob)}, "bob:address", "(address)"},
		"two are gone":   {[3]Work{to(bob, carol), {Fault: failed}, {Fault: failed}}, "bob:address carol:address", ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newThreeNodes()
			for i, w := range c.work {
				w.ID = f.Progress[i].ID
				f.Work = append(f.Work, w)
			}
			expectStuck(t, f, c.stuck, c.text)
		})
	}
}

func TestAProbeWorksThroughThePublishedAddress(t *testing.T) {
	self := `{"node_id":"` + bob + `"}`
	for name, c := range map[string]struct {
		answers map[string]string
		want    string
	}{
		"a node of 0.4.0": {map[string]string{"/node/network/nodes/self": self}, "all is well"},
		"a frozen disk": {map[string]string{
			"/node/network/nodes/self": self, "/node/health:probe": `{"failed":["disk"]}`,
		}, "node bbbbbbbb… fails the probe (disk)"},
		"another node": {
			map[string]string{"/node/network/nodes/self": `{"node_id":"` + carol + `"}`},
			"node cccccccc… answers at its address",
		},
	} {
		published := pki.Flags(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && r.Header.Get("x-concordat-read") != "linearizable" {
				t.Errorf("%s: a read is not confirmed", name)
			}
			serve(c.answers)(w, r)
		})
		asked := pki.Flags(t, serveNode(alice, map[string]string{
			"/node/network/nodes": fmt.Sprintf(
				`{"nodes":[{"node_id":%q,"rpc_interfaces":{"main":{"published_address":%q}}}]}`,
				bob, strings.TrimPrefix(published[1], "https://")),
		}))
		f := fixture.Must(Observe(t.Context(), Target{
			URLs: asked[1:2], Probe: true,
			ServiceCert: append(fixture.File(t, asked[3]), fixture.File(t, published[3])...),
		}))(t)
		fixture.Contains(t, Summarize(f, time.Now()).Service, c.want)
	}
}
