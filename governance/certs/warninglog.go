package certs

import (
	"context"
	"log/slog"
	"time"
)

// repeatInterval is how often a warning repeats while nothing changes.
const repeatInterval = 24 * time.Hour

// WarningLog remembers which warnings were logged. So each is logged once a day, and whenever it
// changes. One goroutine uses it. The zero value is ready.
type WarningLog struct {
	logged map[certKey]loggedWarning
}

// certKey identifies a certificate without its validity.
type certKey struct {
	kind Kind
	name string
}

type loggedWarning struct {
	state State
	end   time.Time // of the certificate
	at    time.Time // when it was logged
}

// Line is one line for the log.
type Line struct {
	Level   slog.Level
	Message string
	Warning *Warning // nil when an earlier warning no longer holds
}

// Next returns the new lines for the log about the certificates that a node watches.
func (j *WarningLog) Next(list []Certificate, now time.Time) (lines []Line) {
	logged := map[certKey]loggedWarning{}
	for _, c := range list {
		p := certKey{c.Kind, c.Name}
		before, known := j.logged[p]
		w := Check(c, now)
		switch {
		case w == nil && known:
			lines = append(lines, Line{
				slog.LevelInfo, describeCertificate(c) + " is valid until " +
					c.Window.NotAfter.UTC().Format(time.RFC3339), nil,
			})
		case w == nil:
		case known && before.state == w.State && before.end.Equal(w.NotAfter) &&
			now.Sub(before.at) < repeatInterval:
			logged[p] = before
		default:
			logged[p] = loggedWarning{w.State, w.NotAfter, now}
			lines = append(lines, Line{logLevel(w), w.Message, w})
		}
	}
	j.logged = logged
	return lines
}

// logLevel returns error for a certificate that clients refuse, because it needs action at once.
func logLevel(w *Warning) slog.Level {
	if w.State == Soon || w.Kind == User {
		return slog.LevelWarn
	}
	return slog.LevelError
}

// Log writes the new lines.
func (j *WarningLog) Log(log *slog.Logger, list []Certificate, now time.Time) {
	for _, l := range j.Next(list, now) {
		log.Log(context.Background(), l.Level, l.Message)
	}
}
