package gov

import (
	"testing"
	"time"
)

// The next line counts the lines that were left out.
func TestErrorLogIsRateLimited(t *testing.T) {
	var r errorLogLimiter
	lines := 0
	for range 100 {
		if _, ok := r.allowLine(time.Unix(7, 0)); ok {
			lines++
		}
	}
	if suppressed, ok := r.allowLine(time.Unix(8, 0)); lines != maxErrorLogsPerSecond ||
		suppressed != 100-maxErrorLogsPerSecond || !ok {
		t.Errorf("%d lines, then %d that were missed, %v", lines, suppressed, ok)
	}
	if suppressed, ok := r.allowLine(time.Unix(8, 0)); suppressed != 0 || !ok {
		t.Errorf("%d are told of twice", suppressed)
	}
}
