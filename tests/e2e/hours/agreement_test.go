//go:build integration

package hours

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/tests/robustness/oplog"
)

const linearizationTimeout = 4 * time.Minute

// checkAgreement returns where answers, jobs and events differ from the ledger.
func checkAgreement(answers []answer, l *oplog.Ledger) error {
	changes := map[string][]oplog.Change{}
	for _, change := range l.Changes {
		changes[change.Key] = append(changes[change.Key], change)
	}
	err := errors.Join(checkRegisters(answers, l), checkMinutes(changes[minuteRegister]),
		checkInvoices(answers, l))
	for user := range names {
		deliveries := changes[fmt.Sprint(deliveredPrefix, user)]
		events := slices.DeleteFunc(slices.Clone(answers), func(a answer) bool {
			return a.Name != event || a.Client != user
		})
		err = errors.Join(err, checkJobs(changes[fmt.Sprint(orderedPrefix, user)], deliveries),
			checkEvents(events, deliveries))
	}
	return err
}

// checkRegisters checks what users wrote and read.
func checkRegisters(answers []answer, l *oplog.Ledger) error {
	var h oplog.History
	for _, a := range answers {
		op := a.Op
		op.ID = a.Tx
		if op.Outcome == oplog.Committed {
			h.Statuses = append(h.Statuses, oplog.Observation{ID: a.Tx, Status: "Committed"})
		}
		if op.Kind != "" {
			h.Ops = append(h.Ops, op)
		}
		// These reads name their state. An election may have rolled back that of a stale read.
		if (a.Name == provedRead || a.Name == staleRead) && l.Has(a.Tx) {
			op.Kind, op.Outcome = oplog.ReadPlain, oplog.Committed
			h.Ops = append(h.Ops, op)
		}
	}
	byUsers := *l
	byUsers.Changes = slices.DeleteFunc(slices.Clone(l.Changes), func(c oplog.Change) bool {
		return c.Key == minuteRegister || strings.HasPrefix(c.Key, deliveredPrefix)
	})
	return oplog.Check(&h, &byUsers, linearizationTimeout)
}

// checkJobs demands exactly one delivery for each order.
func checkJobs(orders, deliveries []oplog.Change) error {
	waiting := map[string]bool{}
	for _, o := range orders {
		waiting[o.Value] = true
	}
	for _, d := range deliveries {
		if !waiting[d.Value] {
			return fmt.Errorf("%s delivered %q, for which no job waited", d.ID, d.Value)
		}
		delete(waiting, d.Value)
	}
	for _, o := range orders {
		if waiting[o.Value] {
			return fmt.Errorf("the job that %s scheduled never ran", o.ID)
		}
	}
	return nil
}

// checkEvents demands that a user got one event for each delivery, in the ledger's order.
func checkEvents(events []answer, deliveries []oplog.Change) error {
	for i, d := range deliveries {
		switch {
		case i == len(events):
			return fmt.Errorf("the event of %s never arrived", d.ID)
		case events[i].Got != d.Value:
			return fmt.Errorf("the event %q came in place of %q of %s", events[i].Got, d.Value, d.ID)
		case !events[i].Tx.IsZero() && events[i].Tx != d.ID:
			return fmt.Errorf("the proof of the event of %s names %s", d.ID, events[i].Tx)
		}
	}
	if len(events) > len(deliveries) {
		return fmt.Errorf("no transaction emitted the event %q", events[len(deliveries)].Got)
	}
	return nil
}

// checkMinutes demands that the recurring job neither skipped nor repeated a minute.
func checkMinutes(runs []oplog.Change) error {
	for i := 1; i < len(runs); i++ {
		before, err := strconv.Atoi(runs[i-1].Value)
		if err != nil || runs[i].Value != strconv.Itoa(before+1) {
			return fmt.Errorf("%s ran the recurring job of minute %s after that of %s",
				runs[i].ID, runs[i].Value, runs[i-1].Value)
		}
	}
	return nil
}
