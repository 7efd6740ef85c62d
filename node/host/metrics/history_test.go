package metrics

import (
	"testing"
	"time"
	"unsafe"
)

func TestHistoryKeepsADay(t *testing.T) {
	var h History
	if got := h.After(0); len(got) != 0 {
		t.Errorf("an empty history has %v", got)
	}
	for i := range int64(samplesPerDay + 5) {
		h.Add(HistoryPoint{At: i + 1})
	}
	all := h.After(0)
	if len(all) != samplesPerDay || all[0].At != 6 || all[samplesPerDay-1].At !=
		int64(samplesPerDay+5) {
		t.Errorf("%d moments from %d to %d", len(all), all[0].At, all[len(all)-1].At)
	}
	if got := h.After(int64(samplesPerDay + 3)); len(got) != 2 ||
		got[0].At != int64(samplesPerDay+4) {
		t.Errorf("the newest two: %v", got)
	}
	if size := unsafe.Sizeof(h); size > 512<<10 {
		t.Errorf("a day takes %d bytes", size)
	}
}

func TestTallyDifference(t *testing.T) {
	var a Answers
	count := func() *Tally {
		tally := &Tally{}
		tally.AddResponses(&a)
		return tally
	}
	a.Add(500, time.Hour)
	before := count()
	var m HistoryPoint
	if count().FillDelta(before, &m); m != (HistoryPoint{}) {
		t.Errorf("nothing came, but %+v", m)
	}
	for range 98 {
		a.Add(200, time.Millisecond)
	}
	a.Add(404, time.Second)
	a.Add(503, time.Hour)
	count().FillDelta(before, &m)
	if want := (HistoryPoint{Responses: [Classes]uint32{98, 0, 1, 1}, P50: 0.001024,
		P99: 67.108864}); m != want {
		t.Errorf("%+v, want %+v", m, want)
	}
}
