package peers

import (
	"encoding/json"
	"errors"
	"io"
	"slices"

	"concordat/tests/bench/machine"
)

// outputLine is any line that a run writes.
type outputLine struct {
	machine.Run
	machine.Calibration
	Row
}

// Read collects the output of earlier runs, for tables of more rounds than one run had. If nodes is
// set, only services of that size count.
func Read(from io.Reader, o Options) (*Report, error) {
	r := &Report{Options: o}
	before, last := 0, 0 // rounds
	for d := json.NewDecoder(from); ; {
		var l outputLine
		switch err := d.Decode(&l); {
		case errors.Is(err, io.EOF):
			r.Options.Rounds = last
			return r, nil
		case err != nil:
			return nil, err
		}
		switch {
		case l.Revision != "":
			r.Run, before = l.Run, last
		case l.Sign != 0:
			r.Calibrations = append(r.Calibrations, l.Calibration)
		case o.Nodes == 0 || l.Row.Nodes == o.Nodes:
			l.Row.Round += before
			last = max(last, l.Row.Round)
			if !slices.ContainsFunc(r.order, func(p Peer) bool { return p.Name == l.System }) {
				r.order = append(r.order, Peer{Name: l.System})
			}
			r.addRow(l.Row, Promise{})
		}
	}
}
