package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// Observer is who tries to tell two scenarios apart. The zero value reads the ledger without a key.
type Observer struct {
	// Host also sees the sizes of rows, requests and responses, the metrics and the log.
	Host bool
	// Caller is a host who also gets the answers and events of a user, member, organisation or
	// subject of this name.
	Caller string
}

func (o Observer) isHost() bool { return o.Host || o.Caller != "" }

func (o Observer) String() string {
	switch {
	case o.Caller != "":
		return "the caller " + o.Caller
	case o.Host:
		return "a host"
	}
	return "a reader of the ledger"
}

// Each scenario runs at least minRuns times. It runs again while something holds in all of its runs
// and in none of the other's, up to maxRuns. Chance keeps that up with at most 2 in 4^maxRuns.
const minRuns, maxRuns = 2, 14

// Comparison runs two scenarios in turn, each time on a fresh service with the same keys. What
// varies among the runs of one scenario is random.
type Comparison struct {
	Config   Config
	Observer Observer

	keys keyCache
	runs [2][]*trace
}

// Verdict is the result of a comparison.
type Verdict struct {
	// Failure names the first difference that the observer sees, "" if there is none.
	Failure string `json:"failure"`
	// Notes say what was taken as random, and which requests only met refusals.
	Notes []string `json:"notes"`
}

// Next returns which scenario to run, 0 or 1, and -1 once there is a verdict.
func (c *Comparison) Next() int {
	n := len(c.runs[1])
	switch {
	case len(c.runs[0]) > n:
		return 1
	case n < minRuns:
		return 0
	}
	if failure, mayBeChance := c.findDifference(); failure != "" && mayBeChance && n < maxRuns {
		return 0
	}
	return -1
}

// Begin returns the service of the next run, which logs as a node outside a sandbox does. Unless it
// fails, the caller must call End.
func (c *Comparison) Begin(ctx context.Context) (*Service, error) {
	if c.keys == nil {
		c.keys = keyCache{}
	}
	t, config := &trace{observer: c.Observer}, c.Config
	config.Log = slog.New(t)
	return start(ctx, config, c.keys, t)
}

// End closes the service of a run. It refuses a run that could show no difference.
func (c *Comparison) End(s *Service) error {
	t, err := s.trace, s.Close()
	scenario := len(c.runs[0]) - len(c.runs[1])
	c.runs[scenario] = append(c.runs[scenario], t)
	switch {
	case len(t.outcomes) == 0:
		return errors.New("a scenario has sent no request: use the service that it gets")
	case c.Observer.Caller != "" && len(t.callers) == 0:
		return fmt.Errorf("a scenario has no caller %q: register it in both", c.Observer.Caller)
	}
	return cmp.Or(t.checkReached(), err)
}

// Verdict judges the runs.
func (c *Comparison) Verdict() Verdict {
	if failure, _ := c.findDifference(); failure != "" {
		return Verdict{Failure: failure, Notes: []string{}}
	}
	first, second := c.runs[0][0], c.runs[1][0]
	if !first.hasReturned() && !second.hasReturned() {
		return Verdict{Failure: "no function of the app has returned in either scenario, so nothing was compared: pass one to `test` to see why", Notes: []string{}}
	}
	return Verdict{Notes: slices.Concat([]string{}, listRefused(first, second), c.listRandom())}
}

// observed returns the i-th observation of each run of a scenario.
func (c *Comparison) observed(scenario, i int) (list []observation) {
	for _, run := range c.runs[scenario] {
		list = append(list, observationAt(run.seen, i))
	}
	return list
}

func (c *Comparison) longestRun() (n int) {
	for _, run := range slices.Concat(c.runs[:]...) {
		n = max(n, len(run.seen))
	}
	return n
}

// findDifference returns the first that the observer sees, and whether more runs could refute it.
func (c *Comparison) findDifference() (failure string, mayBeChance bool) {
	for i := range c.longestRun() {
		a, b := c.observed(0, i), c.observed(1, i)
		if fault := cmp.Or(c.findUnsteady(a, "first"), c.findUnsteady(b, "second")); fault != "" {
			return fault, false
		}
		isOtherKind := a[0].what != b[0].what
		if isOtherKind || a[0].what != claimsDigest && tellsApart(valuesOf(a), valuesOf(b)) {
			return fmt.Sprintf("%s tells the scenarios apart: the first shows %s, and the second %s",
				c.Observer, a[0], b[0]), !isOtherKind && !a[0].isMeasure()
		}
	}
	return "", false
}

// findUnsteady says what is wrong with one observation in the runs of one scenario, if anything.
func (c *Comparison) findUnsteady(runs []observation, scenario string) string {
	first := runs[0]
	for _, again := range runs[1:] {
		switch {
		case first.what != again.what || first.isMeasure() && first.value != again.value:
			return fmt.Sprintf("two runs of the %s scenario differ, so nothing can be compared: %s sees %s, and then %s",
				scenario, c.Observer, first, again)
		case first.what == claimsDigest && first.value == again.value:
			return fmt.Sprintf("%s can test guesses against the claims digest of %s, which is the same in two runs: add a random salt to the claims",
				c.Observer, first.step)
		}
	}
	return ""
}

// maxRandomNotes bounds the list of what was taken as random.
const maxRandomNotes = 10

// listRandom leaves out claims digests, which must be random, and names each header once.
func (c *Comparison) listRandom() (notes []string) {
	listed := map[string]bool{}
	for i := range c.longestRun() {
		o := c.observed(0, i)[0]
		masked := maskRandom(valuesOf(slices.Concat(c.observed(0, i), c.observed(1, i))))
		kind := o.what + masked
		if strings.HasPrefix(o.what, headerPrefix) {
			kind = o.what
		}
		if masked != o.value && o.what != claimsDigest && !listed[kind] {
			listed[kind] = true
			notes = append(notes, fmt.Sprintf("taken as random, in %s at %s: %.200s", o.what, o.step, masked))
		}
	}
	if more := len(notes) - maxRandomNotes; more > 0 {
		notes = append(notes[:maxRandomNotes], fmt.Sprintf("taken as random: parts of %d more values", more))
	}
	return notes
}

func valuesOf(list []observation) (values []string) {
	for _, o := range list {
		values = append(values, o.value)
	}
	return values
}

func observationAt(run []observation, i int) observation {
	if i >= len(run) {
		return observation{}
	}
	return run[i]
}

// isMeasure reports a size or a status. A random one would hide every difference.
func (o observation) isMeasure() bool {
	return slices.Contains([]string{"an entry", "a row", "a request", "a response", "a status"}, o.what)
}

func (o observation) String() string {
	if o.what == "" {
		return "nothing more"
	}
	return fmt.Sprintf("%s (%.500s) at %s", o.what, strings.TrimSpace(o.value+" "+o.hint), o.step)
}

// keyCache has keys and certificates by name, so that a caller is the same in all runs.
type keyCache map[string]any

func remember[T any](cache keyCache, name string, generate func() (T, error)) (T, error) {
	if known, ok := cache[name].(T); ok {
		return known, nil
	}
	value, err := generate()
	if err == nil {
		cache[name] = value
	}
	return value, err
}
