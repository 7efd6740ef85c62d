//go:build integration

package hours

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/tests/robustness/oplog"
)

// minTrendDuration is the shortest run whose trends count. In the first hour caches fill.
const minTrendDuration = 2 * time.Hour

type verdict struct{ figures, failures []string }

func (v *verdict) report(format string, args ...any) {
	v.figures = append(v.figures, fmt.Sprintf(format, args...))
}

func (v *verdict) fail(format string, args ...any) {
	v.failures = append(v.failures, "FAILED: "+fmt.Sprintf(format, args...))
}

func (v *verdict) String() string {
	return strings.Join(v.figures, "\n") + "\n" + cmp.Or(strings.Join(v.failures, "\n"), "PASSED") + "\n"
}

func judge(r *recording) *verdict {
	v := new(verdict)
	v.report("seed %d, links of %v Mbit/s and %s, %d transactions",
		r.Seed, r.Link.Mbit, r.Link.RoundTrip, r.ledger.Last())
	v.judgeEpisodes(r.episodes)
	v.judgeActs(r)
	v.judgeCalls(r)
	if err := checkAgreement(r.answers, r.ledger); err != nil {
		v.fail("%v", err)
	}
	v.judgeRecurringJob(r)
	v.judgeSealedSecrets(r)
	v.judgeSeries(r)
	return v
}

func (v *verdict) judgeEpisodes(episodes []episode) {
	count, longest := map[string]int{}, map[string]time.Duration{}
	for _, e := range episodes {
		count[e.Name]++
		longest[e.Name] = max(longest[e.Name], e.End-e.Begin)
		if e.Failed {
			v.fail("%s, at %s: the test's log says why", e.Name, e.Begin.Round(time.Second))
		}
	}
	if count[wholeRun] == 0 {
		v.fail("the run did not reach its end")
	}
	delete(count, wholeRun)
	v.report("\n%-50s %6s %10s", "episode", "count", "longest, s")
	for _, name := range slices.Sorted(maps.Keys(count)) {
		v.report("%-50s %6d %10.0f", name, count[name], longest[name].Seconds())
	}
}

// judgeActs demands that the rival did each act, and that a write of the others committed each time
// while it was in force. The agreement of that write with the ledger is judged with all others.
func (v *verdict) judgeActs(r *recording) {
	v.report("")
	for _, act := range slices.Concat(acts, lastActs) {
		evidence := ""
		for _, e := range r.episodes {
			if e.Name != act.name {
				continue
			}
			at := e.Begin.Round(time.Second)
			if evidence = e.Evidence; evidence == "" {
				v.fail("%s, at %s: nothing shows that it took place", e.Name, at)
			}
			if !slices.ContainsFunc(r.answers, func(a answer) bool {
				return a.Name == writeBeside && a.Outcome == oplog.Committed &&
					a.Call >= e.Begin && a.End <= e.End
			}) {
				v.fail("%s, at %s: no write committed meanwhile", e.Name, at)
			}
		}
		if evidence == "" {
			v.fail("%s: the run lacks this act", act.name)
		}
		v.report("%s: %s", act.name, evidence)
	}
}

func (r *recording) isDuringFault(a answer) bool {
	return slices.ContainsFunc(r.episodes, func(e episode) bool {
		return e.IsFault && a.Call < e.End && a.End > e.Begin
	})
}

func answerNames() []string {
	list := []string{event}
	for _, call := range calls {
		list = append(list, call.name)
	}
	return list
}

// judgeCalls allows a call to go unanswered only during a fault.
func (v *verdict) judgeCalls(r *recording) {
	answered, unanswered := map[string]int{}, map[string]int{}
	longest := map[string]time.Duration{}
	for _, a := range r.answers {
		longest[a.Name] = max(longest[a.Name], a.End-a.Call)
		switch {
		case a.Wrong != "", a.Error != "" && !r.isDuringFault(a):
			v.fail("%s of user %d, at %s: %s", a.Name, a.Client, a.Call.Round(time.Second), a.Wrong+a.Error)
		case a.Error != "":
			unanswered[a.Name]++
		default:
			answered[a.Name]++
		}
	}
	v.report("\n%-20s %10s %20s %12s", "call", "answered", "failed in a fault", "longest, s")
	for _, name := range answerNames() {
		v.report("%-20s %10d %20d %12.1f", name, answered[name], unanswered[name], longest[name].Seconds())
		if answered[name] == 0 {
			v.fail("no %s succeeded", name)
		}
	}
}

// judgeRecurringJob notices a job that stopped recurring, which leaves no gap between its runs.
func (v *verdict) judgeRecurringJob(r *recording) {
	runs := 0
	for _, change := range r.ledger.Changes {
		if change.Key == minuteRegister {
			runs++
		}
	}
	if runs < int(r.Duration.Minutes()) {
		v.fail("the job of each minute ran %d times in %s", runs, r.Duration)
	}
}

// judgeSealedSecrets allows a node one file for each secret of the ledger. It keeps the older ones,
// because each opens the copies of the ledger that end while it was the newest.
func (v *verdict) judgeSealedSecrets(r *recording) {
	most := 0
	for _, s := range r.samples {
		most = max(most, int(s.Values[sealedSecrets]))
	}
	secrets := 0
	for _, raw := range r.ledger.Entries {
		if e, err := ledger.ParseEntry(raw); err == nil {
			if _, ok := e.Public.Writes.Single(tables.HistoricalSecretTable); ok {
				secrets++
			}
		}
	}
	v.report("\nThe ledger has %d secrets, and a node has sealed at most %d.", secrets, most)
	if most > secrets {
		v.fail("a node has more sealed secrets than the ledger has secrets")
	}
}

type seriesName struct{ of, measure string }

// judgedSeries lists what must not grow. A restart empties a node's memory and its state folder,
// so those count only for the survivors. The rival changes its own files.
func judgedSeries() (list []seriesName) {
	for _, measure := range []string{liveHeap, residentMemory, descriptors, goroutines} {
		for _, role := range roles {
			for _, name := range names[:survivors] {
				list = append(list, seriesName{processName(name, role), measure})
			}
		}
	}
	for _, name := range names[:survivors] {
		list = append(list, seriesName{name, stateFiles})
	}
	for _, measure := range []string{snapshotFiles, followerState, otherFiles, otherFileCount} {
		for _, name := range names[:rivalIndex] {
			list = append(list, seriesName{name, measure})
		}
	}
	for _, name := range answerNames() {
		list = append(list, seriesName{name, latency})
	}
	return append(list, seriesName{allNodes, userConnections})
}

// reportedSeries lists what may grow. After a crash, a node keeps a file with entries that were
// never committed, for its operator.
func reportedSeries() []seriesName {
	list := []seriesName{{machine, loadAverage}, {names[0], ledgerFiles}}
	for _, name := range names[survivors:] {
		list = append(list, seriesName{name, setAsideFiles})
	}
	return list
}

// collectSeries counts the latency of an event from the call that ordered its job.
func (r *recording) collectSeries() map[seriesName][]point {
	series := map[seriesName][]point{}
	demand := demands{}
	for _, s := range r.samples {
		at := s.At.Sub(r.Start)
		if _, ok := s.Values[userConnections]; ok {
			demand[s.Of] = s.Values
			name := seriesName{allNodes, userConnections}
			series[name] = append(series[name], point{at: at, value: demand.connections()})
		}
		for measure, value := range s.Values {
			name := seriesName{s.Of, measure}
			series[name] = append(series[name], demand.adjust(name, point{at: at, value: value}))
		}
	}
	orderedAt := map[string]time.Duration{}
	for _, a := range r.answers {
		if a.Name == order {
			orderedAt[a.Value] = a.Call
		}
	}
	for _, a := range r.answers {
		name, took := seriesName{a.Name, latency}, a.End-a.Call
		if a.Name == event {
			took = a.Call - orderedAt[a.Got]
		}
		series[name] = append(series[name], point{at: a.Call, value: took.Seconds() * 1000})
	}
	return series
}

func (v *verdict) judgeSeries(r *recording) {
	series := r.collectSeries()
	if r.Duration < minTrendDuration {
		v.report("\nA run of less than %s has no verdict on trends.", minTrendDuration)
		for _, name := range judgedSeries() {
			if len(series[name]) == 0 {
				v.fail("%s, %s: there are no samples", name.of, name.measure)
			}
		}
		return
	}
	v.report("\n%-40s %9s %9s %9s", "in the second half", "level", "growth", "limit")
	for _, name := range judgedSeries() {
		t, err := fitTrend(series[name], r.Duration/2, r.Duration)
		limit := tolerances[name.measure].limit(t)
		v.report("%-19s %-20s %9.2f %+9.2f %9.2f", name.of, name.measure, t.level, t.growth, limit)
		if err != nil {
			v.fail("%s, %s: %v", name.of, name.measure, err)
		} else if t.growth > limit {
			v.fail("%s, %s: it grows by %.2f, and may by %.2f", name.of, name.measure, t.growth, limit)
		}
	}
	for _, name := range reportedSeries() {
		if t, err := fitTrend(series[name], r.Duration/2, r.Duration); err == nil {
			v.report("%-19s %-20s %9.2f %+9.2f", name.of, name.measure, t.level, t.growth)
		}
	}
}
