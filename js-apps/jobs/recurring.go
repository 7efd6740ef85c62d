// recurring.go keeps one job waiting for each recurring endpoint. That is an ordinary job, so it
// runs exactly once, and nothing else needs to know of recurrence.

package jobs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/ledger/kv"
)

// CheckRecurring refuses an endpoint that cannot recur. takesJobs says that it writes, and has the
// policy for jobs.
func CheckRecurring(verb, path string, takesJobs bool) error {
	epoch := time.UnixMilli(0)
	_, err := New(epoch, epoch, path, nil)
	if err != nil || !takesJobs || !strings.EqualFold(verb, "POST") || strings.ContainsAny(path, "{?") {
		return errors.New(`a recurring endpoint must be a POST that writes, with the policy "scheduler" and a plain path without parameters`)
	}
	return nil
}

// Occurrence is a row of RecurringTable: the newest job of a recurring endpoint. Its value has the
// four fields in this order.
type Occurrence struct {
	time       int64 // by the recurrence; the job is due later if it was added late
	wall       int64 // what the zone's clocks were to show then; an upgrade may change its rules
	ID         ID
	recurrence string
}

// Occurrences returns the rows by their paths.
func Occurrences(tx *kv.Tx) map[string]Occurrence {
	rows := map[string]Occurrence{}
	tx.Map(RecurringTable).ForEach(func(path, row []byte) bool {
		if len(row) >= 2*timeBytes+idBytes {
			rows[string(path)] = Occurrence{
				int64(binary.BigEndian.Uint64(row)),
				int64(binary.BigEndian.Uint64(row[timeBytes:])),
				ID(row[2*timeBytes:]), string(row[2*timeBytes+idBytes:]),
			}
		}
		return true
	})
	return rows
}

// Outdated returns the paths that need Recur: their job is done, or their declaration has changed.
func Outdated(tx *kv.Tx, declared map[string]*Recurrence) (paths []string) {
	rows := Occurrences(tx)
	for path, r := range declared {
		o := rows[path]
		if o.recurrence != r.text ||
			o.ID.findIn(tx, Table, nil) == nil && o.ID.findIn(tx, RetriesTable, nil) == nil {
			paths = append(paths, path)
		}
	}
	for path := range rows {
		if declared[path] == nil {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// Recur adds the job after this one, in a transaction that has the time now. A new declaration
// begins now, and takes back a job that is not due yet. r is nil if there is none any more.
func (o Occurrence) Recur(tx *kv.Tx, now time.Time, path string, r *Recurrence) error {
	after, isChanged := time.UnixMilli(o.time), r == nil || r.text != o.recurrence
	if isChanged {
		if key := o.ID.findIn(tx, Table, nil); key != nil && after.After(now) {
			tx.Map(Table).Delete(key)
		}
	}
	if r == nil {
		tx.Map(RecurringTable).Delete([]byte(path))
		return nil
	}
	var next time.Time
	if isChanged {
		next = r.Next(now)
	} else {
		next = r.nextBeyond(after, time.UnixMilli(o.wall).UTC())
	}
	job, err := New(now, next, path, fmt.Appendf(nil, `{"time":%d}`, next.UnixMilli()))
	if err != nil {
		return err
	}
	id := job.Insert(tx)
	NoteRoute(tx, path)
	row := slices.Concat(KeyBefore(next.UnixMilli()), KeyBefore(r.wallTime(next).UnixMilli()),
		id[:], []byte(r.text))
	tx.Map(RecurringTable).Put([]byte(path), row)
	return nil
}
