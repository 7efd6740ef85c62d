package follow

import (
	"context"
	"net"
	"net/http"
	"testing"

	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
)

func TestOtherMachinesGetOnlyTheSeries(t *testing.T) {
	w := new(Watcher)
	w.status.Store(new(memdir.Status))
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	runInBackground(t, func(ctx context.Context) error { return ServeMetrics(ctx, l, w) })
	get := func(path, origin string) int {
		r := fixture.Must(http.NewRequest(http.MethodGet, "http://"+l.Addr().String()+path, nil))(t)
		r.Host = "10.1.2.3:8501" // as a pod is called
		r.Header.Set("Origin", origin)
		response := fixture.Must(http.DefaultClient.Do(r))(t)
		fixture.Check(t, response.Body.Close())
		return response.StatusCode
	}
	fixture.Equal(t, get("/metrics", ""), http.StatusOK)
	fixture.Equal(t, get("/metrics", "https://example.com"), http.StatusForbidden)
	for _, path := range []string{"/feed", "/status", "/root"} {
		fixture.Equal(t, get(path, ""), http.StatusNotFound, path)
	}
}
