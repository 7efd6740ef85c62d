package js

import (
	"log/slog"

	"concordat/ledger/base/clock"
	"concordat/node/host/outputs"
)

// logScriptLine writes a script's output, with the tag that CCF's logs have. It bypasses the
// Logger, which would look up the source line in this program.
func (a *App) logScriptLine(level slog.Level, tag, msg string) {
	if h := a.cfg.Log.Handler(); h.Enabled(outputs.OfRequest, level) {
		_ = h.Handle(outputs.OfRequest, slog.NewRecord(clock.Wall(), level, "["+tag+"] "+msg, 0))
	}
}
