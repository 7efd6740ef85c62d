package doctor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/node/client/profile"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/health"
)

// RunChecklist goes through the production checklist in a member's folder, which is the working
// one. facts are about its service, and followerDir is where its follower is.
func RunChecklist(facts *health.Facts, own *profile.Profile, followerDir string) []health.Check {
	_, errNode := os.Stat(founding.NodeConfigFile)
	w := health.Workstation{
		RunsApart: facts.Export != nil || followerDir != own.Memory || errNode != nil,
	}
	for _, key := range []string{own.MemberKey, own.RecoveryKey} {
		if _, err := os.Stat(key); err == nil {
			w.OnlineKeys = append(w.OnlineKeys, filepath.Base(key))
		}
	}
	return health.RunChecklist(facts, w, time.Now())
}

// MissError names the rows of the checklist that have a miss.
type MissError struct{ Rows []string }

func (e *MissError) Error() string {
	return fmt.Sprintf("the checklist has misses in %s: run the command below each",
		strings.Join(e.Rows, ", "))
}

// Judge returns a *MissError if the checklist has a miss outside of the accepted rows.
func Judge(checks []health.Check, accepted []string) error {
	var rows []string
	for _, c := range checks {
		if c.Verdict == health.Missed && !slices.Contains(accepted, c.Row) {
			rows = append(rows, c.Row)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return &MissError{slices.Compact(rows)}
}
