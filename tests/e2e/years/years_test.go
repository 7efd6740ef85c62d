//go:build integration

// Package years lives through the years of a consortium, under load and by the manual's lines.
package years

import (
	"flag"
	"slices"
	"testing"
	"time"

	"concordat/tests/fixture/watchdog"
	"concordat/tests/service"
	"concordat/tests/wan/wantest"
)

var founder = flag.String("founder", "today",
	"what founds: today, previous (the last release), or by-hand (that release, without init)")

var five = flag.Bool("five", false, "a fifth organisation joins after the fourth, and leaves again")

func TestMain(m *testing.M) {
	wantest.Main()
	service.Main(m)
}

// event is what happens between two power cuts.
type event struct {
	name string
	run  func(*consortium)
	// budget is how many commands it may take. Reviews, votes and approvals do not count.
	budget int
}

const (
	seats    = 3 // before Dave comes, and after Alice has left
	noBudget = -1
)

var (
	admission = event{"a fourth joins", (*consortium).admitDave, 4}
	lostKeys  = event{"one loses its laptop", (*consortium).replaceBob, 4}
	move      = event{"a node moves", (*consortium).moveBob, 2}
	expulsion = event{"the founder leaves", (*consortium).expelAlice, 1}
	// The authority takes three commands, the user two, each of two organisations three, and a
	// follower one.
	rotation = event{"every credential changes", (*consortium).rotateCredentials, 12}
	wayBack  = event{"an upgrade, and back", (*consortium).upgradeAndGoBack, 1 + 2*seats}
	upgrade  = event{"the upgrade again", (*consortium).upgradeAgain, seats + 1}
	// Each organisation starts its node, and names a new key for its follower.
	lostDisks = event{"all disks are lost", (*consortium).loseDisks, 2 * seats}
	// Each organisation takes three commands for its keys, and the rule one.
	postQuantum = event{"the ledger becomes post-quantum", (*consortium).becomePostQuantum, 3*seats + 1}
)

// A service of the previous release upgrades first.
var lives = map[string][]event{
	"today": {
		{"three found it, and move to servers", (*consortium).foundForProduction, noBudget},
		admission, lostKeys, move, expulsion, rotation, wayBack, upgrade, lostDisks,
	},
	"previous": {
		{"three found it", (*consortium).foundWithPrevious, noBudget},
		wayBack, upgrade, postQuantum,
		admission, lostKeys, move, expulsion, rotation, lostDisks,
	},
	"by-hand": {
		// Until its upgrade, such a service cannot come back from a power cut by itself.
		{"three found and upgrade it", (*consortium).foundByHandAndUpgrade, noBudget},
		admission, lostKeys, move, expulsion, rotation, lostDisks,
	},
}

func TestYears(t *testing.T) {
	events, ok := lives[*founder]
	if !ok {
		t.Fatalf("-founder %s is none of today, previous and by-hand", *founder)
	}
	if *five {
		fourth := slices.IndexFunc(events, func(e event) bool { return e.name == admission.name })
		events = slices.Insert(slices.Clone(events), fourth+1,
			event{"a fifth joins", (*consortium).admitErin, 4},
			event{"the fifth leaves", (*consortium).expelErin, 1})
	}
	c := newConsortium(t)
	for i, e := range events {
		began := time.Now()
		c.commands = nil
		e.run(c)
		if e.budget != noBudget && len(c.commands) > e.budget {
			t.Errorf("%s takes more than %d commands: %q", e.name, e.budget, c.commands)
		}
		c.checkWell()
		t.Logf("%s: %d commands, %.0f s", e.name, len(c.commands), time.Since(began).Seconds())
		watchdog.Progress()

		began = time.Now()
		c.cutPower()
		c.runStep(c.inAllFolders(c.steps("DEPLOY.md", "## Survive a power cut")[0]))
		c.checkWell()
		t.Logf("a power cut: %.0f s", time.Since(began).Seconds())
		watchdog.Progress()
		if c.sites != nil {
			c.runBackups()
			c.loseNodeDisk(c.members[i%len(c.members)])
			c.checkWell()
		}
	}
	if c.sites != nil {
		c.checkProduction()
	}
	c.audit(len(events))
}
