//go:build integration

package hours

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
)

func TestTheTrendRuleRefusesLeaksAndAcceptsNoise(t *testing.T) {
	during := func(is bool, value int) int {
		if is {
			return value
		}
		return 0
	}
	for name, c := range map[string]struct {
		extra  func(minute int) int
		isLeak bool
	}{
		"noise alone":              {func(int) int { return 0 }, false},
		"growth in the first hour": {func(m int) int { return min(m, 60) }, false},
		"a peak at each fault":     {func(m int) int { return during(m%5 == 0, 10*m) }, false},
		"a sawtooth":               {func(m int) int { return m % 10 * 3 }, false},
		"the primary at the end":   {func(m int) int { return during(m >= 110, 30) }, false},
		"a decline":                {func(m int) int { return -m }, false},
		"a steady leak":            {func(m int) int { return m }, true},
		"one for each fault":       {func(m int) int { return m / 3 }, true},
		"a leak below a sawtooth":  {func(m int) int { return m/3 + m%10*3 }, true},
		"a leak that begins late":  {func(m int) int { return max(m-90, 0) }, true},
		"a leak and an early peak": {func(m int) int { return m/3 + during(m < 65, 500) }, true},
	} {
		for seed := range uint64(50) {
			random := rand.New(rand.NewPCG(seed, 0))
			var series []point
			for at := time.Duration(0); at < 2*time.Hour; at += sampleInterval {
				value := float64(150+c.extra(int(at.Minutes()))) + 3*random.NormFloat64()
				series = append(series, point{at: at, value: value})
			}
			got := fixture.Must(fitTrend(series, time.Hour, 2*time.Hour))(t)
			fixture.Equal(t, got.growth > tolerances[goroutines].limit(got), c.isLeak,
				name, seed, got)
		}
	}
}

func tx(seqno ledger.Seqno) ledger.TxID { return ledger.TxID{View: 2, Seqno: seqno} }

// entryOf returns an entry with a private part, and an empty public one.
func entryOf(id ledger.TxID, private string) []byte {
	le := binary.LittleEndian
	public := le.AppendUint64(le.AppendUint64([]byte{byte(ledger.TypeWriteSet)}, id.Seqno), 0)
	iv := le.AppendUint32(le.AppendUint64(nil, id.Seqno), uint32(id.View))
	rest := slices.Concat(make([]byte, ledger.TagSize), iv,
		le.AppendUint64(nil, uint64(len(public))), public, []byte(private))
	return append(le.AppendUint64(nil, uint64(len(rest))<<16|1), rest...)
}

var paddedPart = strings.Repeat("0", 4096)

// soundRecording has two hours of level samples, with each kind of answer in each minute. Each act
// of the rival has one of the first minutes.
func soundRecording() *recording {
	r := &recording{
		plan: plan{Duration: 2 * time.Hour}, ledger: new(oplog.Ledger),
		episodes: []episode{{Name: "a fault", End: time.Minute, IsFault: true}, {Name: wholeRun}},
	}
	for i, act := range slices.Concat(acts, lastActs) {
		at := time.Duration(i) * time.Minute
		r.episodes = append(r.episodes,
			episode{Name: act.name, Begin: at, End: at + time.Minute, Evidence: "it was seen"})
	}
	appendEntry := func() ledger.TxID {
		id := tx(r.ledger.Last() + 1)
		r.ledger.IDs = append(r.ledger.IDs, id)
		r.ledger.Entries = append(r.ledger.Entries, entryOf(id, paddedPart))
		return id
	}
	commit := func(key, value string) ledger.TxID {
		id := appendEntry()
		r.ledger.Changes = append(r.ledger.Changes, oplog.Change{ID: id, Key: key, Value: value})
		return id
	}
	for minute := range 120 {
		at, value := time.Duration(minute)*time.Minute, strconv.Itoa(minute)
		for _, name := range judgedSeries() {
			if name.measure != latency {
				r.samples = append(r.samples, sample{
					At: r.Start.Add(at), Of: name.of, Values: map[string]float64{name.measure: 20},
				})
			}
		}
		add := func(name string, id ledger.TxID, op oplog.Op) {
			at += time.Second
			op.Call, op.Answer, op.Return = at, at+1, at+1
			r.answers = append(r.answers, answer{Name: name, Op: op, Tx: id, End: at + 1})
		}
		const key = orderedPrefix + "0"
		ordered := commit(key, value)
		add(order, ordered,
			oplog.Op{Kind: oplog.Write, Key: key, Value: value, Outcome: oplog.Committed})
		add(event, commit(deliveredPrefix+"0", value), oplog.Op{Got: value})
		commit(minuteRegister, value)
		add(writeBeside, ordered, oplog.Op{Outcome: oplog.Committed})
		ofInvoices := map[string]string{finance: financedNow, checkInvoice: heldByOther}
		for _, call := range calls {
			if got, ok := ofInvoices[call.name]; ok {
				op := oplog.Op{Key: fmt.Sprint("invoice ", minute), Got: got, Outcome: oplog.Committed}
				add(call.name, appendEntry(), op)
				r.last(call.name).Bank = "the bank that says " + got
			} else if call.name != order {
				add(call.name, ordered, oplog.Op{Kind: oplog.ReadLatest, Key: key, Got: value})
			}
		}
	}
	return r
}

// last returns the last answer with a name.
func (r *recording) last(name string) *answer {
	for i, a := range slices.Backward(r.answers) {
		if a.Name == name {
			return &r.answers[i]
		}
	}
	return nil
}

func (r *recording) dropChange(key, value string) {
	r.ledger.Changes = slices.DeleteFunc(r.ledger.Changes, func(c oplog.Change) bool {
		return c.Key == key && c.Value == value
	})
}

func TestTheVerdictAcceptsASoundRun(t *testing.T) {
	r := soundRecording()
	r.answers = append(r.answers, answer{Name: "swap", Op: oplog.Op{Error: "in a fault"}, End: 1})
	r.last(finance).Outcome = oplog.Unknown // it may have financed the invoice
	fixture.SlicesEqual(t, judge(r).failures, nil)
}

func TestAnAnswerMayNotNameTheHolder(t *testing.T) {
	const status = `{"invoice": "a/1", "status": "financed"`
	a := &answer{Name: checkInvoice, Op: oplog.Op{Key: "a/1"}}
	fixture.Returns(readInvoice(a, []byte(status+"}")))(t, heldByOther)
	for _, body := range []string{
		status + `, "bank": "bob"}`, `{"error": {"message": "a/1 is already financed, by bob."}}`,
	} {
		fixture.Fails(t, fixture.Err(readInvoice(a, []byte(body))), errWrong, body)
	}
}

func TestTheVerdictRefuses(t *testing.T) {
	for want, spoil := range map[string]func(*recording){
		"was reported Committed; the ledger has": func(r *recording) { r.dropChange("ordered-0", "7") },
		"was reported Invalid":                   func(r *recording) { r.last(order).Outcome = oplog.Invalid },
		"which no client sent":                   func(r *recording) { r.ledger.Changes[0].Value = "invented" },
		"not linearizable":                       func(r *recording) { r.last("linearizable read").Got = "7" },
		`the ledger says "0"`:                    func(r *recording) { r.last(staleRead).Tx = tx(1) },
		`the ledger says "1"`:                    func(r *recording) { r.last(provedRead).Tx = tx(6) },
		"2.999 was reported Committed": func(r *recording) {
			*r.last("old receipt") = answer{Op: oplog.Op{Outcome: oplog.Committed}, Tx: tx(999)}
		},
		"and its retry with":  func(r *recording) { r.last(order).Replay = &oplog.Replay{ID: tx(1)} },
		"scheduled never ran": func(r *recording) { r.dropChange("delivered-0", "7") },
		"for which no job waited": func(r *recording) {
			r.ledger.Changes = append(r.ledger.Changes, r.ledger.Changes[1])
		},
		"never arrived":              func(r *recording) { r.last(event).Name = "" },
		"came in place of":           func(r *recording) { r.last(event).Got = "118" },
		"no transaction emitted":     func(r *recording) { r.last(event).Client = 1 },
		"the proof of the event":     func(r *recording) { r.last(event).Tx = tx(2) },
		"minute 8 after that of 6":   func(r *recording) { r.dropChange(minuteRegister, "7") },
		"ran 119 times":              func(r *recording) { r.dropChange(minuteRegister, "119") },
		"a bad proof in a fault":     func(r *recording) { r.answers[0].Wrong = "a bad proof in a fault" },
		"a timeout without a fault":  func(r *recording) { r.last("swap").Error = "a timeout without a fault" },
		"no range succeeded":         func(r *recording) { r.answers = r.answers[:2] },
		"a fault, at 0s":             func(r *recording) { r.episodes[0].Failed = true },
		"did not reach its end":      func(r *recording) { r.episodes = r.episodes[:1] },
		"of its time has no samples": func(r *recording) { r.samples = r.samples[:len(r.samples)*9/10] },
		"more sealed secrets":        func(r *recording) { r.samples[0].Values[sealedSecrets] = 1 },
		"there are no samples":       func(r *recording) { r.Duration, r.samples = 0, nil },

		"the run lacks this act":           func(r *recording) { r.episodes = r.episodes[:len(r.episodes)-1] },
		"nothing shows that it took place": func(r *recording) { r.episodes[2].Evidence = "" },
		"no write committed meanwhile":     func(r *recording) { r.episodes[3].End = r.episodes[3].Begin },
		"a timeout beside a ballot": func(r *recording) {
			at := r.episodes[5].Begin
			r.answers = append(r.answers,
				answer{Op: oplog.Op{Call: at, Error: "a timeout beside a ballot"}, End: at + 1})
		},
		"119 is financed by this call":    func(r *recording) { r.last(checkInvoice).Got = financedNow },
		"119 is financed by this bank":    func(r *recording) { r.last(checkInvoice).Got = heldBySelf },
		"119 is not financed":             func(r *recording) { r.last(checkInvoice).Got = notFinanced },
		"119 is financed by another bank": func(r *recording) { r.last(finance).Outcome = "" },
		"the telling size 3":              func(r *recording) { r.ledger.Entries[3] = entryOf(tx(4), "yes") },
		"shows its invoice": func(r *recording) {
			r.ledger.Entries[3] = entryOf(tx(4), seller+paddedPart[len(seller):])
		},
	} {
		r := soundRecording()
		spoil(r)
		fixture.Contains(t, strings.Join(judge(r).failures, "\n"), want)
	}
}

func TestTheVerdictRefusesGrowthInEachSeries(t *testing.T) {
	r := soundRecording()
	for _, s := range r.samples {
		for measure := range s.Values {
			s.Values[measure] += 20 * s.At.Sub(r.Start).Hours()
		}
	}
	for i, a := range r.answers {
		r.answers[i].End += a.Call / 1000
		if a.Name == event {
			r.answers[i].Call += a.Call / 1000
		}
	}
	failures := strings.Join(judge(r).failures, "\n")
	for _, name := range judgedSeries() {
		fixture.Contains(t, failures, name.of+", "+name.measure+": it grows by")
	}
}

// A node becomes the primary in the middle of the second hour, and users move to it from another.
func TestDemandExplainsGrowthButHidesNoLeak(t *testing.T) {
	for _, leakPerMinute := range []float64{0, 1.0 / 3} {
		r := new(recording)
		for minute := range 120 {
			add := func(of string, values map[string]float64) {
				at := r.Start.Add(time.Duration(minute) * time.Minute)
				r.samples = append(r.samples, sample{At: at, Of: of, Values: values})
			}
			role, moved := float64(minute/90), float64(minute/6)
			add("other", map[string]float64{userConnections: 20 - moved})
			add("node", map[string]float64{isPrimary: role, userConnections: moved})
			add("node", map[string]float64{descriptors: 10*role + moved + leakPerMinute*float64(minute)})
		}
		growth := func(of, measure string) float64 {
			series := r.collectSeries()[seriesName{of, measure}]
			return math.Round(fixture.Must(fitTrend(series, time.Hour, 2*time.Hour))(t).growth)
		}
		fixture.Equal(t, growth("node", descriptors), 60*leakPerMinute)
		fixture.Equal(t, growth(allNodes, userConnections), 0)
	}
}

func TestTheTrendRuleRefusesALeakThatOnlyAPrimaryHas(t *testing.T) {
	var series []point
	for minute := range 120 {
		at, leaked := time.Duration(minute)*time.Minute, float64(max(minute-100, 0))
		series = append(series, point{at, leaked, minute >= 100})
	}
	fixture.Equal(t, fixture.Must(fitTrend(series, time.Hour, 2*time.Hour))(t).growth, 20)
}

func TestAStrayFileDoesNotCountAsTheLedger(t *testing.T) {
	file := &fstest.MapFile{Data: make([]byte, 1e6)}
	got := fixture.Must(measureFolder(fstest.MapFS{
		"node/ledger/ledger_1": file, "follower/ledger/ledger_1": file,
		"node/ledger/prefetched/ledger_1": file, "follower/aside/ledger_1": file, "node/stray": file,
	}))(t)
	fixture.SlicesEqual(t, []float64{got[ledgerFiles], got[otherFiles], got[otherFileCount]},
		[]float64{2, 3, 3})
}
