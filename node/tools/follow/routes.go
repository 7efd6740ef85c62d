package follow

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"concordat/node/host/metrics"
)

// Handle adds the routes GET /root, /status and /metrics. They show nothing private.
func (w *Watcher) Handle(mux *http.ServeMux) *http.ServeMux {
	serve := func(path string, respond func(*http.Request) (kind string, body []byte, err error)) {
		mux.HandleFunc("GET "+path, func(to http.ResponseWriter, r *http.Request) {
			kind, body, err := respond(r)
			if err != nil {
				http.Error(to, err.Error(), http.StatusServiceUnavailable)
				return
			}
			to.Header().Set("Content-Type", kind)
			_, _ = to.Write(body) // the client has gone
		})
	}
	serve("/root", func(*http.Request) (string, []byte, error) {
		if root := w.root.Load(); root != nil {
			return "application/json", root.Marshal(), nil
		}
		return "", nil, errors.New("this follower has no root yet")
	})
	serve("/status", func(*http.Request) (string, []byte, error) {
		text, err := json.Marshal(w.status.Load())
		return "application/json", text, err
	})
	serve("/metrics", func(r *http.Request) (string, []byte, error) {
		format := cmp.Or(metrics.NegotiateFormat(r.Header.Get("Accept")),
			metrics.NegotiateFormat("text/plain"))
		text, err := metrics.Encode(format, append(metricSeries(w.status.Load()),
			droppedLinesSeries(w.opts.Log)))
		return format, text, err
	})
	return mux
}

// metricsRoute returns the only route that other machines may get, GET /metrics.
func (w *Watcher) metricsRoute() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", w.Handle(http.NewServeMux()))
	return mux
}
