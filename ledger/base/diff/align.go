package diff

import (
	"slices"
	"sort"
)

// Bounds of the work for one difference. Beyond them lines are shown as replaced, which is longer
// and still whole.
const (
	maxCells = 4 << 20 // of the tables of common subsequences, all together
	// maxUnsplitCells is the size of a table above which texts are first split at their unique
	// lines.
	maxUnsplitCells = 1 << 16
	// maxSplitDepth is how often a part is split again.
	maxSplitDepth = 4
)

// aligner collects the lines of a difference.
type aligner struct {
	ops        []editOp
	cellBudget int // what is left of maxCells
}

func diffLines(old, new []string) []editOp {
	a := &aligner{cellBudget: maxCells}
	a.alignTrimmed(old, new, maxSplitDepth)
	return a.ops
}

func (a *aligner) appendOps(sign byte, lines ...string) {
	for _, line := range lines {
		a.ops = append(a.ops, editOp{sign, line})
	}
}

// alignTrimmed keeps the common beginning and end of two texts, and aligns the rest.
func (a *aligner) alignTrimmed(old, new []string, splits int) {
	head, tail := 0, 0
	for head < min(len(old), len(new)) && old[head] == new[head] {
		head++
	}
	for tail < min(len(old), len(new))-head && old[len(old)-1-tail] == new[len(new)-1-tail] {
		tail++
	}
	a.appendOps(' ', old[:head]...)
	a.alignPatience(old[head:len(old)-tail], new[head:len(new)-tail], splits)
	a.appendOps(' ', old[len(old)-tail:]...)
}

// alignPatience aligns large texts piece by piece, as patience diff does. Otherwise a change at
// each end of a large file would show all of it as replaced, and bury a third change.
func (a *aligner) alignPatience(old, new []string, splits int) {
	var anchors []linePair
	if splits > 0 && len(new) > 0 && len(old) > maxUnsplitCells/len(new) {
		anchors = longestIncreasing(uniqueCommonLines(old, new))
	}
	if len(anchors) == 0 {
		a.alignLCS(old, new)
		return
	}
	var from linePair
	for _, p := range anchors {
		a.alignTrimmed(old[from.old:p.old], new[from.new:p.new], splits-1)
		a.appendOps(' ', old[p.old])
		from = linePair{p.old + 1, p.new + 1}
	}
	a.alignTrimmed(old[from.old:], new[from.new:], splits-1)
}

// linePair has the indexes of one line in both texts.
type linePair struct{ old, new int }

// uniqueCommonLines returns the lines that each text has exactly once, in the order of the new one.
func uniqueCommonLines(old, new []string) (pairs []linePair) {
	const repeated = -1
	indexLines := func(lines []string) map[string]int {
		at := map[string]int{}
		for i, line := range lines {
			if _, seen := at[line]; seen {
				i = repeated
			}
			at[line] = i
		}
		return at
	}
	inOld, inNew := indexLines(old), indexLines(new)
	for j, line := range new {
		if i, ok := inOld[line]; ok && i != repeated && inNew[line] != repeated {
			pairs = append(pairs, linePair{i, j})
		}
	}
	return pairs
}

// longestIncreasing returns a longest subsequence of pairs that is in the order of the old text
// too.
func longestIncreasing(pairs []linePair) (longest []linePair) {
	ends := []int{-1} // by length: the pair that ends the best subsequence of that length
	previous := make([]int, len(pairs))
	for i, p := range pairs {
		n := sort.Search(len(ends)-1, func(k int) bool { return pairs[ends[k+1]].old > p.old })
		if previous[i] = ends[n]; n+1 == len(ends) {
			ends = append(ends, i)
		}
		ends[n+1] = i
	}
	for i := ends[len(ends)-1]; i >= 0; i = previous[i] {
		longest = append(longest, pairs[i])
	}
	slices.Reverse(longest)
	return longest
}

// alignLCS keeps the longest common subsequence of two texts.
func (a *aligner) alignLCS(old, new []string) {
	i, j := 0, 0
	if len(old) > 0 && len(new) > 0 && len(old) <= a.cellBudget/len(new) {
		a.cellBudget -= len(old) * len(new)
		for common := lcsTable(old, new); i < len(old) && j < len(new); {
			switch {
			case old[i] == new[j]:
				a.appendOps(' ', old[i])
				i, j = i+1, j+1
			case common[i+1][j] >= common[i][j+1]:
				a.appendOps('-', old[i])
				i++
			default:
				a.appendOps('+', new[j])
				j++
			}
		}
	}
	a.appendOps('-', old[i:]...)
	a.appendOps('+', new[j:]...)
}

// lcsTable returns the table of the lengths of the longest common subsequences of the texts' ends.
// It compares numbers in place of lines, which may be long.
func lcsTable(old, new []string) [][]uint32 {
	numbers, numbered := map[string]int{}, make([]int, len(new))
	for j, line := range new {
		numbers[line] = j + 1
	}
	for j, line := range new {
		numbered[j] = numbers[line]
	}
	cells := make([]uint32, (len(old)+1)*(len(new)+1))
	t := make([][]uint32, len(old)+1)
	for i := range t {
		t[i], cells = cells[:len(new)+1], cells[len(new)+1:]
	}
	for i := len(old) - 1; i >= 0; i-- {
		number := numbers[old[i]]
		for j := len(new) - 1; j >= 0; j-- {
			if number == numbered[j] {
				t[i][j] = t[i+1][j+1] + 1
			} else {
				t[i][j] = max(t[i+1][j], t[i][j+1])
			}
		}
	}
	return t
}
