package diff

import (
	"slices"
	"sort"
)

// Bounds of the work for one difference. Beyond them lines are shown as replaced, which is longer
// and still whole.
const (
	maxCells = 4 << 20 // of the tables of common subsequences, all together
	// maxExact is the size of a table above which texts are first split at their unique lines.
	maxExact = 1 << 16
	// maxSplits is how often a part is split again.
	maxSplits = 4
)

// aligner collects the lines of a difference.
type aligner struct {
	ops   []op
	cells int // that are left
}

func compare(old, new []string) []op {
	a := &aligner{cells: maxCells}
	a.compare(old, new, maxSplits)
	return a.ops
}

func (a *aligner) add(sign byte, lines ...string) {
	for _, line := range lines {
		a.ops = append(a.ops, op{sign, line})
	}
}

// compare keeps the common beginning and end of two texts, and aligns the rest.
func (a *aligner) compare(old, new []string, splits int) {
	head, tail := 0, 0
	for head < min(len(old), len(new)) && old[head] == new[head] {
		head++
	}
	for tail < min(len(old), len(new))-head && old[len(old)-1-tail] == new[len(new)-1-tail] {
		tail++
	}
	a.add(' ', old[:head]...)
	a.split(old[head:len(old)-tail], new[head:len(new)-tail], splits)
	a.add(' ', old[len(old)-tail:]...)
}

// split aligns large texts piece by piece, as patience diff does. Otherwise a change at each end of
// a large file would show all of it as replaced, and bury a third change.
func (a *aligner) split(old, new []string, splits int) {
	var kept []pair
	if splits > 0 && len(new) > 0 && len(old) > maxExact/len(new) {
		kept = increasing(unique(old, new))
	}
	if len(kept) == 0 {
		a.align(old, new)
		return
	}
	var from pair
	for _, p := range kept {
		a.compare(old[from.old:p.old], new[from.new:p.new], splits-1)
		a.add(' ', old[p.old])
		from = pair{p.old + 1, p.new + 1}
	}
	a.compare(old[from.old:], new[from.new:], splits-1)
}

// pair has the places of one line in both texts.
type pair struct{ old, new int }

// unique returns the lines that each text has exactly once, in the order of the new one.
func unique(old, new []string) (pairs []pair) {
	const repeated = -1
	places := func(lines []string) map[string]int {
		at := map[string]int{}
		for i, line := range lines {
			if _, seen := at[line]; seen {
				i = repeated
			}
			at[line] = i
		}
		return at
	}
	inOld, inNew := places(old), places(new)
	for j, line := range new {
		if i, ok := inOld[line]; ok && i != repeated && inNew[line] != repeated {
			pairs = append(pairs, pair{i, j})
		}
	}
	return pairs
}

// increasing returns a longest subsequence of pairs that is in the order of the old text too.
func increasing(pairs []pair) (kept []pair) {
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
		kept = append(kept, pairs[i])
	}
	slices.Reverse(kept)
	return kept
}

// align keeps the longest common subsequence of two texts.
func (a *aligner) align(old, new []string) {
	i, j := 0, 0
	if len(old) > 0 && len(new) > 0 && len(old) <= a.cells/len(new) {
		a.cells -= len(old) * len(new)
		for common := lengths(old, new); i < len(old) && j < len(new); {
			switch {
			case old[i] == new[j]:
				a.add(' ', old[i])
				i, j = i+1, j+1
			case common[i+1][j] >= common[i][j+1]:
				a.add('-', old[i])
				i++
			default:
				a.add('+', new[j])
				j++
			}
		}
	}
	a.add('-', old[i:]...)
	a.add('+', new[j:]...)
}

// lengths returns the table of the lengths of the longest common subsequences of the texts' ends.
// It compares numbers in place of lines, which may be long.
func lengths(old, new []string) [][]uint32 {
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
