// rehearsal.go tries a whole recovery on a copy of a ledger, before a real one is needed. A
// real node recovers the service from the files, in its own folder and on loopback. Members who
// take part with their keys vote and submit their recovery shares. Each step is timed. Steps for
// which members are missing are left out, and the report says so.
//
// Nothing can take the place of the members. A recovered service accepts only the members in its
// ledger, and only their shares open the private state. If there was a way around that for
// rehearsals, an attacker could use it, too.
//
// The copy is read in place and never changed. Only the keyring and the files that were still open
// are copied, because a recovery changes them.

package recoveryplan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/escape"
)

// ErrFailed is returned if a real recovery with this copy, or with a member's keys, would fail. The
// report names the failed step.
var ErrFailed = errors.New("the rehearsal failed")

// Rehearsal says what to rehearse, and with which members.
type Rehearsal struct {
	// Dir is the folder of the copy. Survey has the options for its survey.
	Dir    string
	Survey Options
	// Members are the members who take part.
	Members []*Member
	// Binary is the path of the program that runs the node.
	Binary string
	// Sandbox is an empty folder with enough free space for the node's files.
	Sandbox string
	// OnStep is called after each step, and OnProgress now and then with the node's progress.
	OnStep     func(Step)
	OnProgress func(what string, done, target ledger.Seqno)
}

// Outcome is the result of a step.
type Outcome string

// The outcomes.
const (
	Proven       Outcome = "proven"
	Failed       Outcome = "failed"
	NotRehearsed Outcome = "not rehearsed"
)

// Step is one part of a recovery.
type Step struct {
	Name    string  `json:"name"`
	Outcome Outcome `json:"outcome"`
	Text    string  `json:"text"`
	Seconds float64 `json:"seconds"`
}

// Report is the result of a rehearsal.
type Report struct {
	Copy  *Copy
	Steps []Step
	// Untouched is true if names, sizes and times of the copy's files did not change.
	Untouched bool
}

// Complete reports whether all steps were rehearsed and succeeded.
func (r *Report) Complete() bool {
	for _, s := range r.Steps {
		if s.Outcome != Proven {
			return false
		}
	}
	return true
}

// rehearsalRun is a rehearsal under way.
type rehearsalRun struct {
	*Rehearsal
	report      *Report
	filesBefore string // names, sizes and times of the copy's files at the start
	node        *nodeProcess
}

// rehearsalStep is one step of a rehearsal. If it returns skipped, it was not fully rehearsed, and
// text says why. Then all later steps are left out, too.
type rehearsalStep struct {
	name string
	run  func(*rehearsalRun, context.Context) (text string, left bool, err error)
}

// These steps are only for services with a keyring, and with models.
const keyringStep, modelStep = "keyring", "models"

var steps = []rehearsalStep{
	{"files", (*rehearsalRun).surveyFiles},
	{"public recovery", (*rehearsalRun).runPublicRecovery},
	{"members' votes", (*rehearsalRun).voteToOpen},
	{"recovery shares", (*rehearsalRun).submitShares},
	{"private recovery", (*rehearsalRun).awaitPrivateRecovery},
	{keyringStep, (*rehearsalRun).awaitKeyring},
	{modelStep, (*rehearsalRun).checkModelFiles},
}

// Rehearse does a rehearsal. With an error, it returns the report of the steps up to there, too.
func Rehearse(ctx context.Context, o Rehearsal) (*Report, error) {
	r := &rehearsalRun{Rehearsal: &o, report: &Report{}}
	err := r.runSteps(ctx)
	if r.node != nil {
		err = errors.Join(err, r.node.stop())
	}
	if r.report.Copy == nil {
		return r.report, err
	}
	after, statErr := listFileStats(r.report.Copy.Ledger)
	r.report.Untouched = statErr == nil && after == r.filesBefore
	if err == nil && !r.report.Untouched {
		err = fmt.Errorf("%w: files in %s changed meanwhile: rehearse with a copy that nobody writes to", ErrFailed, r.report.Copy.Ledger)
	}
	return r.report, errors.Join(err, statErr)
}

func (r *rehearsalRun) runSteps(ctx context.Context) error {
	skipReason := ""
	for _, s := range steps {
		if s.name == modelStep && len(r.report.Copy.Models) == 0 ||
			s.name == keyringStep && r.report.Copy.Keyring == nil {
			continue
		}
		if skipReason != "" {
			r.recordStep(Step{Name: s.name, Outcome: NotRehearsed, Text: skipReason})
			continue
		}
		began := time.Now()
		text, skipped, err := s.run(r, ctx)
		result := Step{
			Name: s.name, Outcome: Proven, Text: text, Seconds: time.Since(began).Seconds(),
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case r.report.Copy == nil: // the folder cannot be read, or has no copy
			return err
		case err != nil:
			result.Outcome, result.Text = Failed, err.Error()
			r.recordStep(result)
			return fmt.Errorf("%w at the %s: %w", ErrFailed, s.name, err)
		case skipped:
			result.Outcome, skipReason = NotRehearsed, "it needs an earlier step, which was left out"
		}
		r.recordStep(result)
	}
	return nil
}

func (r *rehearsalRun) recordStep(s Step) {
	r.report.Steps = append(r.report.Steps, s)
	if r.OnStep != nil {
		r.OnStep(s)
	}
}

// surveyFiles reads the copy as `recover plan` does.
func (r *rehearsalRun) surveyFiles(ctx context.Context) (string, bool, error) {
	p, err := Survey(ctx, []string{r.Dir}, r.Survey)
	if err != nil {
		return "", false, err
	}
	c := p.Copies[0]
	if r.filesBefore, err = listFileStats(c.Ledger); err != nil {
		return "", false, err
	}
	r.report.Copy = c
	switch {
	case !c.Usable:
		return "", false, errors.New(c.Reason)
	case !p.Safe:
		return "", false, errors.New(p.whyUnsafe)
	case c.Service == nil:
		return "", false, errors.New("the ledger names no service")
	}
	text := fmt.Sprintf("%s whole, and signed up to %s",
		escape.Plural(c.Files, "file is", "files are"), c.LastSigned)
	if c.Keyring != nil {
		text += "; a file of the keyring is whole too"
	}
	return text, false, nil
}

// listFileStats lists names, sizes and times of the files in a folder.
func listFileStats(dir string) (string, error) {
	var text strings.Builder
	err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if path == dir && errors.Is(err, os.ErrNotExist) {
			return nil // a backup before its first chunk
		}
		if err != nil || e.IsDir() {
			return err
		}
		i, err := e.Info()
		if err == nil {
			fmt.Fprintf(&text, "%s %d %s\n", path, i.Size(), i.ModTime())
		}
		return err
	})
	return text.String(), err
}
