// Package acceptance tries a machine image on a team's own hardware. docs/spec/acceptance.md has
// the steps, and the folder that it writes.
//
// It runs the commands of the manual as processes, so it checks what users will run. Keys and disks
// stay in a temporary folder, from which no file is copied to the result.
package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"time"

	"concordat/node/tools/enclave/image"
	"concordat/node/tools/govern/founding"
)

// Options describe a check. Paths are absolute.
type Options struct {
	Image    string // folder
	Manifest *image.Manifest
	Out      string // an empty folder
	// URL is the address of a node that runs already. With it no machine is started.
	URL   string
	Allow []string

	Program string   // concordat
	Env     []string // of its processes
	Timeout time.Duration

	// Port is the first node's on loopback. Free ports above it are used too.
	Port int
	// Publish has further addresses for the first machine.
	Publish  []string
	Firmware string
	Isolated bool
	// RunFlags are the other flags of `image run`, and DiskFlags those of `image disk`.
	RunFlags, DiskFlags, QEMUArgs []string

	// Say gets each step when it has ended.
	Say func(Step)
}

// plan is the output of `image run --dry-run`.
type plan struct {
	Confidential bool `json:"confidential"`
	OwnFirmware  bool `json:"own_firmware"`
	// Gateway is where a machine reaches the host's loopback. Without one it shares that.
	Gateway   netip.Addr `json:"gateway,omitzero"`
	Program   string     `json:"program"`
	Arguments []string   `json:"arguments"`
}

// check is one run. One goroutine uses it.
type check struct {
	Options
	report Report
	out    folder
	work   string // the temporary folder

	plan      plan
	code      founding.Code
	nextPort  int
	processes []*process
	// trialPorts are those of the machines that found services of their own, one at a time.
	trialPorts ports
}

// Run checks, and writes the folder. An error means that the folder is not complete: the check's
// own failures are in the report.
func Run(ctx context.Context, o Options) (*Report, error) {
	runtime.LockOSThread() // the system kills a process when the thread ends that started it
	defer runtime.UnlockOSThread()
	work, err := os.MkdirTemp("", "concordat-keys-")
	if err != nil {
		return nil, err
	}
	c := &check{Options: o, out: folder{dir: o.Out}, work: work, nextPort: o.Port}
	c.report = Report{
		Version: reportVersion, Began: time.Now().UTC(), Folder: o.Out, Allow: o.Allow,
	}
	c.out.writeJSON(image.ManifestFile, o.Manifest)
	if len(o.Allow) > 0 {
		c.add(Step{Note, "weaker evidence is allowed", strings.Join(o.Allow, ", ")})
	}
	if o.URL != "" {
		c.runSteps(ctx, c.remoteSteps())
	} else {
		c.runLocal(ctx)
	}
	for _, p := range c.processes {
		p.Kill()
		c.out.write(p.file, []byte(p.log.String()))
	}
	c.report.Verdict = c.report.judge()
	c.out.writeJSON(ReportFile, &c.report)
	return &c.report, errors.Join(c.out.err, os.RemoveAll(work))
}

// step tests a claim. It returns nil or an outcome, unless the claim has failed.
type step struct {
	claim string
	run   func(context.Context) error
}

// outcome ends a step that has more to say than that it held, and has not failed.
type outcome struct {
	result Result
	detail string
}

func (o *outcome) Error() string { return o.detail }

func heldBecause(reason string) error { return &outcome{Held, reason} }

func notChecked(reason string) error { return &outcome{NotChecked, reason} }

func notef(format string, args ...any) error { return &outcome{Note, fmt.Sprintf(format, args...)} }

const afterFailure = "an earlier step failed"

// runSteps runs steps that each need those before, and reports whether none failed.
func (c *check) runSteps(ctx context.Context, steps []step) bool {
	for i, s := range steps {
		result := c.runStep(ctx, s)
		if result == Failed {
			for _, left := range steps[i+1:] {
				c.add(Step{NotChecked, left.claim, afterFailure})
			}
			return false
		}
	}
	return true
}

func (c *check) runStep(ctx context.Context, s step) Result {
	limited, cancel := context.WithTimeoutCause(ctx, c.Timeout,
		fmt.Errorf("it took more than --timeout %s", c.Timeout))
	defer cancel()
	err := ctx.Err()
	if err == nil {
		err = s.run(limited)
	}
	ended := Step{Result: Held, Claim: s.claim}
	switch o, isOutcome := errors.AsType[*outcome](err); {
	case ctx.Err() != nil:
		ended.Result, ended.Detail = Failed, "the check was interrupted"
	case isOutcome:
		ended.Result, ended.Detail = o.result, o.detail
	case err != nil:
		ended.Result, ended.Detail = Failed, err.Error()
	}
	c.add(ended)
	return ended.Result
}

func (c *check) add(s Step) {
	c.report.Steps = append(c.report.Steps, s)
	c.Say(s)
}
