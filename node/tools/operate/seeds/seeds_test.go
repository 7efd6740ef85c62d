package seeds

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/ledger/base/jsondoc"
	"concordat/node/client"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestOnlyAnInterfaceForMembersIsLearnt(t *testing.T) {
	for text, want := range map[string]string{
		`{"published_address":"a:1"}`:                                    "https://a:1",
		`{"published_address":"[::1]:1"}`:                                "https://[::1]:1",
		`{"published_address":"0.0.0.0:1"}`:                              "",
		`{"published_address":"a:1,https://b:1"}`:                        "",
		`{"published_address":"a/path:1"}`:                               "",
		`{"published_address":"a:1","accepted_endpoints":["/app"]}`:      "",
		`{"published_address":"a:1","endorsement":{"authority":"Node"}}`: "",
	} {
		got, _ := NodeURL(map[string]jsondoc.Opaque{"i": jsondoc.Opaque(text)})
		fixture.Equal(t, got, want, text)
	}
}

func TestABookOutlivesItsSeeds(t *testing.T) {
	var rows atomic.Value
	list := func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"nodes":[%s]}`, rows.Load())
	}
	row := func(status, url string) string {
		return fmt.Sprintf(`{"status":%q,"rpc_interfaces":{"i":{"published_address":%q}}}`, status,
			strings.TrimPrefix(url, "https://"))
	}
	authority := pki.Authority(t, "service")
	host := pki.Host(t, "127.0.0.1", authority)
	seed, moved, pending := host.Serve(t, list), host.Serve(t, list), host.Serve(t, list)
	c := fixture.Must(client.New(client.Options{URL: seed.URL, ServiceCert: authority.PEM}))(t)
	defer c.Close()
	path, given := filepath.Join(t.TempDir(), "nodes"), []string{seed.URL}
	refresh := func() []string {
		b := Read(path, given)
		if b.Refresh(t.Context(), c) {
			fixture.Check(t, b.Write(path))
		}
		return Read(path, given).URLs()
	}
	rows.Store(row("Trusted", moved.URL) + "," + row("Pending", pending.URL))
	fixture.SlicesEqual(t, refresh(), []string{seed.URL, moved.URL}, "a load balancer stays in front")
	rows.Store(row("Trusted", moved.URL) + "," + row("Retired", seed.URL))
	fixture.SlicesEqual(t, refresh(), []string{moved.URL, seed.URL}, "a retired node comes last")
	rows.Store("")
	fixture.SlicesEqual(t, refresh(), []string{moved.URL, seed.URL}, "an outage changes nothing")
	fixture.SlicesEqual(t, Read(path, []string{pending.URL}).URLs(), []string{pending.URL})
}

func TestCommandsBeginAtTheAddressThatAnswered(t *testing.T) {
	var rows string
	var silent atomic.Pointer[string]
	list := func(w http.ResponseWriter, r *http.Request) {
		if "https://"+r.Host == *silent.Load() {
			<-r.Context().Done()
			return
		}
		fmt.Fprintf(w, `{"nodes":[%s]}`, rows)
	}
	authority := pki.Authority(t, "service")
	host := pki.Host(t, "127.0.0.1", authority)
	own, other := host.Serve(t, list).URL, host.Serve(t, list).URL
	const row = `{"status":"Trusted","rpc_interfaces":{"i":{"published_address":%q}}}`
	rows = fmt.Sprintf(row+","+row, own[len("https://"):], other[len("https://"):])
	c := fixture.Must(client.New(client.Options{URL: own, ServiceCert: authority.PEM}))(t)
	defer c.Close()
	path := filepath.Join(t.TempDir(), "nodes")
	whileSilent := func(url string) []string {
		silent.Store(&url)
		if b := Read(path, []string{own}); b.Refresh(t.Context(), c, other) {
			fixture.Check(t, b.Write(path))
		}
		return Read(path, []string{own}).URLs()
	}
	fixture.SlicesEqual(t, whileSilent(own), []string{other, own})
	fixture.SlicesEqual(t, whileSilent(own), []string{other, own})
	fixture.SlicesEqual(t, whileSilent(other), []string{own, other}, "the own node is back")
}

func FuzzBook(f *testing.F) {
	f.Add([]byte(`{"nodes":["https://a:1","http://b:1","https://c:1,d"],"former":["https://a:1"]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		for i, url := range parse(text, nil).URLs() {
			if i >= MaxNodes+maxFormer || !strings.HasPrefix(url, "https://") ||
				strings.ContainsAny(url, ", \n") {
				t.Errorf("address %d is %q", i, url)
			}
		}
	})
}

// The node at old is retired. It runs an earlier release, or was cut off before it learnt that.
func TestALiveListRetiresANodeThatDoesNotSaySo(t *testing.T) {
	var lists, seats sync.Map
	serve := func(w http.ResponseWriter, r *http.Request) {
		rows, _ := lists.Load("https://" + r.Host)
		vacant, _ := seats.LoadOrStore("", "")
		fmt.Fprintf(w, `{"nodes":[%s],"seats":[{"rpc_addresses":[%q]}]}`, rows, vacant)
	}
	row := func(status, url string, primary bool) string {
		return fmt.Sprintf(`{"status":%q,"primary":%v,"rpc_interfaces":{"i":{"published_address":%q}}}`,
			status, primary, strings.TrimPrefix(url, "https://"))
	}
	authority := pki.Authority(t, "service")
	host := pki.Host(t, "127.0.0.1", authority)
	old, live := host.Serve(t, serve).URL, host.Serve(t, serve).URL
	c := fixture.Must(client.New(client.Options{URL: old, ServiceCert: authority.PEM}))(t)
	defer c.Close()
	path, both := filepath.Join(t.TempDir(), "nodes"), []string{old, live}
	refresh := func() []string {
		if b := Read(path, []string{old}); b.Refresh(t.Context(), c) {
			fixture.Check(t, b.Write(path))
		}
		return Read(path, []string{old}).CurrentURLs()
	}
	present := row("Retired", old, false) + "," + row("Trusted", live, true)
	cutOff := row("Trusted", old, false) + "," + row("Trusted", live, false)
	lists.Store(live, present)
	for _, own := range []string{cutOff, present} {
		lists.Store(old, own)
		fixture.SlicesEqual(t, WithoutRetired(t.Context(), c, both), []string{live}, own)
		fixture.SlicesEqual(t, WithoutRetired(t.Context(), c, []string{live, old}), []string{live})
		fixture.SlicesEqual(t, refresh(), []string{live}, own)
	}
	fixture.SlicesEqual(t, WithoutRetired(t.Context(), c, []string{old}), []string{old})

	lists.Store(old, cutOff)
	lists.Store(live, row("Trusted", live, true))
	fixture.SlicesEqual(t, refresh(), []string{live}, "the ledger has dropped its row")
	lists.Store(live, "")
	fixture.SlicesEqual(t, refresh(), []string{live}, "only the retired node answers")
	lists.Store(live, present)
	seats.Store("", strings.TrimPrefix(old, "https://"))
	fixture.SlicesEqual(t, refresh(), []string{live, old}, "its seat waits for it")
}
