package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"
)

// measureHotKeys compares writers that change one counter with writers that have one each.
func (r sectionRun) measureHotKeys() (list []*costRatio, err error) {
	var s *benchService
	for _, handler := range []struct {
		name string
		work time.Duration
	}{{"short", 0}, {"3 ms", 3 * time.Millisecond}} {
		g := newCostRatio("hot key ÷ own keys: " + handler.name + " handler")
		if !r.selects(g.name) {
			continue
		}
		if s == nil {
			if s, err = startService(serviceOptions{nodes: 1, app: writeTablesApp}); err != nil {
				return nil, err
			}
			defer s.stop()
		}
		r.compareHotKey(g, s, handler.work)
		list = append(list, g)
	}
	return list, nil
}

func countRequest(key string, steps int) []byte {
	return postRequest(fmt.Sprintf("/app/js/count/%s/%d", key, steps), "", "text/plain")
}

func (r sectionRun) compareHotKey(g *costRatio, s *benchService, work time.Duration) {
	c, err := s.nodes[0].dial()
	if g.err = err; err != nil {
		return
	}
	defer c.Close()
	steps, err := s.stepsThatTake(c, work, r.length)
	if g.err = err; err != nil {
		return
	}
	hotKey := fmt.Sprint("hot", work.Microseconds())
	var accepted, refused [2]int
	var measure [2]measureFunc
	for i, request := range []func(conn, i int) []byte{
		func(conn, _ int) []byte { return countRequest(fmt.Sprint(conn), steps) },
		func(int, int) []byte { return countRequest(hotKey, steps) },
	} {
		writers, err := s.connectCallers(benchRow{shapes: r.shapes, request: request})
		if g.err = err; err != nil {
			return
		}
		defer writers.closeAll()
		measure[i] = func(length time.Duration) (float64, error) {
			before := s.totalCPU()
			sample, err := sendLoad(length, writers.callers...)
			accepted[i], refused[i] = accepted[i]+len(sample.Times), refused[i]+sample.Refused
			// Else the next turn would pay for the commit of this one.
			err = cmp.Or(err, c.writeUntilCommitted(writeKeyRequest(0)))
			return microsecondsEach(s.totalCPU()-before, len(sample.Times)), err
		}
		if _, g.err = measure[i](r.length); g.err != nil { // fills caches and pools
			return
		}
	}
	// Turns are long: 64 requests of 3 ms on one key take 0.2 s.
	r.takeTurns(g, measure, 4, 4*r.length)
	if g.err == nil && refused[1] > 0 {
		g.err = fmt.Errorf("%d requests got 503, and none may", refused[1])
	}
	if g.err == nil {
		g.err = c.checkCounter(hotKey, accepted[1])
	}
}

// stepsThatTake returns how many steps of the counter's loop cost so much CPU. That depends on the
// machine and the engine.
func (s *benchService) stepsThatTake(c *clientConn, work, length time.Duration) (int, error) {
	const steps = 200_000 // far more than the rest of a request
	if work == 0 {
		return 0, nil
	}
	c.Next = func() []byte { return countRequest("calibration", steps) }
	before := s.totalCPU()
	sample, err := sendLoad(length, c)
	used := s.totalCPU() - before
	return int(float64(steps*len(sample.Times)) * work.Seconds() / used.Seconds()),
		checkAccepted(sample, err)
}

// checkCounter fails unless each accepted request has counted once.
func (c *clientConn) checkCounter(key string, accepted int) error {
	a, err := c.roundTrip(countRequest(key, 0))
	if err != nil {
		return err
	}
	var next struct{ Count int }
	if err := json.Unmarshal(a.Body, &next); err != nil {
		return err
	}
	if next.Count != accepted+1 {
		return fmt.Errorf("the counter is %d after %d accepted requests", next.Count-1, accepted)
	}
	return nil
}
