package doctor

import "golang.org/x/sys/unix"

// isClockSynchronised asks the kernel whether a time service steers its clock. Some containers may
// not.
func isClockSynchronised() (yes, known bool) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	return state != unix.TIME_ERROR && t.Status&unix.STA_UNSYNC == 0, err == nil
}
