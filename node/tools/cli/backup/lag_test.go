package backup

import (
	"errors"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/tools/cli/cmdutil"
	"concordat/node/tools/recover/backup"
)

// TestLagLimits: a backup that lacks too much has its own exit code, and so has one whose lag is
// unknown.
func TestLagLimits(t *testing.T) {
	now := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	lacks := func(n ledger.Seqno, since, newest time.Duration) *backup.Lag {
		l := &backup.Lag{Tail: backup.Tail{Missing: n}}
		if since > 0 {
			l.Since = now.Add(-since)
		}
		if newest > 0 {
			l.Newest = now.Add(-newest)
		}
		return l
	}
	const hour = time.Hour
	for _, c := range []struct {
		lag    *backup.Lag
		limits lagLimits
		want   string
	}{
		{lacks(9, hour, hour), lagLimits{-1, -1}, ""},
		{lacks(9, hour, hour), lagLimits{9, hour}, ""},
		{lacks(9, hour, hour), lagLimits{8, -1}, "lacks 9 committed transactions, and --max-missing allows 8"},
		{lacks(9, hour, 99*hour), lagLimits{-1, 2 * hour}, ""},
		{lacks(9, 3*hour, 99*hour), lagLimits{-1, 2 * hour}, "signed 3 hours ago, and --max-age allows 2h"},
		{lacks(9, 0, 99*hour), lagLimits{-1, 2 * hour}, "signed 4 days ago"},
		{lacks(0, 0, 99*hour), lagLimits{0, 0}, ""},
		{lacks(9, 0, 0), lagLimits{-1, hour}, "use --max-missing"},
		{&backup.Lag{TailErr: errors.New("no node answers")}, lagLimits{0, -1}, "cannot tell what the backup lacks: no node answers"},
		{&backup.Lag{TailErr: errors.New("no node answers")}, lagLimits{-1, -1}, "cannot tell"},
		{&backup.Lag{CopyErr: errors.New("too old")}, lagLimits{-1, -1}, "lacks the newest transactions"},
		{&backup.Lag{CopyErr: errors.New("too old")}, lagLimits{9, -1}, ""},
	} {
		err := c.limits.checkLag(c.lag, now)
		if (err == nil) != (c.want == "") ||
			err != nil && (!strings.Contains(err.Error(), c.want) ||
				cmdutil.ExitCode(err) != cmdutil.ExitBehind) {
			t.Errorf("%+v, %+v: %v, want %q", c.lag, c.limits, err, c.want)
		}
	}
}
