// health.go has the series of the health rule.

package monitor

import (
	"net"

	"concordat/consensus/wellness"
	"concordat/node/cluster/membership"
	"concordat/node/serve/endpoints/operator"
)

// ownStall has a sample only while a part is stuck.
func ownStall(r *scrapeState) []sample {
	s := r.Node.Health().Stall
	if s.IsZero() {
		return nil
	}
	return []sample{newSample(s.Age.Seconds(), s.Part.String())}
}

// peerStalls leaves out the nodes that are silent or have stopped: all work waits for a dead node.
func peerStalls(r *scrapeState) (out []sample) {
	if r.standing.Leadership != membership.Leader {
		return nil
	}
	type subject struct {
		host string
		part wellness.Part
	}
	oldest := map[subject]float64{}
	for _, p := range r.standing.Peers {
		m, ok := r.list.ByID(p.NodeID)
		stall := p.Report.Stall
		if !ok || stall.IsZero() || p.Stopped || p.Silent >= r.standing.Health.Timeout {
			continue
		}
		if host, _, err := net.SplitHostPort(m.Address); err == nil {
			at := subject{host, stall.Part}
			oldest[at] = max(oldest[at], stall.Age.Seconds())
		}
	}
	for at, age := range oldest {
		out = append(out, newSample(age, at.host, at.part.String()))
	}
	return out
}

// commitSeries makes a series of the primary. A backup's waits only say how far it is behind.
func commitSeries(f func(operator.Health) float64) sampleReader {
	return func(r *scrapeState) []sample {
		if r.standing.Leadership != membership.Leader {
			return nil
		}
		return []sample{newSample(f(r.Node.Health()))}
	}
}

func currentConditions(r *scrapeState) (out []sample) {
	for _, c := range r.Conditions.Current() {
		out = append(out, newSample(1, c.Code))
	}
	return out
}
