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

type array struct {
	Type  tensor.Type
	Shape tensor.Shape
	Data  []byte
}

type round struct{ Threads, Runs int }

type seconds struct{ CPU, Wall float64 }

func main() {
	profile := flag.String("profile", "", "write a CPU profile of the rounds to this file")
	flag.Parse()
	model, in, out := load(flag.Arg(0)), json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var arrays map[string]array
	check(in.Decode(&arrays))
	inputs := map[string]*tensor.Tensor{}
	for name, a := range arrays {
		inputs[name] = must(tensor.FromBytes(a.Type, a.Shape, a.Data))
	}
	clear(arrays)
	for name, t := range must(model.Run(context.Background(), inputs, onnx.Options{})) {
		arrays[name] = array{t.Type(), t.Shape(), t.Bytes()}
	}
	check(out.Encode(arrays))
	if *profile != "" {
		check(pprof.StartCPUProfile(must(os.Create(*profile))))
		defer pprof.StopCPUProfile()
	}
	for {
		var r round
		err := in.Decode(&r)
		if errors.Is(err, io.EOF) {
			return
		}
		check(err)
		check(out.Encode(r.measure(model, inputs)))
	}
}

func load(path string) *onnx.Model {
	f := must(os.Open(path))
	defer f.Close()
	return must(onnx.Load(context.Background(), f, must(f.Stat()).Size(), onnx.Limits{}))
}

func (r round) measure(model *onnx.Model, inputs map[string]*tensor.Tensor) seconds {
	cpu, wall := used(), time.Now()
	for range r.Runs {
		must(model.Run(context.Background(), inputs, onnx.Options{Threads: r.Threads}))
	}
	runs := float64(r.Runs)
	return seconds{(used() - cpu).Seconds() / runs, time.Since(wall).Seconds() / runs}
}

// used returns the CPU time of the whole process, so the collector's is part of it.
func used() time.Duration {
	var u syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
