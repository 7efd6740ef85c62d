// discrepancies.go ends the alert about discrepancies that a later version no longer finds.

package follow

import (
	"crypto/rand"

	"concordat/node/tools/follow/macstore"
)

// replayRevision is raised whenever governance/history stops finding a discrepancy that it found
// before. Followers that have counted any then audit their copies again.
const replayRevision = 2

// resetIfOtherRevision makes the follower audit its copy again if another revision counted its
// discrepancies. It reports whether it did. The audit must end at the same head, so it waits for a
// later start while the follower is on the route of a lookahead, or was given the certificate of an
// unknown service.
func (v *verifier) resetIfOtherRevision() (bool, error) {
	if v.Discrepancies == 0 {
		v.Revision = replayRevision
	}
	if v.Revision == replayRevision || v.Goal != nil || v.namesNewService() {
		return false, nil
	}
	v.opts.Log.Info("auditing the copy from its first entry on",
		"reason", "another version found discrepancies in it")
	v.resumeState = resumeState{
		Epoch: rand.Text(), Revision: replayRevision, Services: v.Services, Losses: v.Losses,
	}
	return true, v.macFiles.Save(macstore.StateName, &v.resumeState, nil)
}
