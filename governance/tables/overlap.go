package tables

import (
	"errors"
	"time"
)

// MaxOverlapDays bounds how long a replaced credential may last.
const MaxOverlapDays = 366

// Deadline is the first moment at which a replaced credential no longer counts, in RFC 3339.
type Deadline string

// Time returns the zero time if the text is no time, so such a deadline has passed.
func (d Deadline) Time() time.Time {
	t, _ := time.Parse(time.RFC3339, string(d))
	return t
}

// String returns the deadline in UTC.
func (d Deadline) String() string { return d.Time().UTC().Format(time.RFC3339) }

// Check returns an error unless an overlap that begins now may last until the deadline.
func (d Deadline) Check(now time.Time) error {
	switch end := d.Time(); {
	case end.IsZero():
		return errors.New("until must be a time, as 2026-01-31T12:00:00Z")
	case !end.After(now):
		return errors.New("until is " + d.String() + ", which has passed: propose a later one")
	case end.After(now.AddDate(0, 0, MaxOverlapDays)):
		return errors.New("until is more than a year ahead: propose an earlier one")
	}
	return nil
}
