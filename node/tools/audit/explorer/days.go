package explorer

import (
	"errors"
	"fmt"
	"time"

	"concordat/ledger"
)

// dayRange is a run of signatures with one date, in UTC. Clocks can go back, so a date can come
// again.
type dayRange struct {
	date        string
	first, last ledger.Seqno
}

// dayIndex has the days of all proven signatures, in the order of the ledger.
type dayIndex []dayRange

func (all *dayIndex) addSignature(seqno ledger.Seqno, at time.Time) {
	date := at.UTC().Format(time.DateOnly)
	if n := len(*all); n == 0 || (*all)[n-1].date != date {
		*all = append(*all, dayRange{date: date, first: seqno})
	}
	(*all)[len(*all)-1].last = seqno
}

var errNoTimes = errors.New("no proven signature of this ledger has a time: leave out the dates")

// matchesTime reports whether a time, as signedAt returns it, is in the days of a valid query. An
// entry without a time is in no period, and is counted.
func (q *Query) matchesTime(at string, untimed *int) bool {
	switch {
	case q.From+q.To == "":
		return true
	case at == "":
		*untimed++
		return false
	}
	return at >= q.From && at[:len(q.To)] <= q.To
}

// seqnosBetween bounds the search for the entries from one day or month to another one. "" leaves
// that end open. The range may have entries of other days too: matchesTime decides.
func (all dayIndex) seqnosBetween(from, to string) (seqnoRange, error) {
	s := allSeqnos
	if from+to == "" {
		return s, nil
	}
	if err := errors.Join(validateDate(from), validateDate(to)); err != nil {
		return s, err
	}
	if len(all) == 0 {
		return s, errNoTimes
	}
	begun := false
	for _, d := range all {
		if begun = begun || d.date >= from; !begun {
			s.from = d.last + 1
		}
		switch {
		case d.date[:len(to)] <= to:
			s.to = allSeqnos.to
		case s.to == allSeqnos.to:
			s.to = d.first
		}
	}
	return s, nil
}

func validateDate(text string) error {
	_, noDay := time.Parse(time.DateOnly, text)
	_, noMonth := time.Parse("2006-01", text)
	if text != "" && noDay != nil && noMonth != nil {
		return fmt.Errorf("%q is no date: want a month as 2026-03, or a day as 2026-03-01", text)
	}
	return nil
}
