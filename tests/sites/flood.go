package sites

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"concordat/node/tools/develop/load"
)

// Flood is one user who writes as fast as a node answers. He does not wait for commits, and ignores
// refusals.
type Flood struct {
	At                *Org
	Size, Connections int
	// Length is how long the others try, after the flood has run for a quarter of that time.
	Length time.Duration
}

// Waits is what the others saw during a flood.
type Waits struct {
	// Write is the longest of another user's committed writes, at all nodes. Refusals count
	// with their retries.
	Write time.Duration
	// Vote is the longest run of `concordat gov vote`. Each member votes once.
	Vote time.Duration
	// Accepted and Refused count the writes of the flood, and Took is its whole time.
	Accepted, Refused int64
	Took              time.Duration
}

// MeasureFlood fails if another user's write or a vote does, or if there is an election.
func (s *Service) MeasureFlood(f Flood) (w Waits, err error) {
	err = s.withoutElection(func() error {
		w, err = s.measureFlood(f)
		return err
	})
	return w, err
}

// withoutElection fails if the view changes while f runs.
func (s *Service) withoutElection(f func() error) error {
	before, err := s.Orgs[0].commitPoint()
	if err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	after, err := s.Orgs[0].commitPoint()
	if err == nil && after.View != before.View {
		err = fmt.Errorf("elections led from view %d to %d", before.View, after.View)
	}
	return err
}

func (s *Service) measureFlood(f Flood) (w Waits, err error) {
	proposals, err := s.proposeUsers(len(s.Orgs))
	if err != nil {
		return w, err
	}
	// This process also carries the links' packets. Hundreds of handshakes at once would hold them
	// up, which the nodes rightly take for dead links.
	connections := make([]*load.HTTP, f.Connections)
	for i := range connections {
		if connections[i], err = f.dial(); err != nil {
			return w, err
		}
		defer connections[i].Close()
	}
	ctx, stop := context.WithCancel(context.Background())
	var flooders, others sync.WaitGroup
	var accepted, refused atomic.Int64
	began := time.Now()
	for _, c := range connections {
		flooders.Go(func() { f.send(ctx, c, &accepted, &refused) })
	}
	time.Sleep(f.Length / 4)
	n := len(s.Orgs)
	waits, errs := make([]time.Duration, 2*n), make([]error, 2*n)
	for i, o := range s.Orgs {
		others.Go(func() { waits[i], errs[i] = o.measureLongestWrite(f.Length) })
		others.Go(func() {
			time.Sleep(f.Length * time.Duration(i) / time.Duration(n))
			began := time.Now()
			_, errs[n+i] = o.run("gov", "vote", proposals[i])
			waits[n+i] = time.Since(began)
		})
	}
	others.Wait()
	w = Waits{
		Write: slices.Max(waits[:n]), Vote: slices.Max(waits[n:]),
		Accepted: accepted.Load(), Refused: refused.Load(), Took: time.Since(began),
	}
	stop()
	flooders.Wait()
	if w.Accepted == 0 {
		errs = append(errs, errors.New("no write of the flood was accepted"))
	}
	return w, errors.Join(errs...)
}

// proposeUsers returns the ids of so many open proposals without ballots.
func (s *Service) proposeUsers(count int) (ids []string, err error) {
	for i := range count {
		name := fmt.Sprint("guest", i)
		if _, err := s.Orgs[0].run("keygen", "--name", name); err != nil {
			return nil, err
		}
		id, err := s.propose("new", "set_user", "--cert", name+"_cert.pem")
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func (f Flood) dial() (*load.HTTP, error) {
	return f.At.dialWriter(Writes{User: Dave, Size: f.Size, NoWait: true})
}

// send floods on one connection, and opens another whenever that fails.
func (f Flood) send(ctx context.Context, c *load.HTTP, accepted, refused *atomic.Int64) {
	for ; ctx.Err() == nil; time.Sleep(pollInterval) {
		var err error
		if c == nil {
			if c, err = f.dial(); err != nil {
				continue
			}
		}
		setDeadline := c.SetDeadline
		release := context.AfterFunc(ctx, func() { _ = setDeadline(time.Now()) })
		for err == nil {
			var isRefused bool
			if isRefused, err = call(c); isRefused || err != nil {
				refused.Add(1)
			} else {
				accepted.Add(1)
			}
		}
		release()
		_ = c.Close() // it has failed
		c = nil
	}
}

// measureLongestWrite has Erin write for some time, with pauses.
func (o *Org) measureLongestWrite(length time.Duration) (longest time.Duration, err error) {
	const writeTimeout = time.Minute
	c, err := o.dialWriter(Writes{User: Erin, Size: SmallValue})
	if err != nil {
		return 0, err
	}
	defer c.Close()
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(pollInterval) {
		began := time.Now()
		err := errors.Join(c.SetDeadline(began.Add(writeTimeout)), writeOnce(c))
		longest = max(longest, time.Since(began))
		if err != nil {
			return longest, fmt.Errorf("another user's write at the node of %s: %w", o.name, err)
		}
	}
	return longest, nil
}
