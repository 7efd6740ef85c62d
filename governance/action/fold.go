package action

import (
	"fmt"
	"strconv"
	"strings"
)

// Folded stands for all actions of a proposal that are equal.
type Folded struct {
	First int `json:"first"` // index of the first one
	Count int `json:"count"`
	// Numbers are those of all of them, from 1: "1-40, 42". So folding loses no order.
	Numbers string `json:"numbers"`
}

// Fold groups equal lines, in the order of their first occurrences, so that many equal actions
// cannot hide another.
func Fold(lines []string) []Folded {
	groups := groupIndexes(lines)
	list := make([]Folded, len(groups))
	for i, indexes := range groups {
		list[i] = Folded{indexes[0], len(indexes), formatRanges(indexes)}
	}
	return list
}

// Suffix returns what follows the line of the first action, "" if it stands for itself alone.
func (f Folded) Suffix() string {
	if f.Count == 1 {
		return ""
	}
	return fmt.Sprintf(" (%d times: actions %s)", f.Count, f.Numbers)
}

// groupIndexes returns the indexes of each distinct key, in the order of their first occurrences.
func groupIndexes(keys []string) (groups [][]int) {
	positions := map[string]int{}
	for i, key := range keys {
		at, seen := positions[key]
		if !seen {
			at, positions[key], groups = len(groups), len(groups), append(groups, nil)
		}
		groups[at] = append(groups[at], i)
	}
	return groups
}

// formatRanges returns ascending indexes as numbers from 1.
func formatRanges(indexes []int) string {
	var ranges []string
	for i := 0; i < len(indexes); i++ {
		text, start := strconv.Itoa(indexes[i]+1), i
		for i+1 < len(indexes) && indexes[i+1] == indexes[i]+1 {
			i++
		}
		if i > start {
			text += "-" + strconv.Itoa(indexes[i]+1)
		}
		ranges = append(ranges, text)
	}
	return strings.Join(ranges, ", ")
}

// maxTitlesPerKind is the number of different titles that a summary lists for actions of one name.
const maxTitlesPerKind = 3

// Summarize returns what a proposal does, on one line. It names every kind of action, and counts
// those that it does not list. It is "" for no steps.
func Summarize(steps []Step) string {
	names := make([]string, len(steps))
	for i, s := range steps {
		names[i] = s.Name
	}
	var parts []string
	for _, kind := range groupIndexes(names) {
		titles := make([]string, len(kind))
		for i, at := range kind {
			titles[i] = steps[at].Title
		}
		distinct := groupIndexes(titles)
		if len(distinct) > maxTitlesPerKind {
			parts = append(parts, fmt.Sprintf("%s, and %d more of this kind", titles[0], len(kind)-1))
			continue
		}
		for _, equal := range distinct {
			title := titles[equal[0]]
			if len(equal) > 1 {
				title += fmt.Sprintf(" (%d times)", len(equal))
			}
			parts = append(parts, title)
		}
	}
	return strings.Join(parts, "; ")
}
