package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"time"
	"uuid"

	"concordat/ledger/answer"
	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
	"concordat/tests/bench/peers"
	"concordat/tests/revision"
	"concordat/tests/sites"
)

// This file measures the README's story: three banks finance invoices on a founded service.

const (
	invoiceSample    = "js-apps/invoices"
	storyConnections = 64
	pledgeBytes      = 192 // of the value that etcd stores for an invoice
)

// The rows of the section story. The README's plot shows the first two.
const (
	storyLoopbackRow = "on loopback"
	storySitesRow    = "between sites"
	storyP256Row     = "with P-256, on loopback"
	storyPausedRow   = "followers paused, on loopback"
	storyCostRow     = "one invoice"
	storyFixedRow    = "the previous release's sample on these programs"
	storyBeforeRow   = "the previous release's sample on its own programs"
	storyGainRow     = "the previous release's sample: these programs ÷ its own"
)

// storyRow measures the cells of a row.
type storyRow struct {
	name    string
	measure func() ([]any, error)
}

func (r sectionRun) printStory(w io.Writer) error {
	loopback := sites.Options{Program: r.program, App: invoiceSample, Loopback: true}
	distant := sites.Options{Program: r.program, App: invoiceSample, Link: siteLink}
	p256 := loopback
	p256.InitFlags = []string{"--curve", "secp256r1"}
	return errors.Join(
		r.printStoryRows(w, []string{"invoices a second", "Concordat", "etcd", "ratio"},
			storyRow{storyLoopbackRow, r.compareStory(loopback, withFounded)},
			storyRow{storySitesRow, r.compareStory(distant, withFounded)},
			storyRow{storyP256Row, r.compareStory(p256, withFounded)},
			storyRow{storyPausedRow, r.compareStory(loopback, withoutFollowers)}),
		r.printStoryRows(w, []string{
			"cost", "the primary, µs CPU", "a backup node, µs CPU", "a follower, µs CPU",
			"follower ÷ backup node", "bytes on all links", "bytes of ledger",
		},
			storyRow{storyCostRow, func() ([]any, error) {
				return r.measureInvoiceCost(r.program, invoiceSample)
			}},
			storyRow{storyFixedRow, func() ([]any, error) { return r.measureFixedCost(r.program) }},
			storyRow{storyBeforeRow, r.measureCostOfRelease}),
		r.printStoryRows(w, []string{"three banks", "a second", "÷ a second", "ratio"},
			storyRow{storyGainRow, r.compareWithRelease}))
}

// printStoryRows prints a table of the selected rows. It goes on after one that fails.
func (r sectionRun) printStoryRows(w io.Writer, head []string, rows ...storyRow) (failed error) {
	for _, row := range rows {
		if !r.selects(row.name) {
			continue
		}
		if head != nil {
			page.Head(w, head...)
			head = nil
		}
		cells, err := row.measure()
		if cells != nil {
			page.Row(w, append([]any{row.name}, cells...)...)
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", row.name, err))
		}
	}
	return failed
}

// lastInvoice gives each request an invoice of its own.
var lastInvoice atomic.Int64

// financeRequest has the headers that the libraries send with a write.
func financeRequest(seller int) []byte {
	key := uuid.NewV7().String()
	return fmt.Appendf(nil, "POST /app/invoices/acme%d.example/INV-%d/finance HTTP/1.1\r\n"+
		"host: bench\r\nidempotency-key: %s\r\nx-concordat-attempt: %s\r\n"+
		"x-concordat-wait: %s;idempotent\r\nx-concordat-header-limit: 4096\r\n\r\n",
		seller, lastInvoice.Add(1), key, key[19:], answer.Wait)
}

// financier dials a user's connections. It fails for a response without a receipt, since a library
// would need a second request for its proof.
func financier(org *sites.Org, user string, next func(n int) []byte) sites.Dialer {
	return func(n int) (load.Caller, error) {
		c, err := org.Connect(user)
		if err != nil {
			return nil, err
		}
		c.Next, c.CaptureHeader = func() []byte { return next(n) }, "x-concordat-receipt"
		c.Check = func(r *load.Response) error {
			if r.Captured == nil {
				return errors.New("a response has no receipt")
			}
			return nil
		}
		return c, nil
	}
}

// threeBanks dials the connections of three banks, each of which calls its own node.
func threeBanks(s *sites.Service) sites.Dialer {
	var banks []sites.Dialer
	for i, org := range s.Orgs {
		banks = append(banks, financier(org, sites.Users[i], financeRequest))
	}
	return sites.InTurn(banks...)
}

// compareRates lets two loads take turns. It returns the cells for their rates and their ratio.
func (r sectionRun) compareRates(dialers ...sites.Dialer) ([]any, error) {
	var rates [2][]float64
	var ratios []float64
	for round := range r.rounds {
		for _, i := range []int{round % 2, 1 - round%2} {
			rate, err := measureSteadyRate(dialers[i], storyConnections, r.length)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], rate)
			time.Sleep(r.length / 4) // the servers store what they have put off
		}
		ratios = append(ratios, rates[0][round]/rates[1][round])
	}
	return []any{page.Spread(rates[0]), page.Spread(rates[1]), page.Spread(ratios)}, nil
}

// withoutFollowers calls f with a new service whose followers are paused. No real service runs so,
// but it shows what the nodes alone cost.
func withoutFollowers(o sites.Options, f func(*sites.Service) error) error {
	return withFounded(o, func(s *sites.Service) error {
		return s.WithoutFollowers(func() error { return f(s) })
	})
}

func (r sectionRun) compareStory(o sites.Options,
	withService func(sites.Options, func(*sites.Service) error) error) func() ([]any, error) {
	return func() (cells []any, err error) {
		if err := buildPeers("etcd"); err != nil {
			return nil, err
		}
		err = withService(o, func(s *sites.Service) error {
			etcd, err := peers.StartEtcdAt(s.Orgs[0].Site, s.Orgs[1].Site, s.Orgs[2].Site)
			if err != nil {
				return err
			}
			defer etcd.Stop()
			cells, err = r.compareRates(threeBanks(s), etcd.Creator(pledgeBytes))
			return err
		})
		return cells, err
	}
}

// measureInvoiceCost keeps the nodes busy, since a lone write has a signature to itself. So the
// links have no delay, and only count.
func (r sectionRun) measureInvoiceCost(program, app string) (cells []any, err error) {
	err = withFounded(sites.Options{Program: program, App: app}, func(s *sites.Service) error {
		invoices := r.size(20_000, 200)
		m, err := s.StartMeter()
		if err != nil {
			return err
		}
		primary, errPrimary := m.Primary.NodePID()
		backup, errBackup := m.Backups[0].NodePID()
		follower, errFollower := m.Backups[0].FollowerPID()
		pids := [...]int{primary, backup, follower}
		var used [len(pids)]time.Duration
		for i, pid := range pids {
			used[i] = -hardware.CPU(pid)
		}
		_, err = threeBanks(s).WriteAll(invoices, storyConnections)
		t, errStop := m.Stop()
		for i, pid := range pids {
			used[i] += hardware.CPU(pid)
			cells = append(cells, microsecondsEach(used[i], invoices))
		}
		cells = append(cells, float64(used[2])/float64(used[1]),
			float64(t.Sent)/float64(invoices), float64(t.Ledger)/float64(invoices))
		return errors.Join(errPrimary, errBackup, errFollower, err, errStop)
	})
	return cells, err
}

// withReleasedSample calls f with a folder that has the invoice sample of the previous release,
// which both versions can run.
func withReleasedSample(f func(dir string) error) error {
	commit := revision.Newest().Commit
	dir, err := os.MkdirTemp("", "concordat-sample-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	archive, err := exec.Command("git", "archive", commit+":"+invoiceSample).Output()
	if err != nil {
		return fmt.Errorf("the sample of %.8s needs a clone with its whole history: %w", commit, err)
	}
	unpack := exec.Command("tar", "-x", "-C", dir)
	unpack.Stdin = bytes.NewReader(archive)
	if out, err := unpack.CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w: %s", err, out)
	}
	return f(dir)
}

func (r sectionRun) measureFixedCost(program string) (cells []any, err error) {
	err = withReleasedSample(func(app string) (err error) {
		cells, err = r.measureInvoiceCost(program, app)
		return err
	})
	return cells, err
}

func (r sectionRun) measureCostOfRelease() ([]any, error) {
	released, err := revision.Build(".", revision.Newest().Commit, "./node/cmd/concordat")
	if err != nil {
		return nil, err
	}
	return r.measureFixedCost(released)
}

// compareWithRelease runs two whole services, each with the nodes and followers of one version.
func (r sectionRun) compareWithRelease() (cells []any, err error) {
	released, err := revision.Build(".", revision.Newest().Commit, "./node/cmd/concordat")
	if err != nil {
		return nil, err
	}
	err = withReleasedSample(func(app string) error {
		with := func(program string, f func(*sites.Service) error) error {
			return withFounded(sites.Options{
				Program: program, App: app, Loopback: true, IsRelease: program == released,
			}, f)
		}
		return with(r.program, func(ours *sites.Service) error {
			return with(released, func(theirs *sites.Service) (err error) {
				cells, err = r.compareRates(threeBanks(ours), threeBanks(theirs))
				return err
			})
		})
	})
	return cells, err
}
