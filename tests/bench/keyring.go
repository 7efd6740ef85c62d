package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"concordat/tests/bench/hardware"
	"concordat/tests/bench/page"
)

// printKeyring measures what one more erasure costs a node that has erased half of its subjects.
func (r sectionRun) printKeyring(w io.Writer) error {
	page.Head(w, "subjects", "erased", "keyring, MB", "peak memory, MiB", "ms CPU", "ledger, bytes")
	most := r.size(2_000_000, 2000)
	for _, subjects := range []int{most / 10, most} {
		s, err := startSmallNode()
		if err != nil {
			return err
		}
		e := &erasureRun{sectionRun: r, service: s, subjects: subjects, erased: subjects / 2}
		if err := errors.Join(e.printKeyringRow(w), s.stop()); err != nil {
			return err
		}
	}
	return nil
}

// startSmallNode gives one node the limits of the enclave small.
func startSmallNode() (*benchService, error) {
	defer os.Setenv("GOMEMLIMIT", os.Getenv("GOMEMLIMIT"))
	os.Setenv("GOMEMLIMIT", "1536MiB")
	s, err := startService(serviceOptions{nodes: 1, app: writeErasureApp})
	if err != nil {
		return nil, err
	}
	limit := exec.CommandContext(context.Background(), "prlimit",
		fmt.Sprint("--pid=", s.nodes[0].pid), fmt.Sprint("--data=", int64(2<<30)))
	if err := limit.Run(); err != nil {
		return nil, errors.Join(err, s.stop())
	}
	return s, nil
}

func (e *erasureRun) printKeyringRow(w io.Writer) error {
	node := e.service.nodes[0]
	if err := e.prepare(); err != nil {
		return err
	}
	if err := e.awaitKeyringFile(); err != nil {
		return err
	}
	time.Sleep(time.Duration(e.size(60, 1)) * time.Second) // a node spaces its large files
	before, errBefore := ledgerBytes(node.ledgerDir)
	began, subject := e.service.totalCPU(), fmt.Sprintln(scatter(e.erased, e.subjects))
	_, errErase := node.requestOnce(postRequest("/app/bench-erase", subject, "text/plain"))
	e.erased++
	errFile := e.awaitKeyringFile()
	cpu := e.service.totalCPU() - began
	after, errAfter := ledgerBytes(node.ledgerDir)
	size, errSize := ledgerBytes(filepath.Join(node.ledgerDir, "..", "keyring"))
	page.Row(w, page.Count(e.subjects), page.Count(e.erased-1), float64(size)/1e6,
		float64(hardware.PeakMemory(node.pid)>>20), float64(cpu.Milliseconds()),
		float64(after-before))
	return errors.Join(errBefore, errErase, errFile, errAfter, errSize)
}
