// cron.go says when a recurring job is due.

package jobs

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/js-apps/zones"
)

// Recurrence is the five fields of a line of cron, in a time zone.
type Recurrence struct {
	text string // both, as they were declared
	zone *time.Location

	minutes, hours, days, months, weekdays valueSet
	// eitherDay: days and weekdays are both restricted. As in cron, one of them is then enough.
	eitherDay bool
}

// valueSet has a bit for each value of a field.
type valueSet uint64

func (s valueSet) has(value int) bool { return s>>value&1 == 1 }

const allHours valueSet = 1<<24 - 1

// cronField describes a field. names stand for the values from low on.
type cronField struct {
	name      string
	low, high int
	names     string
}

var cronFields = [...]cronField{
	{"minute", 0, 59, ""}, {"hour", 0, 23, ""}, {"day of the month", 1, 31, ""},
	{"month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
	{"day of the week", 0, 7, "sun mon tue wed thu fri sat"},
}

const maxCronBytes = 512

var errCron = errors.New(`cron must have minute, hour, day of the month, month and day of the week, as "0 16 * * mon-fri" has`)

// ParseRecurrence parses a line such as "0 16 * * mon-fri", and the name of a zone.
func ParseRecurrence(cron, zone string) (_ *Recurrence, err error) {
	if len(cron) > maxCronBytes {
		return nil, errCron
	}
	words := strings.Fields(strings.ToLower(cron))
	if len(words) != len(cronFields) {
		return nil, errCron
	}
	r := &Recurrence{text: cron + " " + zone, eitherDay: words[2][0] != '*' && words[4][0] != '*'}
	for i, set := range []*valueSet{&r.minutes, &r.hours, &r.days, &r.months, &r.weekdays} {
		if *set, err = cronFields[i].parse(words[i]); err != nil {
			return nil, err
		}
	}
	r.weekdays |= r.weekdays >> 7 // both 0 and 7 are Sunday
	if r.nextWallTime(time.Unix(0, 0).UTC()).IsZero() {
		return nil, errors.New("cron names a day that its months do not have")
	}
	if r.zone, err = zones.Load(zone); err != nil {
		return nil, err
	}
	return r, nil
}

// parse reads a list of *, N and N-M. The first and the last may have /STEP.
func (f *cronField) parse(list string) (set valueSet, err error) {
	for item := range strings.SplitSeq(list, ",") {
		span, stepText, hasStep := strings.Cut(item, "/")
		fromText, toText, isRange := strings.Cut(span, "-")
		from, to, step := f.parseValue(fromText), f.parseValue(toText), 1
		if span == "*" {
			from, to = f.low, f.high
		} else if !isRange && !hasStep {
			to = from
		}
		if hasStep {
			step, _ = strconv.Atoi(stepText) // what is no number is out of range
		}
		if from < f.low || to < from || to > f.high || step < 1 || step > f.high {
			return 0, fmt.Errorf("cron has %.20q as the %s: want *, a number from %d to %d, a rising range, or a step as in */2",
				item, f.name, f.low, f.high)
		}
		for value := from; value <= to; value += step {
			set |= 1 << value
		}
	}
	return set, nil
}

// parseValue returns -1 for a text that is no value.
func (f *cronField) parseValue(text string) int {
	if i := slices.Index(strings.Fields(f.names), text); i >= 0 {
		return f.low + i
	}
	if value, err := strconv.ParseUint(text, 10, 8); err == nil {
		return int(value)
	}
	return -1
}

// wallTime returns what the zone's clocks show at an instant, as a time in UTC.
func (r *Recurrence) wallTime(t time.Time) time.Time {
	_, offset := t.In(r.zone).Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second).Truncate(time.Minute)
}

func (r *Recurrence) matchesDay(wall time.Time) bool {
	day, weekday := r.days.has(wall.Day()), r.weekdays.has(int(wall.Weekday()))
	return r.months.has(int(wall.Month())) && (day && weekday || r.eitherDay && (day || weekday))
}

func (r *Recurrence) matches(wall time.Time) bool {
	return r.minutes.has(wall.Minute()) && r.hours.has(wall.Hour()) && r.matchesDay(wall)
}

// maxGapYears is the longest time between two 29ths of February on the same day of the week.
const maxGapYears = 40

// nextWallTime returns the first matching minute after one, or the zero time if none ever matches.
func (r *Recurrence) nextWallTime(after time.Time) time.Time {
	const day = 24 * time.Hour
	for t, end := after.Add(time.Minute), after.AddDate(maxGapYears, 0, 1); t.Before(end); {
		switch {
		case r.matches(t):
			return t
		case r.matchesDay(t):
			t = t.Add(time.Minute)
		default:
			t = t.Truncate(day).Add(day)
		}
	}
	return time.Time{}
}

// maxShift is more than any zone's offset from UTC, and than clocks are ever put back.
const maxShift = 24 * time.Hour

// Next returns the first time of the job after an instant. A time that the clocks skip is due when
// they do so, and one that they repeat only the first time. A job of every hour just goes by what
// they show, and so keeps its pace.
func (r *Recurrence) Next(after time.Time) time.Time {
	shown := r.wallTime(after)
	for back := time.Minute; back < maxShift; back += time.Minute {
		shown = later(shown, r.wallTime(after.Add(-back)))
	}
	return r.nextBeyond(after, shown)
}

// nextBeyond is Next, given the latest time that the clocks have shown until that instant.
func (r *Recurrence) nextBeyond(after, shown time.Time) time.Time {
	t, isHourly := after.Truncate(time.Minute), r.hours == allHours
	for ahead := time.Minute; ahead < maxShift && isHourly; ahead += time.Minute {
		if wall := r.wallTime(t.Add(ahead)); !wall.After(shown) { // they will be put back
			shown = wall.Add(-time.Minute)
		}
	}
	target := r.nextWallTime(shown)
	for t = later(t.Add(time.Minute), target.Add(-maxShift)); ; t = t.Add(time.Minute) {
		if wall := r.wallTime(t); isHourly && r.matches(wall) || !isHourly && !wall.Before(target) {
			return t
		}
	}
}

func later(a, b time.Time) time.Time {
	if a.Before(b) {
		return b
	}
	return a
}
