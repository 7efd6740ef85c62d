package load

import (
	"testing"
	"time"

	"concordat/tests/fixture"
)

// stallingCaller is a server that answers at once, except for one answer.
type stallingCaller struct {
	n, at int
	stall time.Duration
}

func (s *stallingCaller) Send() error  { return nil }
func (s *stallingCaller) Flush() error { return nil }
func (s *stallingCaller) Close() error { return nil }
func (s *stallingCaller) Receive() (bool, error) {
	if s.n++; s.n == s.at {
		time.Sleep(s.stall)
	}
	return s.n%50 == 0, nil
}

func TestOpenLoopCountsStalledRequests(t *testing.T) {
	const rate, long = 1000, 200 * time.Millisecond
	s := fixture.Must(OpenLoop([]Caller{&stallingCaller{at: 100, stall: long}}, rate,
		time.Second))(t)
	fixture.Equal(t, len(s.Times)+s.Refused, rate, "requests were sent in a second at", "/s")
	// 200 of 1000 requests were due while nothing was answered. They waited for 100 ms on average.
	if p := s.Percentile(85); p < 20_000 {
		t.Errorf("p85 is %.0f us: the requests that a stall held up do not count", p)
	}
	c := fixture.Must(ClosedLoop([]Caller{&stallingCaller{at: 100, stall: long}}, 1,
		300*time.Millisecond))(t)
	if p := c.Percentile(85); p > 20_000 {
		t.Errorf("p85 of the closed loop is %.0f us", p)
	}
	if c.Refused == 0 {
		t.Error("refusals were not counted")
	}
}
