//go:build integration

// Package hours runs five organisations over slow links, under a mixed load, with faults and votes.
// One of them is a rival, which the others expel at the end. The run writes records as it goes, and
// the verdict reads nothing but those.
package hours

import (
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/wan/wantest"
)

var (
	duration   = flag.Duration("duration", 0, "how long the load lasts; 0 is the short form")
	seed       = flag.Uint64("seed", 1, "chooses the faults, the voters and the users' calls")
	recordsDir = flag.String("records", "",
		"the folder for the records; if it has those of a run, they are only judged again")
)

func TestMain(m *testing.M) {
	wantest.Isolate()
	service.Main(m, sampleThisProcess)
}

const (
	faultInterval = 3 * time.Minute
	faultsPerVote = 2
	// Both durations exceed the longest wait for an election.
	faultDuration      = 30 * time.Second
	shortFaultDuration = 8 * time.Second
)

func TestHours(t *testing.T) {
	dir := records(t.TempDir())
	if *recordsDir != "" {
		dir = records(fixture.Must(filepath.Abs(*recordsDir))(t))
	}
	if _, err := os.Stat(dir.path(planFile)); err != nil {
		skipped := false
		passed := t.Run("run", func(t *testing.T) {
			defer func() { skipped = t.Skipped() }()
			run(t, dir)
		})
		if skipped {
			return
		}
		fixture.Check(t, dir.add(episodesFile, episode{Name: wholeRun, Failed: !passed}))
	}
	v := judge(dir.read(t))
	fixture.Write(t, dir.path(verdictFile), v.String())
	t.Logf("the records in %s say:\n%s", dir, v)
	if len(v.failures) > 0 {
		t.Fail()
	}
}

func run(t *testing.T, dir records) {
	c := found(t, dir, rand.New(rand.NewPCG(*seed, 0)))
	lasts := faultDuration
	if *duration > 0 {
		c.fillIdempotencyKeys(retainedKeys, maxKeyedWrites(*duration))
	} else {
		c.fillIdempotencyKeys(100, 10)
		lasts = shortFaultDuration
	}
	c.addInvoices()
	c.start = time.Now()
	fixture.Check(t, dir.add(planFile, plan{c.start, *duration, *seed, c.link}))
	stopSampling := fixture.Background(t, c.sampleMachine)
	users := c.startUsers(*seed)
	if *duration > 0 {
		c.runLongForm(*duration)
	} else {
		c.runShortForm()
	}
	for c.actsDone < len(acts) {
		c.runNextAct(lasts)
	}
	// The expulsion comes after the time whose trends count, so all of that time has five nodes.
	for _, a := range lastActs {
		c.runAct(a, lasts)
	}
	c.runEpisode(&episode{Name: "the last jobs and events arrive"}, users.finish)
	stopSampling()
	c.runEpisode(&episode{Name: "the followers catch up"}, c.awaitFollowers)
	c.keepLedger()
}

// runLongForm draws the faults without putting them back, so that both hours have the same mix.
// After each fault comes either a vote or an act of the rival.
func (c *consortium) runLongForm(duration time.Duration) {
	var order []int
	for i := range int(duration / faultInterval) {
		time.Sleep(time.Duration(i)*faultInterval - c.elapsed())
		if c.elapsed() > duration {
			break
		}
		if len(order) == 0 {
			order = c.random.Perm(len(faults))
		}
		c.runFault(faults[order[0]], faultDuration)
		order = order[1:]
		if i%faultsPerVote == 0 {
			c.runVote(proposals[i/faultsPerVote%len(proposals)])
		} else {
			c.runNextAct(faultDuration)
		}
	}
	time.Sleep(duration - c.elapsed())
}

// runShortForm has each vote, and each quick fault that the rival's acts do not bring.
func (c *consortium) runShortForm() {
	for _, f := range faults {
		if !f.isOnlyInLongForm {
			c.runFault(f, shortFaultDuration)
		}
	}
	for _, p := range proposals {
		c.runVote(p)
	}
}
