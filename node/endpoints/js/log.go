package js

import (
	"context"
	"log/slog"

	"concordat/ledger/base/clock"
	"concordat/node/outputs"
)

// batchedLogContext marks log lines that may come with every request, so that they are written in
// batches.
var batchedLogContext = outputs.WithBatching(context.Background())

// logScriptLine writes a script's output, with the tag that CCF's logs have. It bypasses the
// Logger, which would look up the source line in this program.
func (a *App) logScriptLine(level slog.Level, tag, msg string) {
	if h := a.cfg.Log.Handler(); h.Enabled(batchedLogContext, level) {
		_ = h.Handle(batchedLogContext, slog.NewRecord(clock.Wall(), level, "["+tag+"] "+msg, 0))
	}
}
