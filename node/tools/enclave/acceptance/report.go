// report.go has the result of a check, and its verdict.

package acceptance

import (
	"slices"
	"strings"
	"time"
)

const reportVersion = 1

// Result is what became of a step.
type Result string

// The results. A note is an observation, which neither holds nor fails.
const (
	Held       Result = "held"
	Failed     Result = "FAILED"
	NotChecked Result = "not checked"
	Note       Result = "note"
)

// Step is one claim, with its result.
type Step struct {
	Result Result `json:"result"`
	Claim  string `json:"claim"`
	Detail string `json:"detail,omitempty"`
}

func (s Step) String() string {
	if s.Detail == "" {
		return string(s.Result) + ": " + s.Claim
	}
	return string(s.Result) + ": " + s.Claim + ": " + s.Detail
}

// Verdict sums up the steps.
type Verdict string

// The verdicts.
const (
	Accepted        Verdict = "EVERYTHING HELD"
	Rejected        Verdict = "NOT EVERYTHING HELD"
	NotConfidential Verdict = "NOT CONFIDENTIAL"
)

// Report is the content of ReportFile.
type Report struct {
	Version         int        `json:"check_format"`
	Began           time.Time  `json:"began"`
	Folder          string     `json:"folder"`
	Verdict         Verdict    `json:"verdict"`
	Confidential    bool       `json:"confidential"`
	Allow           []string   `json:"allow,omitempty"`
	Steps           []Step     `json:"steps"`
	Registers       []Register `json:"registers,omitempty"`
	Clock           *Clock     `json:"clock,omitempty"`
	WritesPerSecond float64    `json:"writes_per_second,omitempty"`
}

func (r *Report) claims(result Result) (claims []string) {
	for _, s := range r.Steps {
		if s.Result == result && !slices.Contains(claims, s.Claim) {
			claims = append(claims, s.Claim)
		}
	}
	return claims
}

func (r *Report) judge() Verdict {
	switch {
	case len(r.claims(Failed)) > 0 || len(r.claims(Held)) == 0:
		return Rejected
	case !r.Confidential:
		return NotConfidential
	}
	return Accepted
}

// LastLine returns the verdict for people. An acceptance names all that it leaves out.
func (r *Report) LastLine() string {
	line := string(r.Verdict)
	switch r.Verdict {
	case Rejected:
		return line + ". The files are in " + r.Folder
	case NotConfidential:
		return line + ": the machine was emulated. The rest held, and says nothing about hardware."
	}
	line += ", on a confidential machine."
	if left := r.claims(NotChecked); len(left) > 0 {
		line += " NOT CHECKED: " + strings.Join(left, "; ") + "."
	}
	return line
}
