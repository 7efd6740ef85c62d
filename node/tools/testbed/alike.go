package testbed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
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

// Comparison runs three scenarios, each on a fresh service with the same keys: the first, the
// second, and the first again. What differs between the two runs of the first is random.
type Comparison struct {
	Config   Config
	Observer Observer

	keys keyCache
	runs [][]observation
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
	c.runs = append(c.runs, t.seen)
	switch {
	case t.requests == 0:
		return errors.New("a scenario has sent no request: use the service that it gets")
	case c.Observer.Caller != "" && len(t.callers) == 0:
		return fmt.Errorf("a scenario has no caller %q: register it in both", c.Observer.Caller)
	}
	return err
}

// Difference names the first that the observer sees, "" if there is none.
func (c *Comparison) Difference() string {
	first, second, again := c.runs[0], c.runs[1], c.runs[2]
	for i := range max(len(first), len(second), len(again)) {
		a, b, repeat := observationAt(first, i), observationAt(second, i), observationAt(again, i)
		switch {
		case a.what != repeat.what || a.isMeasure() && a.value != repeat.value:
			return fmt.Sprintf("two runs of the first scenario differ, so nothing can be compared: %s sees %s, and then %s",
				c.Observer, a, repeat)
		case a.what == claimsDigest && a.value == repeat.value:
			return fmt.Sprintf("%s can test guesses against the claims digest of %s, which is the same in two runs: add a random salt to the claims",
				c.Observer, a.step)
		case a.what != b.what || !isEqualButForChance(a.value, repeat.value, b.value):
			return fmt.Sprintf("%s tells the scenarios apart: the first shows %s, and the second %s",
				c.Observer, a, b)
		}
	}
	return ""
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

// token matches a number, a word, a text in hex or base64, or any other character.
var token = regexp.MustCompile(`(?s)[\w+/-]+|.`)

// isEqualButForChance compares a with b. Of a token that differs in the repeat of a, only the
// length counts, and not even that if it differs too.
func isEqualButForChance(a, repeat, b string) bool {
	if a == b || a == repeat {
		return a == b
	}
	split := func(text string) []string { return token.FindAllString(text, -1) }
	x, r, y := split(a), split(repeat), split(b)
	if len(x) != len(r) || len(x) != len(y) {
		return false
	}
	for i := range x {
		if x[i] == r[i] && x[i] != y[i] || len(x[i]) == len(r[i]) && len(x[i]) != len(y[i]) {
			return false
		}
	}
	return true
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
