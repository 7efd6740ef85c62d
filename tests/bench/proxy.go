package main

import (
	"errors"
	"fmt"
	"io"

	"concordat/node/client"
	"concordat/node/tools/develop/load"
	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
	"concordat/tests/sites"
)

// This file measures what `concordat proxy` costs a program, beside the Go client.

// The rows of the section proxy.
const (
	proxyVerifyRow   = "Go client with Verify"
	proxyVerifierRow = "Go client with a Verifier"
	proxyMemoryRow   = "resident memory, MiB"
)

// callsForEachWrite is the mix of the calls under which memory is watched.
const callsForEachWrite = 20

func (r sectionRun) printProxy(w io.Writer) error {
	o := sites.Options{Program: r.program, App: invoiceSample, Loopback: true}
	return withFounded(o, func(s *sites.Service) (err error) {
		primary, _, err := s.Roles()
		if err != nil {
			return err
		}
		library, err := primary.ConnectLibrary(sites.Dave)
		if err != nil {
			return err
		}
		defer library.Close()
		proxy, err := primary.StartProxy(sites.Dave)
		if err != nil {
			return err
		}
		return errors.Join(s.WithoutFollowers(func() error {
			return errors.Join(r.printProxyRates(w, proxy, library), r.printProxyMemory(w, proxy))
		}), proxy.Stop())
	})
}

func (r sectionRun) printProxyRates(w io.Writer, proxy *sites.Proxy, library *sites.Library) error {
	verify := func(file []byte, want client.Expect) (*client.Verified, error) {
		return client.Verify(file, library.Trusted, want)
	}
	page.Head(w, "invoices a second", "through the proxy", "Go client", "ratio")
	for _, row := range []struct {
		name   string
		verify verifyFunc
	}{{proxyVerifyRow, verify}, {proxyVerifierRow, client.NewVerifier(library.Trusted).Verify}} {
		cells, err := r.compareRates(proxyCallers(proxy, 1), func(int) (load.Caller, error) {
			return libraryCaller{library, row.verify}, nil
		})
		if err != nil {
			return err
		}
		page.Row(w, append([]any{row.name}, cells...)...)
	}
	return nil
}

func (r sectionRun) printProxyMemory(w io.Writer, proxy *sites.Proxy) error {
	var mebibytes []float64
	for range 10 {
		_, err := proxyCallers(proxy, callsForEachWrite).WriteAll(r.size(100_000, 200),
			storyConnections)
		if err != nil {
			return err
		}
		mebibytes = append(mebibytes, float64(hardware.ResidentMemory(proxy.PID()))/(1<<20))
	}
	page.Head(w, "the proxy", "after a tenth of the calls", "after half", "after all", "ratio")
	page.Row(w, proxyMemoryRow, mebibytes[0], mebibytes[4], mebibytes[9], mebibytes[9]/mebibytes[0])
	return nil
}

func nextInvoicePath() string {
	return fmt.Sprintf("/app/invoices/acme.example/INV-%d/finance", lastInvoice.Add(1))
}

// proxyCallers dials connections on which one of so many calls finances an invoice. The others are
// linearizable reads.
func proxyCallers(proxy *sites.Proxy, every int) sites.Dialer {
	return func(int) (load.Caller, error) {
		c, err := proxy.Connect()
		if err != nil {
			return nil, err
		}
		calls := 0
		c.Next = func() []byte {
			if calls++; calls%every != 0 {
				return []byte("GET /app/commit HTTP/1.1\r\nhost: localhost\r\n\r\n")
			}
			return fmt.Appendf(nil, "POST %s HTTP/1.1\r\nhost: localhost\r\n\r\n", nextInvoicePath())
		}
		c.CaptureHeader = "x-concordat-verified"
		c.Check = func(r *load.Response) error {
			if calls%every == 0 && string(r.Captured) != "proof" {
				return errors.New("the proxy has verified no proof of a write")
			}
			return nil
		}
		return c, nil
	}
}

type verifyFunc func(file []byte, want client.Expect) (*client.Verified, error)

// libraryCaller finances an invoice in Receive, and verifies its proof. It has one request open.
type libraryCaller struct {
	library *sites.Library
	verify  verifyFunc
}

func (libraryCaller) Send() error  { return nil }
func (libraryCaller) Flush() error { return nil }
func (libraryCaller) Close() error { return nil }

func (c libraryCaller) Receive() (refused bool, err error) {
	r, err := c.library.Submit(c.library.Context(), "POST", nextInvoicePath(), nil)
	if err == nil {
		_, err = c.verify(r.Proof, client.Expect{TxID: r.TxID()})
	}
	return false, err
}
