package conditions

import (
	"testing"
	"testing/synctest"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

func TestOnlyAStreakThatLastsIsACondition(t *testing.T) {
	write, read := Route{"POST", "/app/a"}, Route{"GET", "/app/a"}
	var view ledger.View
	for name, c := range map[string]struct {
		code  string
		after func(*List)
		want  int
	}{
		"it lasts":            {"ModelBusy", func(*List) {}, 1},
		"reads are served":    {"ModelBusy", func(l *List) { l.Served(read) }, 1},
		"one write is served": {"ModelBusy", func(l *List) { l.Served(write) }, 0},
		"an election ends":    {"ModelBusy", func(*List) { view++ }, 0},
		"no request comes":    {"ModelBusy", func(*List) { time.Sleep(2 * streakTimeout) }, 0},
		"requests are rare": {"ModelBusy", func(l *List) {
			time.Sleep(time.Minute)
			l.Refused(write, "ModelBusy")
			time.Sleep(time.Minute)
		}, 1},
		"the app's own code": {"AnnIsBankrupt", func(*List) {}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &List{View: func() ledger.View { return view }}
			l.Refused(write, c.code)
			time.Sleep(minStreak)
			fixture.Equal(t, len(l.Current()), 0, "one refusal")
			l.Refused(write, c.code)
			c.after(l)
			fixture.Equal(t, len(l.Current()), c.want, name)
		})
	}
}
