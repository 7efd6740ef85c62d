package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"concordat/ledger/answer"
	"concordat/tests/bench/page"
)

// invoiceRun is a service with the invoice sample, and its callers.
type invoiceRun struct {
	service  *benchService
	callers  *callerPool
	financed atomic.Int64
}

// printConfidential compares the invoice sample with itself, without the setting.
func (r sectionRun) printConfidential(w io.Writer) error {
	var runs [2]invoiceRun
	var sizes [2]float64
	for i, setting := range []string{"false", "true"} {
		run := &runs[i]
		s, err := startService(serviceOptions{
			nodes: r.size(groupSize, 1), app: invoiceApp(setting),
		})
		if err != nil {
			return err
		}
		defer s.stop()
		run.service = s
		run.callers, err = s.connectCallers(benchRow{shapes: r.shapes, request: run.nextRequest})
		if err != nil {
			return err
		}
		defer run.callers.closeAll()
		if sizes[i], err = run.measureBytes(2 * r.length); err != nil { // and warms up
			return err
		}
	}
	g := newCostRatio("confidential ÷ plain invoice")
	measures := [2]measureFunc{runs[0].measureCPU, runs[1].measureCPU}
	r.takeTurns(g, measures, len(roundOrder), r.length)
	err := printRatios(w, []*costRatio{g})
	page.Head(w, "an invoice", "confidential", "plain")
	page.Row(w, "bytes of ledger", sizes[1], sizes[0])
	return err
}

func (r *invoiceRun) nextRequest(int, int) []byte {
	return fmt.Appendf(nil, "POST /app/invoices/acme.example/%d/finance HTTP/1.1\r\nhost: bench\r\n"+
		"idempotency-key: order-%[1]d\r\nx-concordat-wait: %s\r\n\r\n", r.financed.Add(1), answer.Wait)
}

// measureCPU also counts what the nodes put off, such as writing their state.
func (r *invoiceRun) measureCPU(length time.Duration) (float64, error) {
	before := r.service.totalCPU()
	sample, err := sendLoad(length, r.callers.callers...)
	time.Sleep(length / 2)
	used := r.service.totalCPU() - before
	return microsecondsEach(used, len(sample.Times)), checkAccepted(sample, err)
}

func (r *invoiceRun) measureBytes(length time.Duration) (float64, error) {
	before, errBefore := ledgerBytes(r.service.nodes[0].ledgerDir)
	sample, err := sendLoad(length, r.callers.callers...)
	time.Sleep(length / 2) // no file is renamed any more
	after, errAfter := ledgerBytes(r.service.nodes[0].ledgerDir)
	return float64(after-before) / float64(len(sample.Times)),
		errors.Join(checkAccepted(sample, err), errBefore, errAfter)
}

func invoiceApp(setting string) func(dir string, version int) error {
	return func(dir string, _ int) error {
		if err := os.CopyFS(filepath.Join(dir, "src"), os.DirFS(invoiceSample+"/src")); err != nil {
			return err
		}
		main, call := filepath.Join(dir, "src", "main.js"), []byte("createApp()")
		text, err := os.ReadFile(main)
		if err != nil || !bytes.Contains(text, call) {
			return errors.Join(errors.New("the invoice sample has no createApp()"), err)
		}
		text = bytes.Replace(text, call, []byte("createApp({confidential: "+setting+"})"), 1)
		return os.WriteFile(main, text, 0o644)
	}
}
