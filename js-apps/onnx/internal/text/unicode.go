package text

import (
	"slices"
	"strings"
	"unicode"
)

// The specification fixes case and classes of characters at Unicode 15.0, so that a model gives the
// same bits in every version. Go's tables follow the newest Unicode. This file lists what has
// changed up to Unicode 17.0. With later tables, its tests fail until the lists are extended.

// added has the characters that Unicode 15.0 lacks.
var added = runeSet{
	0x088F, 0x0890, 0x0897, 0x0898, 0x0C5C, 0x0C5D, 0x0CDC, 0x0CDD, 0x1ACF, 0x1ADE,
	0x1AE0, 0x1AEC, 0x1B4E, 0x1B50, 0x1B7F, 0x1B80, 0x1C89, 0x1C8B, 0x20C1, 0x20C2,
	0x2427, 0x242A, 0x2B96, 0x2B97, 0x2FFC, 0x3000, 0x31E4, 0x31E6, 0x31EF, 0x31F0,
	0xA7CB, 0xA7D0, 0xA7D2, 0xA7D3, 0xA7D4, 0xA7D5, 0xA7DA, 0xA7DD, 0xA7F1, 0xA7F2,
	0xFBC3, 0xFBD3, 0xFD90, 0xFD92, 0xFDC8, 0xFDCF, 0x105C0, 0x105F4, 0x10940, 0x1095A,
	0x10D40, 0x10D66, 0x10D69, 0x10D86, 0x10D8E, 0x10D90, 0x10EC2, 0x10EC8, 0x10ED0, 0x10ED9,
	0x10EFA, 0x10EFD, 0x11380, 0x1138A, 0x1138B, 0x1138C, 0x1138E, 0x1138F, 0x11390, 0x113B6,
	0x113B7, 0x113C1, 0x113C2, 0x113C3, 0x113C5, 0x113C6, 0x113C7, 0x113CB, 0x113CC, 0x113D6,
	0x113D7, 0x113D9, 0x113E1, 0x113E3, 0x116D0, 0x116E4, 0x11B60, 0x11B68, 0x11BC0, 0x11BE2,
	0x11BF0, 0x11BFA, 0x11DB0, 0x11DDC, 0x11DE0, 0x11DEA, 0x11F5A, 0x11F5B, 0x13460, 0x143FB,
	0x16100, 0x1613A, 0x16D40, 0x16D7A, 0x16EA0, 0x16EB9, 0x16EBB, 0x16ED4, 0x16FF2, 0x16FF7,
	0x187F8, 0x18800, 0x18CFF, 0x18D00, 0x18D09, 0x18D1F, 0x18D80, 0x18DF3, 0x1CC00, 0x1CCFD,
	0x1CD00, 0x1CEB4, 0x1CEBA, 0x1CED1, 0x1CEE0, 0x1CEF1, 0x1E5D0, 0x1E5FB, 0x1E5FF, 0x1E600,
	0x1E6C0, 0x1E6DF, 0x1E6E0, 0x1E6F6, 0x1E6FE, 0x1E700, 0x1F6D8, 0x1F6D9, 0x1F777, 0x1F77B,
	0x1F8B2, 0x1F8BC, 0x1F8C0, 0x1F8C2, 0x1F8D0, 0x1F8D9, 0x1FA54, 0x1FA58, 0x1FA89, 0x1FA8B,
	0x1FA8E, 0x1FA90, 0x1FABE, 0x1FABF, 0x1FAC6, 0x1FAC7, 0x1FAC8, 0x1FAC9, 0x1FACD, 0x1FACE,
	0x1FADC, 0x1FADD, 0x1FADF, 0x1FAE0, 0x1FAE9, 0x1FAEB, 0x1FAEF, 0x1FAF0, 0x1FBCB, 0x1FBF0,
	0x1FBFA, 0x1FBFB, 0x2B73A, 0x2B740, 0x2CEA2, 0x2CEAE, 0x2EBF0, 0x2EE5E, 0x323B0, 0x3347A,
}

// reclassified has the characters of Unicode 15.0 whose category or case has changed. None of them
// had another case. Each maps to a character that is still in the classes that it was in.
var reclassified = map[rune]rune{
	0x019B: latinSmall, 0x0264: latinSmall, 0x0295: latinSmall, 0xA7D3: latinSmall,
	0xA7D5: latinSmall, 0xFB05: latinSmall, 0xFB06: latinSmall,
	0x0390: greekSmall, 0x03B0: greekSmall, 0x1FD3: greekSmall, 0x1FE3: greekSmall,
	0x1171E: ahomMark,
}

// Characters that stand in for changed ones.
const (
	latinSmall    = 'é'
	greekSmall    = 'α'
	ahomMark      = 0x1171D
	neverAssigned = 0xFFFF
)

// findStandIn returns a character that is today in the classes that r was in under Unicode 15.0.
// changed is false if r still has the classes and the case that it had.
func findStandIn(r rune) (standIn rune, changed bool) {
	if added.has(r) {
		return neverAssigned, true
	}
	standIn, changed = reclassified[r]
	return standIn, changed
}

func toLower(s string) string { return changeCase(s, unicode.ToLower) }

func toUpper(s string) string { return changeCase(s, unicode.ToUpper) }

func changeCase(s string, change func(rune) rune) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII {
			if _, changed := findStandIn(r); changed {
				return r
			}
		}
		return change(r)
	}, s)
}

// runeSet lists in ascending order where a set's ranges begin, and where the gaps after them begin.
type runeSet []rune

func (s runeSet) has(r rune) bool {
	before, found := slices.BinarySearch(s, r)
	return found == (before%2 == 0)
}

// collectRunes returns the characters that pass a test, whose result may change only at the edges.
func collectRunes(edges []rune, test func(rune) bool) (s runeSet) {
	for _, r := range slices.Compact(slices.Sorted(slices.Values(edges))) {
		if inRange := len(s)%2 == 1; test(r) != inRange {
			s = append(s, r)
		}
	}
	return s
}
