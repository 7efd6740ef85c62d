package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"
	"time"

	"concordat/js-apps/runtime"
)

// How a program ends.
const (
	finished    = "finished"
	outOfStack  = "stack"
	outOfHeap   = "heap"
	outOfSteps  = "steps"
	outOfBudget = "budget"
	outOfTime   = "time" // depends on the machine, and is not compared
)

//go:embed testdata/prelude.js
var prelude string

var (
	nameLog = runtime.NewName("write")
	// The log is the host's, so that it outlasts a full heap.
	writeLog = runtime.Register(func(i *runtime.Isolate, _ runtime.Value,
		args []runtime.Value) runtime.Value {
		text, ok := i.Text(args[0])
		if !ok {
			return runtime.Exception
		}
		fmt.Fprintf(i.State.(*strings.Builder), "%.2000q\n", text)
		return runtime.Undefined
	})
)

// runner runs each program from the same baseline.
type runner struct{ isolate *runtime.Isolate }

func (r *runner) prepare() error {
	if r.isolate != nil && !r.isolate.IsDead() {
		r.isolate.Reset()
		return nil
	} else if r.isolate != nil {
		r.isolate.Close()
	}
	i, err := runtime.New()
	if err != nil {
		return err
	}
	r.isolate = i
	i.Set(i.Global(), nameLog, i.NewFunction(writeLog, nameLog, 1))
	if _, err := r.evaluate("prelude.js", prelude); err != nil {
		return err
	}
	return i.SaveBaseline()
}

// evaluate runs a script that must succeed.
func (r *runner) evaluate(name, source string) (v runtime.Value, err error) {
	i := r.isolate
	i.SetMeter(nil)
	limits := runtime.Limits{HeapBytes: 64 << 20, StackBytes: 1 << 20, Time: time.Minute}
	err = i.Run(context.Background(), limits, func() error {
		if v = i.Eval(name, source); v.IsException() {
			text, _ := i.Text(i.Exception())
			return errors.New(name + ": " + text)
		}
		return nil
	})
	return v, err
}

func (r *runner) run(p program) (outcome, error) {
	if err := r.prepare(); err != nil {
		return outcome{}, err
	}
	i, log, granted := r.isolate, &strings.Builder{}, int64(0)
	i.State = log
	function, err := r.evaluate("program.js", p.source)
	if err != nil {
		return outcome{}, err
	}
	p.limits.HeapBytes += i.HeapBytes()
	budget := i.Footprint() + p.budget
	if *metered {
		i.SetMeter(func(bytes int64) bool { granted = bytes; return bytes <= budget })
	}
	err = i.Run(context.Background(), p.limits, func() error {
		ok := !i.Call(function, runtime.Undefined).IsException()
		for ran := true; ran && ok; {
			ran, ok = i.RunJob()
		}
		if !ok {
			i.ExtendLimits(p.limits.Time)
			text, _ := i.Text(i.Exception())
			log.WriteString("throws " + text)
		}
		return nil
	})
	usage, end := i.Usage(), finished
	switch {
	case errors.Is(err, runtime.ErrOverBudget):
		end = outOfBudget
	case errors.Is(err, runtime.ErrOverdue), err == nil && i.TimedOut() && usage.Aborted:
		return outcome{end: outOfTime}, nil
	case errors.Is(err, runtime.ErrOutOfHeap):
		end = outOfHeap
		log.WriteString("ended")
	case err != nil:
		return outcome{}, err
	case usage.OutOfSteps:
		end = outOfSteps
	case usage.OutOfHeap:
		end = outOfHeap
	case strings.Contains(log.String(), "stack overflow"):
		end = outOfStack
	}
	counts := fmt.Sprintf("%+v, heap %d, granted %d", usage, i.HeapBytes(), granted)
	return outcome{end, counts, log.String()}, nil
}
