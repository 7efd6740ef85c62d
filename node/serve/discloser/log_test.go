package discloser

import (
	"log/slog"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestAReaderThatRetriesCausesOneWarning(t *testing.T) {
	var log strings.Builder
	h := &handlers{Config: Config{Log: slog.New(slog.NewTextHandler(&log, nil))}}
	for range 3 {
		fixture.Fails(t, h.explainScanError(&unreadableError{seqno: 7}), "cannot read transaction 7")
	}
	fixture.Equal(t, strings.Count(log.String(), "WARN"), 1, log.String())
}
