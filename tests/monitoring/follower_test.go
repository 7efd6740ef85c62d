package monitoring

import (
	"slices"
	"testing"
	"time"
)

func TestFollowersRaiseAlertsButNotForVotes(t *testing.T) {
	const now = 120 // minutes
	for _, c := range []struct {
		series string
		scrapes
		want []string
	}{
		{"alerts/kind/vote", scrapes{"f", now, 3}, nil},
		{"alerts/kind/fork", scrapes{"f", now, 0}, nil},
		{"alerts/kind/fork", scrapes{"f", now, 1}, []string{"ConcordatFollowerDistrustsLedger f"}},
		{"alerts/kind/lag", scrapes{"f", now, 1}, []string{"ConcordatFollowerNeedsAttention f"}},
		{"verified_seqno", scrapes{"f", now, 9}, nil},
		{"verified_seqno", scrapes{"f", 60, 9}, []string{"ConcordatFollowerDown f"}},
	} {
		series := database{"concordat_follower_" + c.series: {c.scrapes}}
		if got := activeAlerts(t, series, time.Unix(now*60, 0)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: the alerts are %q", c, got)
		}
	}
}
