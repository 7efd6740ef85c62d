package js

import (
	"context"
	"log/slog"

	"concordat/ledger/base/clock"
	"concordat/node/outputs"
)

// ofRequests marks log lines that may come with every request.
var ofRequests = outputs.Patient(context.Background())

// log writes a script's output, with the tag that CCF's logs have. It bypasses the Logger, which
// would look up the source line in this program.
func (a *App) log(level slog.Level, tag, msg string) {
	if h := a.cfg.Log.Handler(); h.Enabled(ofRequests, level) {
		_ = h.Handle(ofRequests, slog.NewRecord(clock.Wall(), level, "["+tag+"] "+msg, 0))
	}
}
