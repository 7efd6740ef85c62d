package health

import (
	"fmt"

	"concordat/governance/tables"
	"concordat/ledger/base/escape"
)

// noteRecovery tells of the newest recovery. It is no problem, so scripts that wait for a service
// after a power cut go on.
func (s *Summary) noteRecovery(f *Facts) {
	if !s.Verified || s.ServiceStatus != tables.ServiceOpen || f.Network.Recoveries == 0 {
		return
	}
	s.Recovered = fmt.Sprintf("%s, last at transaction %s",
		escape.Plural(f.Network.Recoveries, "time", "times"), quote(f.Network.Began))
	if f.Follower != nil && f.Follower.Recovered != nil && f.Follower.Recovered.Alert != nil {
		s.Recovered += "; you have not acknowledged that recovery: see `concordat follow status`"
	}
}
