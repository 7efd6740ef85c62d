//go:build unix

// Command bench runs one model for bench.py, which compares its times with those of onnxruntime.
//
// It reads JSON from its standard input: the inputs, to which it answers with the outputs; then
// any number of rounds, to each of which it answers with the seconds of one run.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"log"
	"os"
	"runtime/pprof"
	"syscall"
	"time"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
)

type tensorJSON struct {
	Type  tensor.Type
	Shape tensor.Shape
	Data  []byte
}

type benchRound struct{ Threads, Runs int }

type runTimes struct{ CPU, Wall float64 }

func main() {
	profile := flag.String("profile", "", "write a CPU profile of the rounds to this file")
	flag.Parse()
	model, in, out := loadModel(flag.Arg(0)), json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var arrays map[string]tensorJSON
	exitOnError(in.Decode(&arrays))
	inputs := map[string]*tensor.Tensor{}
	for name, a := range arrays {
		inputs[name] = must(tensor.FromBytes(a.Type, a.Shape, a.Data))
	}
	clear(arrays)
	for name, t := range must(model.Run(context.Background(), inputs, onnx.Options{})) {
		arrays[name] = tensorJSON{t.Type(), t.Shape(), t.Bytes()}
	}
	exitOnError(out.Encode(arrays))
	if *profile != "" {
		exitOnError(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	for {
		var r benchRound
		err := in.Decode(&r)
		if errors.Is(err, io.EOF) {
			return
		}
		exitOnError(err)
		exitOnError(out.Encode(r.timeRuns(model, inputs)))
	}
}

func loadModel(path string) *onnx.Model {
	f := must(os.Open(path))
	defer f.Close()
	return must(onnx.Load(context.Background(), f, must(f.Stat()).Size(), onnx.Limits{}))
}

func (r benchRound) timeRuns(model *onnx.Model, inputs map[string]*tensor.Tensor) runTimes {
	cpu, wall := processCPU(), time.Now()
	for range r.Runs {
		must(model.Run(context.Background(), inputs, onnx.Options{Threads: r.Threads}))
	}
	runs := float64(r.Runs)
	return runTimes{(processCPU() - cpu).Seconds() / runs, time.Since(wall).Seconds() / runs}
}

// processCPU returns the CPU time of the whole process, so the collector's is part of it.
func processCPU() time.Duration {
	var u syscall.Rusage
	exitOnError(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func must[T any](v T, err error) T {
	exitOnError(err)
	return v
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
