// clock.go decides when to ask for the time, and how to correct the clock.

package machine

import (
	"errors"
	"fmt"
	"time"
)

const (
	// bootPollTimeout is how long a boot begins new requests before the node starts without them.
	bootPollTimeout = 15 * time.Second
	// bootRetryDelay is short, because the card's link may have been down for the first request.
	bootRetryDelay = 2 * time.Second

	shortPollInterval = 16 * time.Second
	pollInterval      = 64 * time.Second
	maxPollInterval   = 1024 * time.Second

	// stepThreshold is the largest offset that is slewed, as in RFC 5905. Linux slews by 0.5 ms a
	// second, so a clock that drifts faster reaches it again and again.
	stepThreshold = 128 * time.Millisecond

	clockLogInterval = time.Hour
)

// timekeeper keeps a clock by a server.
type timekeeper struct {
	server     string
	fetch      func() (timeSample, error)
	step, slew func(offset time.Duration) error
	logf       func(format string, args ...any)

	isSet bool
	// spike is the last offset, if that was too large to slew and awaits its confirmation.
	spike   time.Duration
	backoff time.Duration
	// minInterval grows with each kiss-o'-death.
	minInterval time.Duration

	steps                     int
	stepLogged, failureLogged time.Time
	// failing is set from the line about a failure to the line about its end.
	failing bool
}

// setAtBoot polls until the clock is set, for a bounded time. It returns the next poll's delay.
func (k *timekeeper) setAtBoot() time.Duration {
	deadline := time.Now().Add(bootPollTimeout)
	for {
		delay := k.poll()
		if k.isSet {
			return delay
		}
		if delay > time.Until(deadline) {
			k.logf("the node starts with the host's time, until %s answers", k.server)
			return delay
		}
		time.Sleep(delay)
	}
}

// poll asks the server once, and corrects the clock. It returns the delay of the next poll.
func (k *timekeeper) poll() time.Duration {
	sample, err := k.fetch()
	if err != nil {
		return k.backOff(err)
	}
	delay, err := k.correct(sample)
	if err != nil {
		return k.backOff(fmt.Errorf("the kernel refuses its time: %w", err))
	}
	if k.failing {
		k.logf("the clock follows %s now", k.server)
	}
	k.failing, k.backoff = false, shortPollInterval/2
	return max(delay, k.minInterval)
}

// correct steps the clock at the first sample. After that it slews, unless two samples in a row are
// too far off in the same direction.
func (k *timekeeper) correct(s timeSample) (delay time.Duration, err error) {
	confirmed := k.spike != 0 && (k.spike > 0) == (s.offset > 0)
	k.spike = 0
	switch {
	case !k.isSet:
		return pollInterval, k.set(s.offset)
	case s.offset.Abs() <= stepThreshold+s.uncertainty:
		return pollInterval, k.slew(s.offset)
	case confirmed:
		return shortPollInterval, k.stepAgain(s.offset)
	}
	k.spike = s.offset
	return shortPollInterval, nil
}

func (k *timekeeper) set(offset time.Duration) error {
	if err := k.step(offset); err != nil {
		return err
	}
	k.isSet, k.failing = true, false
	k.logf("the clock is set from %s, with a step of %v", k.server, offset.Round(time.Millisecond))
	return nil
}

func (k *timekeeper) stepAgain(offset time.Duration) error {
	if err := k.step(offset); err != nil {
		return err
	}
	k.steps++
	if time.Since(k.stepLogged) >= clockLogInterval {
		k.stepLogged = time.Now()
		k.logf("the clock was too far off to slew, and took a step of %v; such steps so far: %d",
			offset.Round(time.Millisecond), k.steps)
	}
	return nil
}

func (k *timekeeper) backOff(cause error) time.Duration {
	if time.Since(k.failureLogged) >= clockLogInterval {
		k.failureLogged, k.failing = time.Now(), true
		k.logf("no time from %s: %v", k.server, cause)
	}
	if errors.Is(cause, errKissOfDeath) {
		k.minInterval = min(2*max(k.minInterval, pollInterval), maxPollInterval)
	}
	k.backoff = min(max(2*k.backoff, bootRetryDelay), maxPollInterval)
	return max(k.backoff, k.minInterval)
}
