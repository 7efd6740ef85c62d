package explorer

import (
	"errors"
	"fmt"
	"time"

	"concordat/ledger"
)

// day is a run of signatures with one date, in UTC. Clocks can go back, so a date can come again.
type day struct {
	date        string
	first, last ledger.Seqno
}

// days are those of all proven signatures, in the order of the ledger.
type days []day

func (all *days) add(seqno ledger.Seqno, at time.Time) {
	date := at.UTC().Format(time.DateOnly)
	if n := len(*all); n == 0 || (*all)[n-1].date != date {
		*all = append(*all, day{date: date, first: seqno})
	}
	(*all)[len(*all)-1].last = seqno
}

var errNoTimes = errors.New("no proven signature of this ledger has a time: leave out the dates")

// between returns all entries that may be of the days from one day or month to another one. ""
// leaves that end open. Only signatures have times, so entries between two of them count for both.
func (all days) between(from, to string) (span, error) {
	s := whole
	if from+to == "" {
		return s, nil
	}
	if err := errors.Join(checkDate(from), checkDate(to)); err != nil {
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
			s.to = whole.to
		case s.to == whole.to:
			s.to = d.first
		}
	}
	return s, nil
}

func checkDate(text string) error {
	_, noDay := time.Parse(time.DateOnly, text)
	_, noMonth := time.Parse("2006-01", text)
	if text != "" && noDay != nil && noMonth != nil {
		return fmt.Errorf("%q is no date: want a month as 2026-03, or a day as 2026-03-01", text)
	}
	return nil
}
