// Package benchapp is the measured node: an ordinary node with native endpoints, as in an
// application in Go.
package benchapp

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"strings"
	"time"

	"concordat/js-apps/runtime/memimage"
	"concordat/node"
	"concordat/node/attest/virtual"
	"concordat/node/host/budget"
	"concordat/node/host/config"
	"concordat/node/host/outputs"
	"concordat/node/host/run"
)

// Environment variables of the node.
const (
	ProfileVariable = "BENCH_CPU_PROFILE" // the file for a CPU profile
	IndexVariable   = "BENCH_INDEX"       // not empty: the node indexes Map
	ProgramVariable = "BENCH_PROGRAM"     // not empty: other applications than those here
)

// watchParentExit returns a channel that is closed when the measuring process has ended in any way.
func watchParentExit() <-chan struct{} {
	parent, gone := os.Getppid(), make(chan struct{})
	go func() {
		for os.Getppid() == parent {
			time.Sleep(time.Second)
		}
		close(gone)
	}()
	return gone
}

// startProfile writes a CPU profile and, at the end, a heap profile, with the process's number in
// the name.
func startProfile(file string) (done func(), err error) {
	f, err := os.Create(file)
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return func() {
		pprof.StopCPUProfile()
		_ = f.Close()
		if heap, err := os.Create(fmt.Sprintf("%s.heap.%d", file, os.Getpid())); err == nil {
			runtime.GC()
			_ = pprof.Lookup("heap").WriteTo(heap, 0)
			_ = heap.Close()
		}
	}, nil
}

// profileSuffix returns the suffix of a profile's name: nothing for the first node, and a number
// for others, as in the name of the node's folder. With ProgramVariable it is its value.
func profileSuffix() string {
	if program := os.Getenv(ProgramVariable); program != "" {
		return "." + program
	}
	dir, err := os.Getwd()
	if err != nil {
		return ""
	}
	_, number, _ := strings.Cut(filepath.Base(dir), "_")
	if number == "" || number == "0" {
		return ""
	}
	return "." + number
}

// Serve does the same as `node --config FILE`, with the application.
func Serve(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	c, _, err := config.Read(text)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	f, err := os.Open(self)
	if err != nil {
		return err
	}
	platform, err := virtual.New(f)
	f.Close()
	if err != nil {
		return err
	}
	if err := memimage.WatchWrites(); err != nil { // as in package cli
		return err
	}
	run.LimitHeap(budget.ProcessPlan())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if file := os.Getenv(ProfileVariable); file != "" {
		done, err := startProfile(file + profileSuffix())
		if err != nil {
			return err
		}
		defer done()
	}
	nodeLog := outputs.NewLog(os.Stderr) // to a file, with the same lines as a user's node
	defer nodeLog.Flush()
	n, err := node.Start(withProgram(node.Options{
		Config: c, Dir: ".", Platform: platform, Now: time.Now,
		Random: rand.Reader, Version: "bench",
		Log: slog.New(nodeLog.Text(slog.LevelInfo)),
	}))
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-watchParentExit():
	case err = <-n.Failed():
	}
	if stopped := n.Stop(); err == nil {
		err = stopped
	}
	return err
}
