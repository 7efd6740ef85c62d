package keyring

import (
	"cmp"
	"slices"
)

// Leaf is the number of a leaf of the tree. It is below Leaves.
type Leaf = uint64

const (
	treeHeight = 63
	// Leaves is the number of leaves of the tree.
	Leaves Leaf = 1 << treeHeight
)

// Span is the leaves that are at least From and less than To.
type Span struct{ From, To Leaf }

// Spans is a set of leaves. Its spans ascend, are not empty, and do not touch.
type Spans []Span

// Union returns the set with more spans, which may come in any order.
func (s Spans) Union(more ...Span) Spans {
	more = slices.Clone(more)
	slices.SortFunc(more, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	union := slices.Grow(Spans(nil), len(s)+len(more))
	for len(s)+len(more) > 0 {
		var span Span
		if len(more) == 0 || len(s) > 0 && s[0].From <= more[0].From {
			span, s = s[0], s[1:]
		} else {
			span, more = more[0], more[1:]
		}
		switch last := len(union) - 1; {
		case span.From >= span.To:
		case last >= 0 && span.From <= union[last].To:
			union[last].To = max(union[last].To, span.To)
		default:
			union = append(union, span)
		}
	}
	return union
}

// Without returns the leaves of s that are not in other.
func (s Spans) Without(other Spans) (rest Spans) {
	for _, span := range s {
		for span.From < span.To {
			other = other.from(span.From)
			if len(other) == 0 || other[0].From >= span.To {
				rest = append(rest, span)
				break
			}
			if other[0].From > span.From {
				rest = append(rest, Span{span.From, other[0].From})
			}
			span.From = other[0].To
		}
	}
	return rest
}

// Count returns the number of leaves.
func (s Spans) Count() (n uint64) {
	for _, span := range s {
		n += span.To - span.From
	}
	return n
}

// from leaves out the spans that end before a leaf.
func (s Spans) from(leaf Leaf) Spans {
	for len(s) > 0 && s[0].To <= leaf {
		s = s[1:]
	}
	return s
}
