// clock_linux.go gives the timekeeper the kernel's clock.

package machine

import (
	"time"

	"golang.org/x/sys/unix"
)

// keepClock sets the clock, and corrects it from then on until the machine ends.
func keepClock(log *serialLog, server string) {
	if server == "" {
		log.printf("%s", NoNTPWarning)
		return
	}
	address := withNTPPort(server)
	k := &timekeeper{
		server: server, step: stepClock, slew: slewClock, logf: log.printf,
		fetch: func() (timeSample, error) { return fetchTime(address, responseTimeout) },
	}
	delay := k.setAtBoot()
	go func() {
		for {
			time.Sleep(delay)
			delay = k.poll()
		}
	}()
}

// stepClock also ends a slew. The node's timeouts run on the monotonic clock, which takes no step.
func stepClock(offset time.Duration) error {
	_, err := unix.Adjtimex(&unix.Timex{
		Modes: unix.ADJ_SETOFFSET, Time: unix.NsecToTimeval(offset.Nanoseconds()),
	})
	return err
}

// slewClock replaces what is left of the last slew.
func slewClock(offset time.Duration) error {
	request := unix.Timex{Modes: unix.ADJ_OFFSET_SINGLESHOT}
	setLong(&request.Offset, offset.Microseconds())
	_, err := unix.Adjtimex(&request)
	return err
}

// setLong sets a field whose size depends on the processor.
func setLong[T int32 | int64](field *T, value int64) { *field = T(value) }
