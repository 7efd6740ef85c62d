package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
)

const (
	// otherRate is the number of requests a second beside erasures, and erasureRate that of those.
	otherRate, erasureRate = 2000, 10
	// tailTurns is the length of a turn that measures a p99, in turns that measure CPU.
	tailTurns = 40
)

// erasureRun is one node with many subjects. They are numbered in a scattered order: first come
// those that have a value, and then those that are erased.
type erasureRun struct {
	sectionRun
	service                  *benchService
	subjects, active, erased int
}

// printErasure measures what sealing costs a request, and what erasures cost other requests.
func (r sectionRun) printErasure(w io.Writer) error {
	s, err := startService(serviceOptions{nodes: 1, app: writeErasureApp})
	if err != nil {
		return err
	}
	defer s.stop()
	e := &erasureRun{r, s, r.size(1_000_000, 2000), r.size(10_000, 100), r.size(10_000, 100)}
	if err := e.prepare(); err != nil {
		return err
	}
	var list []*costRatio
	for _, app := range [][2]string{{"Go", "/app/bench"}, {"JavaScript", "/app/js/bench"}} {
		for _, op := range []string{opRead, opWrite} {
			g := newCostRatio("sealed ÷ plain " + op + ": " + app[0])
			if r.selects(g.name) {
				g.err = r.compareRequests(g, s, e.requests(op, app[1]),
					e.requests(op, app[1]+"-sealed"))
				list = append(list, g)
			}
		}
	}
	if err := printRatios(w, list); err != nil || !r.selects("p99") {
		return err
	}
	return e.printTail(w)
}

// requests reads or writes the values of the active subjects.
func (e *erasureRun) requests(op, path string) func(conn, i int) []byte {
	return func(conn, i int) []byte {
		target := fmt.Sprint(path, "/", scatter((conn*7919+i)%e.active, e.subjects))
		if op == opRead {
			return getRequest(target)
		}
		return postRequest(target, benchValue, "text/plain")
	}
}

func (e *erasureRun) prepare() error {
	if err := e.service.EnableErasure(context.Background()); err != nil {
		return err
	}
	c, err := e.service.nodes[0].dial()
	if err != nil {
		return err
	}
	defer c.Close()
	send := func(path string, count int, subject func(int) int) {
		const batch = 2000
		for from := 0; from < count && err == nil; from += batch {
			var names strings.Builder
			for n := from; n < min(from+batch, count); n++ {
				fmt.Fprintln(&names, subject(n))
			}
			err = c.writeUntilCommitted(postRequest(path, names.String(), "text/plain"))
		}
	}
	send("/app/bench-subjects", e.subjects, func(n int) int { return n })
	send("/app/bench-erase", e.erased, func(n int) int { return scatter(e.active+n, e.subjects) })
	for _, path := range []string{"/app/bench", "/app/bench-sealed"} {
		for n := 0; n < e.active && err == nil; n++ {
			_, err = c.roundTrip(e.requests(opWrite, path)(0, n))
		}
	}
	if err != nil {
		return err
	}
	return e.service.waitIdle()
}

// printTail compares turns with erasures and without. A second kind of turn without shows the
// noise.
func (e *erasureRun) printTail(w io.Writer) error {
	mixed := [2]func(conn, i int) []byte{
		e.requests(opRead, "/app/bench-sealed"), e.requests(opWrite, "/app/bench-sealed"),
	}
	others, err := e.service.connectCallers(benchRow{
		shapes: e.shapes, request: func(conn, i int) []byte { return mixed[(conn+i)%2](conn, i) },
	})
	if err != nil {
		return err
	}
	defer others.closeAll()
	const without, with, withoutAgain = 0, 1, 2
	rows := []*costRatio{
		newCostRatio("p99 beside erasures ÷ without"), newCostRatio("p99 without ÷ without (noise)"),
	}
	for round := range e.rounds * e.size(3, 1) {
		var p99 [3]float64
		for turn := range p99 {
			kind := (round + turn) % len(p99)
			if p99[kind], err = e.measureTail(others.callers, kind == with); err != nil {
				return err
			}
		}
		rows[0].recordRound([2]float64{p99[without], p99[with]})
		rows[1].recordRound([2]float64{p99[without], p99[withoutAgain]})
	}
	page.Head(w, "other requests", "µs", "÷ µs", "ratio")
	for _, g := range rows {
		page.Row(w, g.name, hardware.Median(g.cost[1]), hardware.Median(g.cost[0]),
			page.Spread(g.ratios))
	}
	return nil
}

// measureTail returns the p99 of one turn. It then waits until the node has stored its keyring, so
// that the next turn does not pay for that.
func (e *erasureRun) measureTail(others []load.Caller, erases bool) (float64, error) {
	length, erasures := tailTurns*e.length, make(chan error, 1)
	if erases {
		go func() { erasures <- e.eraseFor(length) }()
	} else {
		erasures <- nil
	}
	sample, err := load.OpenLoop(others, otherRate, length)
	if err := errors.Join(checkAccepted(sample, err), <-erasures); err != nil {
		return 0, err
	}
	return sample.Percentile(99), e.awaitKeyringFile()
}

func (e *erasureRun) eraseFor(length time.Duration) error {
	c, err := e.service.nodes[0].requestDialer(func(int, int) []byte {
		subject := scatter(e.active+e.erased, e.subjects)
		e.erased++
		return postRequest("/app/bench-erase", fmt.Sprint(subject), "text/plain")
	})(0)
	if err != nil {
		return err
	}
	defer c.Close()
	return checkAccepted(load.OpenLoop([]load.Caller{c}, erasureRate, length))
}

func (e *erasureRun) awaitKeyringFile() error {
	c, err := e.service.Client(e.service.Nodes()[0])
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	for ; ; time.Sleep(100 * time.Millisecond) {
		status, err := c.LocalKeyring(ctx)
		switch {
		case err != nil:
			return err
		case status.Erasures != uint64(e.erased):
			return fmt.Errorf("the node counts %d erasures of %d", status.Erasures, e.erased)
		case len(status.Nodes[0].Files) == 1 &&
			status.Nodes[0].Files[0].Generation == status.Generation:
			return nil
		}
	}
}

func writeErasureApp(dir string, _ int) error {
	const module = "erasure.js"
	return writeApp(dir, appEndpoints{
		"/js/bench/{key}": {
			"post": scriptEndpoint(module, "write", "readwrite"),
			"get":  scriptEndpoint(module, "read", "readonly"),
		},
		"/js/bench-sealed/{key}": {
			"post": scriptEndpoint(module, "writeSealed", "readwrite"),
			"get":  scriptEndpoint(module, "readSealed", "readonly"),
		},
	}, map[string]string{module: `
		const plain = ccf.kv["bench.records"], sealed = concordat.erasure.table("bench.sealed");
		const found = (body) => (body ? { body } : { statusCode: 404 });
		export function write({ params, body }) {
			plain.set(ccf.strToBuf(params.key), body.arrayBuffer());
			return { body: true };
		}
		export function writeSealed({ params, body }) {
			sealed.set(params.key, body.arrayBuffer());
			return { body: true };
		}
		export const read = ({ params }) => found(plain.get(ccf.strToBuf(params.key)));
		export const readSealed = ({ params }) => found(sealed.get(params.key));`})
}
