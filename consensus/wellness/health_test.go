package wellness

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"concordat/tests/fixture"
)

const timeout = 5 * time.Second

func TestJudgeNamesTheCause(t *testing.T) {
	fixture.Equal(t, Judge(Ages{Disk: timeout, Link: timeout}, timeout), Stall{})
	fixture.Equal(t, Judge(Ages{Disk: timeout + 1, Applying: time.Hour}, timeout),
		Stall{Disk, timeout + 1})
	log, lag := Judge(Ages{Log: time.Hour}, timeout), Stall{Replication, time.Minute}
	if log.IsZero() || log.Disables() || (Report{Stall: log}).Rank() != 0 {
		t.Errorf("an unread log is judged as %+v", log)
	}
	fixture.Equal(t, log.Or(lag), lag, "a log hides no other stall")
	fixture.Equal(t, lag.Or(log), lag)
	fixture.Equal(t, log.Or(Stall{}), log)
}

func TestBacklogHasTheAgeOfTheOldestWork(t *testing.T) {
	var b Backlog
	for _, step := range []struct {
		now             time.Duration
		requested, done uint64
		want            time.Duration
	}{
		{0, 0, 0, 0}, {10, 1, 0, 0}, {20, 5, 0, 10}, {30, 9, 1, 10}, {40, 9, 4, 20}, {50, 9, 5, 20},
		{60, 5, 5, 0}, // the rest was rolled back
		{70, 6, 5, 0}, {80, 6, 5, 10},
	} {
		fixture.Equal(t, b.Observe(step.now, step.requested, step.done), step.want, "at", step.now)
	}
	for i := range uint64(3 * maxSamples) {
		b.Observe(time.Duration(100+i), 7+i, 5)
	}
	fixture.Equal(t, len(b.samples), maxSamples)
	fixture.Equal(t, b.Observe(10_070, 10_000, 5), 10_000, "the age of work that is never done")
}

func TestOnlyLastingStarvationStallsTheProcessor(t *testing.T) {
	for _, tt := range []struct {
		name   string
		gap    func(tick int) time.Duration
		stalls bool
	}{
		{"two of three ticks lost", func(int) time.Duration { return 300 * time.Millisecond }, false},
		{"a tick a second", func(int) time.Duration { return time.Second }, true},
		{"rare long pauses", func(tick int) time.Duration {
			if tick%20 == 10 {
				return time.Hour
			}
			return 100 * time.Millisecond
		}, false},
	} {
		var c Clock
		now, stalled := time.Duration(0), false
		for tick := range 200 {
			now += tt.gap(tick)
			_, age := c.Tick(now, timeout)
			stalled = stalled || age > timeout
		}
		fixture.Equal(t, stalled, tt.stalls, tt.name)
	}
}

func TestProbationDoublesForTheSamePart(t *testing.T) {
	var p Probation
	var now time.Duration
	length := func(part Part) time.Duration {
		began := now
		for p.GaveWay(now, part, timeout); p.Observe(now, Stall{}, timeout); {
			now += time.Second
		}
		return now - began
	}
	fixture.Equal(t, length(Flush), 2*timeout)
	fixture.Equal(t, length(Flush), 4*timeout)
	fixture.Equal(t, length(Flush), 8*timeout)
	fixture.Equal(t, length(Disk), 2*timeout, "for another part")
	fixture.Equal(t, length(Flush), 16*timeout, "for the first part again")
	now += time.Hour
	p.Observe(now, Stall{}, timeout)
	fixture.Equal(t, length(Disk), 2*timeout, "after a long time")
	for range 20 {
		length(Disk)
	}
	fixture.Equal(t, length(Disk), 512*timeout, "at most")
}

func TestNoticeVector(t *testing.T) {
	n := Notice{
		Own:     Report{Stall: Stall{Disk, 7 * time.Second}, Standby: true, Probation: true},
		Finding: Stall{Replication, 258 * time.Millisecond}, LinkAge: 9 * time.Millisecond,
		MaxHeartbeatInterval: 416 * time.Millisecond,
	}
	const released = "02581b0000070201000009000000a0010000" // by 0.5.0, after the flags
	got, _ := ParseNotice(fixture.Must(hex.DecodeString("03" + released))(t))
	fixture.DeepEqual(t, got, n)
	n.Work, n.Objections = Work{300, 5, true}, LeaderObjections{6, []uint64{7}, []uint64{8, 9}}
	fixture.Equal(t, hex.EncodeToString(n.Marshal()), "07"+released+"03ac0205060107020809")
	got, ok := ParseNotice(append(n.Marshal(), "of a newer release"...))
	fixture.DeepEqual(t, got, n)
	fixture.Equal(t, ok, true)
	if _, ok := ParseNotice(nil); ok {
		t.Error("an empty ping has a notice")
	}
}

func FuzzParseNotice(f *testing.F) {
	f.Add(Notice{Own: Report{Stall: Stall{200, time.Second}}}.Marshal())
	f.Fuzz(func(t *testing.T, b []byte) {
		n, ok := ParseNotice(b)
		if again, _ := ParseNotice(n.Marshal()); ok && !reflect.DeepEqual(again, n) {
			t.Errorf("%+v became %+v", n, again)
		}
		if s := n.Own.Stall; (s.Part.String() == "") != s.IsZero() {
			t.Errorf("%+v is named %q", s, s.Part)
		}
	})
}

func TestRanksRiseWithEachReasonNotToLead(t *testing.T) {
	order := []Report{
		{}, {Standby: true}, {Objection: StrictLimit}, {Objection: StrictLimit, Standby: true},
		{Objection: Opposed}, {Objection: Failing, Standby: true}, {Isolated: true},
	}
	for i, r := range order {
		sent, _ := ParseNotice(Notice{Own: r}.Marshal())
		fixture.Equal(t, sent.Own, r)
		for k, leader := range order {
			fixture.Equal(t, r.ShouldReplace(leader), i < k, r, leader)
		}
		r.Probation = true
		fixture.Equal(t, r.ShouldReplace(Report{Stall: Stall{Part: Disk}}), false, r)
	}
}
