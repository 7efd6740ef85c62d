package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"concordat/node/tools/develop/load"
	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
	"concordat/tests/sites"
	"concordat/tests/wan"
)

// The links of the section sites.
var (
	siteLink  = wan.Link{Mbit: 100, RoundTrip: 80 * time.Millisecond}
	floodLink = wan.Link{Mbit: 10, RoundTrip: siteLink.RoundTrip}
)

// The README's plot shows the first two rows.
const (
	lightAtPrimaryRow = "light client at the primary: round trips"
	lightAtBackupRow  = "light client at a backup node: round trips"
	smallWritesRow    = "small writes on 512 connections ÷ one each round trip"
	siteConnections   = 512
)

// siteRow is measured on a service of its own, so that no row pays for what another left.
type siteRow struct {
	name    string
	measure func(*sites.Service) (cells []any, err error)
}

// printSites measures a founded service whose nodes are joined by slow links.
func (r sectionRun) printSites(w io.Writer) error {
	return errors.Join(
		r.printSiteRows(w, siteLink, []string{
			"small writes beside 1 GB of state", "ratio", "MB on all links", "MB of ledger",
		}, siteRow{"bytes on all links ÷ bytes of ledger", r.measureSiteBytes}),
		r.printSiteRows(w, siteLink, []string{"committed writes", "Concordat", "etcd", "ratio"},
			siteRow{"large writes: seconds for 40 of 900 kB, by 8 clients", r.compareLargeWrites},
			siteRow{lightAtPrimaryRow, r.compareLightClients(false)},
			siteRow{lightAtBackupRow, r.compareLightClients(true)},
			siteRow{smallWritesRow, r.compareSmallWrites}),
		r.printSiteRows(w, floodLink, []string{
			"one user floods links of 10 Mbit/s", "another's write, s", "a vote, s",
			"accepted, Mbit/s", "refused, a second",
		},
			siteRow{"flood of large writes at the primary", r.measureFlood(sites.LargeValue, 32, false)},
			siteRow{"flood of small writes at the primary", r.measureFlood(sites.SmallValue, 256, false)},
			siteRow{"flood of large writes at a backup node", r.measureFlood(sites.LargeValue, 32, true)},
			siteRow{"flood of small writes at a backup node", r.measureFlood(sites.SmallValue, 256, true)}),
		r.printSiteRows(w, floodLink, []string{
			"committed writes a second on links of 10 Mbit/s", "at a tenth", "off", "ratio",
		}, siteRow{"one backup node's own link", r.compareSlowBackup}))
}

// printSiteRows prints a table of the selected rows. It goes on after one that fails.
func (r sectionRun) printSiteRows(w io.Writer, link wan.Link, head []string,
	rows ...siteRow) error {
	rows = slices.DeleteFunc(rows, func(row siteRow) bool { return !r.selects(row.name) })
	if len(rows) > 0 {
		page.Head(w, head...)
	}
	var failed []error
	for _, row := range rows {
		cells, err := r.measureAtSites(link, row)
		if cells != nil {
			page.Row(w, append([]any{row.name}, cells...)...)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", row.name, err))
		}
	}
	return errors.Join(failed...)
}

func (r sectionRun) measureAtSites(link wan.Link, row siteRow) (cells []any, err error) {
	o := sites.Options{Program: r.program, App: "js-apps/logging", Link: link}
	err = withFounded(o, func(s *sites.Service) (err error) {
		cells, err = row.measure(s)
		return err
	})
	return cells, err
}

// withFounded calls f with a service that is founded in a temporary folder.
func withFounded(o sites.Options, f func(*sites.Service) error) (err error) {
	if o.Dir, err = os.MkdirTemp("", "concordat-sites-"); err != nil {
		return err
	}
	if os.Getenv("BENCH_KEEP") == "" {
		defer os.RemoveAll(o.Dir)
	} else {
		fmt.Fprintf(os.Stderr, "bench: folders and logs stay in %s\n", o.Dir)
	}
	s, err := sites.Found(o)
	if err != nil {
		return err
	}
	return errors.Join(f(s), s.Close())
}

func (r sectionRun) measureSiteBytes(s *sites.Service) ([]any, error) {
	if err := s.LoadState(r.size(1e9, 20e6), siteLink); err != nil {
		return nil, err
	}
	t, err := s.MeasureSmallWrites(r.size(30_000, 6000))
	if err != nil {
		return nil, err
	}
	return []any{t.Copies(), float64(t.Sent) / 1e6, float64(t.Ledger) / 1e6}, nil
}

// siteTurn measures one system on the connections of a dialer.
type siteTurn func(dial sites.Dialer, roundTrip time.Duration) (float64, error)

// compareAtSites starts etcd at the service's sites, and lets the two take turns.
func (r sectionRun) compareAtSites(s *sites.Service, size int, atBackup bool,
	turn siteTurn) ([]any, error) {
	if err := buildPeers("etcd"); err != nil {
		return nil, err
	}
	etcd, err := peers.StartEtcdAt(s.Orgs[0].Site, s.Orgs[1].Site, s.Orgs[2].Site)
	if err != nil {
		return nil, err
	}
	defer etcd.Stop()
	org, err := chooseOrg(s, atBackup)
	if err != nil {
		return nil, err
	}
	roundTrip, err := measureRoundTrip(s.Orgs[0].Site, s.Orgs[1].Site)
	if err != nil {
		return nil, err
	}
	dialers := []sites.Dialer{
		org.Writer(sites.Writes{User: sites.Dave, Size: size}), etcd.Writer(size, atBackup),
	}
	var figures [2][]float64
	var ratios []float64
	for round := range r.rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			if err := s.AwaitQuiet(); err != nil {
				return nil, err
			}
			figure, err := turn(dialers[i], roundTrip)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", []string{concordatName, "etcd"}[i], err)
			}
			figures[i] = append(figures[i], figure)
		}
		ratios = append(ratios, figures[0][round]/figures[1][round])
	}
	return []any{page.Spread(figures[0]), page.Spread(figures[1]), page.Spread(ratios)}, nil
}

func chooseOrg(s *sites.Service, isBackup bool) (*sites.Org, error) {
	primary, backups, err := s.Roles()
	if err == nil && isBackup {
		return backups[0], nil
	}
	return primary, err
}

// measureRoundTrip returns the shortest of some TCP handshakes. It has the link's delay, and the
// little that carrying the packets adds.
func measureRoundTrip(from, to *wan.Site) (time.Duration, error) {
	l, err := to.Listen(0)
	if err != nil {
		return 0, err
	}
	defer l.Close()
	times := make([]time.Duration, 10)
	for i := range times {
		began := time.Now()
		c, err := from.Dial(l.Addr().String())
		if err != nil {
			return 0, err
		}
		times[i] = time.Since(began)
		_ = c.Close()
	}
	return slices.Min(times), nil
}

func (r sectionRun) compareLargeWrites(s *sites.Service) ([]any, error) {
	return r.compareAtSites(s, sites.LargeValue, false,
		func(dial sites.Dialer, _ time.Duration) (float64, error) {
			took, err := dial.WriteAll(40, 8)
			return took.Seconds(), err
		})
}

func (r sectionRun) compareLightClients(atBackup bool) func(*sites.Service) ([]any, error) {
	return func(s *sites.Service) ([]any, error) {
		return r.compareAtSites(s, sites.SmallValue, atBackup,
			func(dial sites.Dialer, roundTrip time.Duration) (float64, error) {
				sample, err := sampleWrites(dial, 1, r.length/2)
				return sample.Percentile(50) / float64(roundTrip.Microseconds()), err
			})
	}
}

// compareSmallWrites pauses the followers. This row needs all the processors that it can get, and
// etcd has nothing like them.
func (r sectionRun) compareSmallWrites(s *sites.Service) (cells []any, err error) {
	err = s.WithoutFollowers(func() (err error) {
		cells, err = r.compareAtSites(s, sites.SmallValue, false,
			func(dial sites.Dialer, roundTrip time.Duration) (float64, error) {
				perSecond, err := measureSteadyRate(dial, siteConnections, r.length)
				return perSecond * roundTrip.Seconds() / siteConnections, err
			})
		return err
	})
	return cells, err
}

// countingCaller counts the responses that are no refusals.
type countingCaller struct {
	load.Caller
	responses *atomic.Int64
}

// Receive implements load.Caller.
func (c countingCaller) Receive() (refused bool, err error) {
	if refused, err = c.Caller.Receive(); err == nil && !refused {
		c.responses.Add(1)
	}
	return refused, err
}

// measureSteadyRate keeps one write open on each connection, and returns the commits a second in
// the middle of that. In the first round trips all clients write at once, and in the last few do.
func measureSteadyRate(dial sites.Dialer, connections int,
	length time.Duration) (perSecond float64, err error) {
	err = dial.With(connections, func(callers []load.Caller) error {
		var responses atomic.Int64
		var counting []load.Caller
		for _, c := range callers {
			counting = append(counting, countingCaller{c, &responses})
		}
		warmUp, rate := length/4, make(chan float64)
		go func() {
			time.Sleep(warmUp)
			began, before := time.Now(), responses.Load()
			time.Sleep(length)
			rate <- float64(responses.Load()-before) / time.Since(began).Seconds()
		}()
		_, err := load.ClosedLoop(counting, 1, warmUp+length)
		perSecond = <-rate
		return err
	})
	return perSecond, err
}

// sampleWrites keeps one write open on each connection. A quarter of the time before that is not
// measured: TCP begins slowly after a pause.
func sampleWrites(dial sites.Dialer, connections int,
	length time.Duration) (sample load.Sample, err error) {
	err = dial.With(connections, func(callers []load.Caller) error {
		if _, err := load.ClosedLoop(callers, 1, length/4); err != nil {
			return err
		}
		sample, err = load.ClosedLoop(callers, 1, length)
		if err == nil && len(sample.Times) == 0 {
			err = errors.New("all writes were refused")
		}
		return err
	})
	return sample, err
}

func (r sectionRun) measureFlood(size, connections int,
	atBackup bool) func(*sites.Service) ([]any, error) {
	return func(s *sites.Service) ([]any, error) {
		org, err := chooseOrg(s, atBackup)
		if err != nil {
			return nil, err
		}
		w, err := s.MeasureFlood(sites.Flood{
			At: org, Size: size, Connections: connections, Length: 4 * r.length,
		})
		if w.Took == 0 {
			return nil, err
		}
		mbit, seconds := float64(w.Accepted)*float64(size)*8/1e6, w.Took.Seconds()
		return []any{
			w.Write.Seconds(), w.Vote.Seconds(), mbit / seconds, float64(w.Refused) / seconds,
		}, err
	}
}

// compareSlowBackup fills the primary's link while that of one backup node has a tenth of its rate,
// and then while that node is cut off.
func (r sectionRun) compareSlowBackup(s *sites.Service) ([]any, error) {
	const size, connections = 10_000, 96
	primary, backups, err := s.Roles()
	if err != nil {
		return nil, err
	}
	slow, off := floodLink, floodLink
	slow.Mbit, off.Loss = floodLink.Mbit/10, 1
	var rates []float64
	for _, link := range []wan.Link{slow, off} {
		if err := backups[0].SetLink(link); err != nil {
			return nil, err
		}
		dial := primary.Writer(sites.Writes{User: sites.Dave, Size: size})
		rate, err := measureSteadyRate(dial, connections, 6*r.length)
		if err != nil {
			return nil, err
		}
		rates = append(rates, rate)
	}
	return []any{rates[0], rates[1], rates[0] / rates[1]}, backups[0].SetLink(floodLink)
}
