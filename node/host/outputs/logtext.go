package outputs

import (
	"log/slog"
	"time"
)

// timestampCache caches the text of a second, which many lines share.
type timestampCache struct {
	second     time.Time
	text, zone []byte
}

// appendTime adds a time in the format of slog's handlers, with milliseconds.
func (c *timestampCache) appendTime(dst []byte, t time.Time) []byte {
	if second := t.Truncate(time.Second).Round(0); second != c.second {
		c.second = second
		c.text = t.AppendFormat(c.text[:0], "2006-01-02T15:04:05.")
		c.zone = t.AppendFormat(c.zone[:0], "Z07:00")
	}
	ms := t.Nanosecond() / int(time.Millisecond)
	dst = append(dst, c.text...)
	dst = append(dst, byte('0'+ms/100), byte('0'+ms/10%10), byte('0'+ms%10))
	return append(dst, c.zone...)
}

// enqueueSimpleRecord makes the line of a record without attributes whose message is simple, four
// times as fast as slog.
func (l *Log) enqueueSimpleRecord(r slog.Record, ofRequest bool) {
	const framingBytes = 64
	text := append(make([]byte, 0, framingBytes+len(r.Message)), "time="...)
	l.mu.Lock()
	defer l.mu.Unlock()
	text = l.timestamps.appendTime(text, r.Time)
	text = append(text, " level="...)
	text = append(text, r.Level.String()...)
	text = append(text, ` msg="`...)
	text = append(text, r.Message...)
	l.enqueue(logLine{append(text, "\"\n"...), ofRequest})
}

// isSimpleMessage reports whether a message appears in the log in quotes and otherwise unchanged.
func isSimpleMessage(message string) bool {
	blank := false
	for k := range len(message) {
		switch c := message[k]; {
		case c < ' ' || c > '~' || c == '"' || c == '\\':
			return false
		case c == ' ':
			blank = true
		}
	}
	return blank
}
