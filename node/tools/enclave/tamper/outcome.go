// outcome.go reads the log of a boot.

package tamper

import (
	"regexp"
	"slices"
	"strings"
)

// Outcome is what a boot has come to.
type Outcome int

// The outcomes.
const (
	Pending     Outcome = iota // nothing yet; a boot that ends or stays so has not passed
	HostCodeRan                // a marker printed its line
	Refused                    // the firmware said why it starts nothing
	Started                    // the image's first process runs
)

// String returns the outcome as part of a sentence.
func (o Outcome) String() string {
	switch o {
	case HostCodeRan:
		return "code of the host ran"
	case Refused:
		return "the firmware refused"
	case Started:
		return "the machine started"
	}
	return "the machine neither started nor refused"
}

// Classify returns the outcome that a log shows so far. A marker outweighs all else, and a start
// outweighs a refusal.
func Classify(log string) Outcome {
	lines := "\n" + log
	switch {
	case strings.Contains(lines, markerPrefix):
		return HostCodeRan
	case strings.Contains(lines, "\nmachine: "):
		return Started
	case strings.Contains(lines, "\nfirmware: "):
		return Refused
	}
	return Pending
}

var markerPattern = regexp.MustCompile(markerPrefix + `([a-z-]{1,20})`)

// Markers returns the sorted names of the inputs whose markers are in a log.
func Markers(log string) (inputs []string) {
	for _, match := range markerPattern.FindAllStringSubmatch(log, -1) {
		inputs = append(inputs, match[1])
	}
	slices.Sort(inputs)
	return slices.Compact(inputs)
}
