package peers

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"concordat/node/tools/load"
	"concordat/tests/bench/machine"
)

// Options says how long to measure. Each measurement is written to Out as a line of JSON.
type Options struct {
	Title  string // of the table and of plots
	Nodes  int
	Rounds int
	Length time.Duration
	Out    io.Writer
}

// Row is one measurement.
type Row struct {
	Round     int     `json:"round"`
	System    string  `json:"system"`
	Nodes     int     `json:"nodes"`
	Operation string  `json:"operation"`
	Shape     string  `json:"connections"`
	PerSecond float64 `json:"per_second"`
	ServerCPU float64 `json:"server_cpu_us_per_op"` // of all nodes
	ClientCPU float64 `json:"client_cpu_us_per_op"`
	P50       float64 `json:"p50_us"`
	P99       float64 `json:"p99_us"`
	Refused   int     `json:"refused"`
	Other     float64 `json:"other_cores"`      // used by processes outside the measurement
	Stolen    float64 `json:"stolen_cores"`     // by other guests of the host
	Figure    float64 `json:"figure,omitempty"` // instead of rates and times
	Unit      string  `json:"unit,omitempty"`
	Aim       string  `json:"aim,omitempty"`
}

// roundCalibration is the speed of the machine in the same minute.
type roundCalibration struct {
	Round int `json:"round"`
	machine.Calibration
}

// Run measures all systems in turns, every other round in reverse. Only one runs at a time, since
// even idle ones would use the cores. When one fails the others go on, and the report is returned
// with the error.
func Run(list []Peer, o Options) (*Report, error) {
	r := &Report{Run: machine.Describe(), Options: o, order: list}
	var failed []error
	lines := json.NewEncoder(o.Out)
	if err := lines.Encode(r.Run); err != nil {
		return nil, err
	}
	for round := range o.Rounds {
		c, err := machine.Calibrate()
		if err != nil {
			return nil, err
		}
		r.Calibrations = append(r.Calibrations, c)
		if err := lines.Encode(roundCalibration{round + 1, c}); err != nil {
			return nil, err
		}
		order := slices.Clone(list)
		if round%2 == 1 {
			slices.Reverse(order)
		}
		for _, p := range order {
			rows, err := r.measurePeer(p, round+1)
			if err != nil {
				failed = append(failed, fmt.Errorf("%s, round %d: %w", p.Name, round+1, err))
				fmt.Fprintln(os.Stderr, failed[len(failed)-1])
			}
			for _, row := range rows {
				if err := lines.Encode(row); err != nil {
					return nil, err
				}
			}
		}
	}
	return r, errors.Join(failed...)
}

// measurePeer measures all operations of a system.
func (r *Report) measurePeer(p Peer, round int) ([]Row, error) {
	t, err := p.Start(r.Options.Nodes)
	if err != nil || t == nil {
		return nil, err
	}
	defer t.Stop()
	var rows []Row
	for _, op := range t.Operations {
		for _, s := range op.Shapes {
			row := Row{
				Round: round, System: p.Name, Nodes: len(t.Servers),
				Operation: op.Name, Shape: s.String(), Unit: op.Unit, Aim: op.Aim,
			}
			if err := t.measureRow(&row, op, s, r.Options.Length); err != nil {
				return rows, fmt.Errorf("%s, %s connections: %w", op.Name, s, err)
			}
			fmt.Fprintf(os.Stderr, "round %d  %-22s %s\n", round, p.Name, row)
			rows = append(rows, row)
			r.addRow(row, op.Promise)
		}
	}
	return rows, nil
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
	busy, stolen := machine.BusyTime()
	server, client, started := machine.CPU(t.Servers...), machine.CPU(clients...), time.Now()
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
	server, client = machine.CPU(t.Servers...)-server, machine.CPU(clients...)-client
	allBusy, allStolen := machine.BusyTime()
	n := float64(len(sample.Times))
	row.PerSecond, row.P50, row.P99, row.Refused = sample.PerSecond(), sample.Percentile(50),
		sample.Percentile(99), sample.Refused
	row.ServerCPU, row.ClientCPU = float64(server.Microseconds())/n,
		float64(client.Microseconds())/n
	row.Other = max(0, (allBusy-busy-server-client).Seconds()/sample.Took.Seconds())
	row.Stolen = (allStolen - stolen).Seconds() / sample.Took.Seconds()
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
