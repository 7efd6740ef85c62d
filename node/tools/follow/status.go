package follow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"
	"unicode/utf8"

	"concordat/governance/electorate"
	"concordat/ledger"
	"concordat/ledger/keyring"
	"concordat/node/host/metrics"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/operate/ownnode"
)

// Status is how a follower is doing, for people and their monitors.
type Status struct {
	At time.Time `json:"at"`
	// Verified is the end of the copy, and Remembered the root in the memory. "" is none.
	Verified   string `json:"verified"`
	Remembered string `json:"remembered"`
	// Recorded is the seqno of the member's root on the ledger, 0 for none.
	Recorded ledger.Seqno   `json:"recorded_on_ledger"`
	Lag      uint64         `json:"lag"`
	Sources  []SourceStatus `json:"sources"`
	Peers    []*Peer        `json:"roots"`
	// SignsWith is SignsWithOwnKey, SignsWithVotingKey, or "" for a follower without a key.
	SignsWith string `json:"signs_with,omitempty"`
	// Keyring is the follower's newest file of the keyring, nil for none.
	Keyring *keyring.Name `json:"keyring,omitempty"`
	// StrayKeyrings are the files in its folder that it cannot report.
	StrayKeyrings []keyring.Name `json:"stray_keyrings,omitempty"`
	// Recovery says whether the follower approved a recovered service that is not open yet, or why
	// not.
	Recovery string `json:"recovery,omitempty"`
	// StopsMember: for that reason the member should not approve either.
	StopsMember bool `json:"recovery_stops_member,omitempty"`
	// Doubts are about services that are not open yet.
	Doubts []Doubt `json:"doubts,omitempty"`
	// Recovered is nil unless the followed service began with a recovery.
	Recovered *Recovered `json:"recovered,omitempty"`
	// NodeURLs are the addresses of the trusted nodes in the copy.
	NodeURLs []string `json:"node_urls,omitempty"`
	// SeatURLs are those at which members reach the seats in the copy.
	SeatURLs []string `json:"seat_urls,omitempty"`
	// OwnNodes are the interfaces of the organisation's seats in the copy.
	OwnNodes []ownnode.Interface `json:"own_nodes,omitempty"`
	// Discrepancies is nil if there are none. It also has those that were acknowledged.
	Discrepancies *Discrepancies `json:"discrepancies,omitempty"`
	// Electorate has the changes of the members in the copy.
	Electorate electorate.History `json:"electorate,omitzero"`
	alert.Board

	verified, remembered ledger.Seqno
}

// SourceStatus is how a source is doing.
type SourceStatus struct {
	Name   string `json:"name"`
	Commit string `json:"commit,omitempty"`
	Fault  string `json:"fault,omitempty"`
}

// MaxStatusAge is the age from which on a status is of a follower that does not run.
const MaxStatusAge = time.Minute

// maxStatusBytes bounds the file of a status. It allows for the longest names that others can
// give their files in a shared folder.
const maxStatusBytes = 8 << 20

// Status reads what the follower last wrote about itself.
func (m *Memory) Status() (*Status, error) {
	file, s := filepath.Join(m.dir, memoryStatus), new(Status)
	text, err := readUpTo(file, maxStatusBytes)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) { // json.Unmarshal would replace such bytes without a word
		return nil, fmt.Errorf("%s is damaged: a running follower writes it anew", file)
	}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	s.Peers = slices.DeleteFunc(s.Peers, func(p *Peer) bool { return p == nil })
	return s, nil
}

// IsStale reports whether a status is too old, or from the future.
func (s *Status) IsStale(now time.Time, age time.Duration) bool { return now.Sub(s.At).Abs() > age }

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
		text, err := metrics.Encode(format, append(w.status.Load().metricSeries(),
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

// metricSeries returns the status for Prometheus.
func (s *Status) metricSeries() []metrics.Series {
	gauge := func(name, help string, value uint64) metrics.Series {
		return metrics.Series{
			Name: "concordat_follower_" + name, Help: help,
			Samples: []metrics.Sample{{Value: float64(value)}},
		}
	}
	alerts := metrics.Series{
		Name: "concordat_follower_alerts", Help: "Alerts that hold.", Labels: []string{"kind"},
	}
	for _, kind := range alert.Kinds() {
		sample := metrics.Sample{Labels: []string{string(kind)}}
		for _, a := range s.AllAlerts() {
			if a.Kind == kind {
				sample.Value++
			}
		}
		alerts.Samples = append(alerts.Samples, sample)
	}
	return []metrics.Series{
		alerts,
		gauge("verified_seqno", "Newest signature that the follower verified.", s.verified),
		gauge("remembered_seqno", "Signature in the follower's memory.", s.remembered),
		gauge("lag_transactions", "Committed transactions that are not verified yet.", s.Lag),
	}
}
