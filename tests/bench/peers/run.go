package peers

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
)

// Options says how long to measure.
type Options struct {
	Nodes  int
	Rounds int
	Length time.Duration
}

// Row is one measurement.
type Row struct {
	Round     int
	System    string
	Operation string
	Shape     string
	PerSecond float64
	ServerCPU float64 // of all nodes
	ClientCPU float64
	P50       float64
	P99       float64
	Refused   int
	Other     float64 // used by processes outside the measurement, or by other guests of the host
	Figure    float64 // instead of rates and times
	Unit      string
}

// Run measures all systems in turns, every other round in reverse. Only one runs at a time, since
// even idle ones would use the cores. When one fails the others go on, and the report is returned
// with the error.
func Run(list []Peer, o Options) (*Report, error) {
	r := &Report{Options: o, order: list}
	var failed []error
	for round := range o.Rounds {
		c, err := hardware.Calibrate()
		if err != nil {
			return nil, err
		}
		r.Calibrations = append(r.Calibrations, c)
		order := slices.Clone(list)
		if round%2 == 1 {
			slices.Reverse(order)
		}
		for _, p := range order {
			err := r.measurePeer(p, round+1)
			if err != nil {
				failed = append(failed, fmt.Errorf("%s, round %d: %w", p.Name, round+1, err))
				fmt.Fprintln(os.Stderr, failed[len(failed)-1])
			}
		}
	}
	return r, errors.Join(failed...)
}

// measurePeer measures all operations of a system.
func (r *Report) measurePeer(p Peer, round int) error {
	t, err := p.Start(r.Options.Nodes)
	if err != nil || t == nil {
		return err
	}
	defer t.Stop()
	for _, op := range t.Operations {
		for _, s := range op.Shapes {
			row := Row{
				Round: round, System: p.Name,
				Operation: op.Name, Shape: s.String(), Unit: op.Unit,
			}
			if err := t.measureRow(&row, op, s, r.Options.Length); err != nil {
				return fmt.Errorf("%s, %s connections: %w", op.Name, s, err)
			}
			fmt.Fprintf(os.Stderr, "round %d  %-22s %s\n", round, p.Name, row)
			r.addRow(row)
		}
	}
	return nil
}

func (r Row) String() string {
	if r.Unit != "" {
		return fmt.Sprintf("%s: %.3g %s", r.Operation, r.Figure, r.Unit)
	}
	return fmt.Sprintf("%-28s %-8s %8.0f/s %8.1f us server CPU, %.1f cores used by others",
		r.Operation, r.Shape, r.PerSecond, r.ServerCPU, r.Other)
}

// measureRow fills in one row.
func (t *Target) measureRow(row *Row, op Operation, s Shape, length time.Duration) (err error) {
	if op.Figure != nil {
		row.Figure, err = op.Figure(length)
		return err
	}
	callers, err := Connect(op, s.Connections)
	defer func() {
		for _, c := range callers {
			c.Close()
		}
	}()
	if err != nil {
		return err
	}
	// The first fifth fills caches and pools and is not counted.
	if _, err := load.ClosedLoop(callers, s.Depth, length/5); err != nil {
		return err
	}
	clients := append([]int{os.Getpid()}, t.Helpers...)
	busy, stolen := hardware.BusyTime()
	server, client, started := hardware.CPU(t.Servers...), hardware.CPU(clients...), time.Now()
	sample, err := s.sendLoad(callers, length)
	if err != nil {
		return err
	}
	if op.WaitCommitted != nil {
		if err := op.WaitCommitted(); err != nil {
			return fmt.Errorf("until all was committed: %w", err)
		}
	}
	sample.Took = time.Since(started)
	server, client = hardware.CPU(t.Servers...)-server, hardware.CPU(clients...)-client
	allBusy, allStolen := hardware.BusyTime()
	n := float64(len(sample.Times))
	row.PerSecond, row.P50, row.P99, row.Refused = sample.PerSecond(), sample.Percentile(50),
		sample.Percentile(99), sample.Refused
	row.ServerCPU, row.ClientCPU = float64(server.Microseconds())/n,
		float64(client.Microseconds())/n
	others := allBusy - busy - server - client + allStolen - stolen
	row.Other = max(0, others.Seconds()/sample.Took.Seconds())
	return nil
}

// sendLoad sends load.
func (s Shape) sendLoad(callers []load.Caller, length time.Duration) (load.Sample, error) {
	if s.Rate > 0 {
		return load.OpenLoop(callers, float64(s.Rate), length)
	}
	return load.ClosedLoop(callers, s.Depth, length)
}

// maxParallelDials is the number of parallel handshakes.
const maxParallelDials = 16

// Connect opens all connections of an operation.
func Connect(op Operation, n int) ([]load.Caller, error) {
	list, errs := make([]load.Caller, n), make([]error, n)
	slots := make(chan struct{}, maxParallelDials)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			list[i], errs[i] = op.Dial(i)
		})
	}
	all.Wait()
	list = slices.DeleteFunc(list, func(c load.Caller) bool { return c == nil })
	return list, errors.Join(errs...)
}
