package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
	"concordat/tests/fixture/faults"
)

//go:embed testdata/handler.js
var handler string

// hangTimeout is far more than a case takes on a busy machine.
const hangTimeout = 2 * time.Minute

// hostileApp is an application of one module.
type hostileApp string

func (hostileApp) Version() string { return "1" }

func (a hostileApp) Module(string) ([]byte, bool) { return []byte(a), true }

// victim runs hostile cases as a node would.
type victim struct {
	app     hostileApp
	apps    *api.Apps
	scripts *api.Scripts
	store   *kv.Store
}

// survive runs hostile cases. The plain engine needs faults to stop a script; with the rewritten
// one each ends this process, as in an enclave.
func survive() error {
	if runtime.Form() != runtime.PlainForm {
		if err := faults.MakeFatal(); err != nil {
			return err
		}
	}
	globalPrelude := strconv.Quote(strings.ReplaceAll(prelude, "\nconst ", "\nvar "))
	v := victim{
		app:  hostileApp(strings.Replace(handler, "(PRELUDE)", "("+globalPrelude+")", 1)),
		apps: api.NewApps(), scripts: api.NewScripts(), store: kv.NewMemory(),
	}
	g, ends, start := hostileGrammar(), map[string]uint64{}, time.Now()
	seed, longest := *first, time.Duration(0)
	for ; seed < *first+*count && time.Since(start) < *period; seed++ {
		c, begun := newHostileCase(g, seed), time.Now()
		if *show {
			fmt.Printf("seed %d: %+.2000v\n", seed, c)
		}
		hung := time.AfterFunc(hangTimeout, func() { panic(fmt.Sprint("seed ", seed, " hangs")) })
		end, err := v.run(c)
		hung.Stop()
		if err != nil {
			return fmt.Errorf("seed %d; run it with -hostile -show -first %[1]d: %w", seed, err)
		}
		ends[end]++
		longest = max(longest, time.Since(begun))
	}
	fmt.Printf("the %s engine survived %d hostile programs in %v, the longest of %v: %v\n",
		runtime.Form(), seed-*first, time.Since(start).Round(time.Second),
		longest.Round(time.Millisecond), ends)
	for _, end := range []string{finished, outOfStack, outOfHeap, outOfTime, outOfBudget} {
		if ends[end] == 0 {
			return fmt.Errorf("no program ended with %q: take more", end)
		}
	}
	return nil
}

// run returns how a case has ended. An error is a fault.
func (v victim) run(c hostileCase) (end string, err error) {
	tx := v.store.Begin()
	defer tx.Release()
	if c.isBallot {
		return v.vote(c, tx)
	}
	e := api.Endpoint{Module: "/app.js", Function: "run", Await: true}
	if c.reuse {
		e.ReuseKey = new("key")
	}
	o := api.DefaultOptions()
	o.Limits = c.limits
	request := &api.Request{
		Query: c.source, Body: []byte(c.body),
		Params: []api.Param{{Name: "ballast", Value: fmt.Sprint(c.ballast)}},
	}
	host := &api.Host{Tx: tx, Meter: func(bytes int64) bool { return bytes <= c.budget }}
	out, err := v.apps.Call(context.Background(), e, v.app, o, request, host)
	switch {
	case errors.Is(err, runtime.ErrOverBudget):
		return outOfBudget, nil
	case err != nil:
		return "", err
	case out.Error == nil:
		return finished, nil
	case out.Error.Details == nil:
		return classifyFailure(out.Error.HTTPMessage, out.Error.TimedOut)
	}
	return classifyFailure(out.Error.Details.Reason, out.Error.TimedOut)
}

func (v victim) vote(c hostileCase, tx *kv.Tx) (end string, err error) {
	c.limits.TotalTime, c.limits.Steps = 200*time.Millisecond, 1_000_000
	script := api.Script{Name: "ballot.js", Source: string(v.app), Export: "vote"}
	_, err = v.scripts.Run(context.Background(), script, []any{c.source, c.body},
		&api.Host{Tx: tx, Access: api.GovRO}, c.limits)
	if failure, ok := errors.AsType[*api.ScriptError](err); ok {
		return classifyFailure(failure.Reason, failure.TimedOut)
	}
	return finished, err
}

func classifyFailure(reason string, timedOut bool) (end string, err error) {
	switch {
	case strings.Contains(reason, "JavaScript engine"):
		return "", errors.New(reason)
	case timedOut:
		return outOfTime, nil
	case strings.HasSuffix(reason, "out of memory"):
		return outOfHeap, nil
	case strings.HasSuffix(reason, "stack overflow"):
		return outOfStack, nil
	}
	return "thrown", nil
}
