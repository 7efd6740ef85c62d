// recovered.go tells people of each recovery. A follower cannot tell a power cut from copies of the
// nodes that took their addresses while the first ones go on. Only people can ask the operators.

package follow

import (
	"time"

	"concordat/governance/tables"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/follow/verified"
)

// readRecovered returns the recovery that began an open service, nil if none did.
func readRecovered(tx *kv.Tx) *memdir.Recovered {
	info, _, _ := tables.Service.Get(tx) // the audit reports a bad row
	if info.Status != tables.ServiceOpen || info.RecoveryCount == nil || *info.RecoveryCount == 0 {
		return nil
	}
	return &memdir.Recovered{
		Service: verified.KeyID([]byte(info.Cert)), Began: info.CurrentServiceCreateTxID,
		Count: *info.RecoveryCount,
	}
}

// observeRecovery returns the newest recovery, and logs when its alert begins and ends.
func (r *statusReporter) observeRecovery(now time.Time) (found *memdir.Recovered) {
	r.follower.State(func(tx *kv.Tx) { found = readRecovered(tx) })
	old := r.status.Load().Recovered
	switch {
	case found == nil || r.memory.HasAcknowledged(found):
		r.logAlerts(nil, old.Alerts())
	case old != nil && old.Service == found.Service && old.Alert != nil:
		found.Alert = old.Alert
	default:
		found.Alert = new(alert.New(alert.Recovered, found.Service,
			"the service was recovered at %[1]s (recovery %[2]d): ask the operators why, and whether all earlier nodes have stopped; `concordat follow acknowledge DIR %[1]s` ends this alert", found.Began, found.Count))
		found.Alert.Since = now.UTC().Truncate(time.Second)
		r.logAlerts(found.Alerts(), nil)
	}
	return found
}
