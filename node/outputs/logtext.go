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

// appendSimpleRecord appends the line of a record without attributes whose message is simple, four
// times as fast as slog.
func (b *Log) appendSimpleRecord(r slog.Record) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.pending = append(b.pending, "time="...)
	b.pending = b.timestamps.appendTime(b.pending, r.Time)
	b.pending = append(b.pending, " level="...)
	b.pending = append(b.pending, r.Level.String()...)
	b.pending = append(b.pending, ` msg="`...)
	b.pending = append(b.pending, r.Message...)
	b.pending = append(b.pending, "\"\n"...)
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
