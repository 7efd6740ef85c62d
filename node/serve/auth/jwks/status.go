package jwks

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/jwtkeys"
	"concordat/node/host/conditions"
	"concordat/node/nodeapi"
)

// Metrics counts refreshes of single issuers since this node started. While none is running,
// attempts is the sum of the others.
type Metrics struct {
	Attempts  uint64 `json:"attempts"`
	Failures  uint64 `json:"failures"`
	Successes uint64 `json:"successes"`
}

// Status is the result of refreshing one issuer's keys on this node.
type Status struct {
	LastAttempt time.Time
	LastSuccess time.Time // zero: none yet
	Reason      string    // why the last finished attempt failed; "" after a success

	isStale bool   // the last attempt of this primary failed
	skipped string // the keys that were skipped the last time, and why
}

// errorText returns an error as text for people, bounded in length.
func errorText(err error) string { return truncate(err.Error(), maxReason) }

// Metrics returns the counters.
func (r *Refresher) Metrics() Metrics {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.metrics
}

// Status returns the result of refreshing an issuer's keys; false if this node did not attempt it.
func (r *Refresher) Status(issuer string) (Status, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, ok := r.mu.status[issuer]
	return s, ok
}

// Conditions is a conditions.Source. It tells of the first failed refresh, while the old keys may
// still work, since the remedy may need a vote.
func (r *Refresher) Conditions() []nodeapi.Condition {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, issuer := range slices.Sorted(maps.Keys(r.mu.status)) {
		if r.mu.status[issuer].isStale {
			return conditions.If(true, "TokenKeysStale",
				"cannot refresh the keys of "+truncateForLog(issuer)+", and refuses tokens under new ones",
				"have its operator read the reason in its log; a new root needs a vote for set_ca_cert_bundle")
		}
	}
	return nil
}

// forgetFailures is for a backup, whose keys the primary refreshes.
func (r *Refresher) forgetFailures() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for issuer, s := range r.mu.status {
		s.isStale = false
		r.mu.status[issuer] = s
	}
}

// retainIssuers drops the status of issuers that are no longer refreshed.
func (r *Refresher) retainIssuers(list []issuerSnapshot) {
	r.mu.Lock()
	defer r.mu.Unlock()
	status, early := make(map[string]Status, len(list)), make(map[string]*earlyRefresh, len(list))
	for _, s := range list {
		if early[s.URL] = r.mu.earlyWake[s.URL]; early[s.URL] == nil {
			host, _ := jwtkeys.Host(s.URL) // without a host it is never refreshed early
			early[s.URL] = &earlyRefresh{host: host}
		}
		if was, ok := r.mu.status[s.URL]; ok {
			status[s.URL] = was
		}
	}
	r.mu.status, r.mu.earlyWake = status, early
}

func (r *Refresher) recordAttempt(issuer string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.metrics.Attempts++
	s := r.mu.status[issuer]
	s.LastAttempt = r.cfg.Now()
	r.mu.status[issuer] = s
}

// recordResult records the result of an attempt. It reports whether a success ended a run of
// failures.
func (r *Refresher) recordResult(issuer string, err error) (recovered bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.status[issuer]
	s.isStale = err != nil && !errors.Is(err, errDeposed) && !errors.Is(err, errChanged)
	recovered = s.Reason != "" && err == nil
	if err != nil {
		r.mu.metrics.Failures++
		s.Reason = errorText(err)
	} else {
		r.mu.metrics.Successes++
		s.LastSuccess, s.Reason = r.cfg.Now(), ""
	}
	r.mu.status[issuer] = s
	return recovered
}

// logSkippedKeys logs, once, the keys of a set that cannot verify tokens here.
func (r *Refresher) logSkippedKeys(issuer string, skipped []string) {
	text := truncate(strings.Join(skipped, "; "), maxReason)
	r.mu.Lock()
	s := r.mu.status[issuer]
	same := s.skipped == text
	s.skipped = text
	r.mu.status[issuer] = s
	r.mu.Unlock()
	if !same && text != "" {
		r.cfg.Log.Info("some keys of an issuer are ignored: they cannot verify tokens here",
			"issuer", truncateForLog(issuer), "reason", text)
	}
}
