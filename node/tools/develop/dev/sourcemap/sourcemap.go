// Package sourcemap finds the original source line for a position in a compiled module. It reads
// source maps of version 3 (ECMA-426), as tsc, rollup and esbuild write them, and translates the
// engine's stack traces with them.
//
// Maps are files of the developer's machine and are not trusted. Sizes are bounded before memory is
// allocated for them, and with an invalid map a trace only stays unchanged.
package sourcemap

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// Limits of a map.
const (
	MaxBytes    = 64 << 20
	MaxSegments = 4 << 20
	maxSections = 1024
)

// Position is a position in a source; line and column count from 1.
type Position struct {
	Source       string
	Line, Column int
}

// Map is a parsed source map.
type Map struct {
	sources   []string
	nameBytes int       // size of the sources' names
	segments  []segment // ordered by the generated position
}

// segment maps a generated position to an original one; all numbers count from 0. Source is -1 if
// the map says that there is no source.
type segment struct {
	line, column             int32
	source                   int32
	sourceLine, sourceColumn int32
}

// mapDocument is a source map as JSON: one map, or several in sections.
type mapDocument struct {
	Version  int       `json:"version"`
	Root     string    `json:"sourceRoot"`
	Sources  []*string `json:"sources"`
	Mappings string    `json:"mappings"`
	Sections []struct {
		Offset struct {
			Line   int `json:"line"`
			Column int `json:"column"`
		} `json:"offset"`
		Map *mapDocument `json:"map"`
	} `json:"sections"`
}

// Parse reads a source map.
func Parse(text []byte) (*Map, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("a source map over the limit of %d bytes", MaxBytes)
	}
	if i := slices.Index(text, '\n'); strings.HasPrefix(string(text[:min(len(text), 3)]), ")]}") &&
		i >= 0 {
		text = text[i:] // a guard against inclusion as a script, which the format allows
	}
	var d mapDocument
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("a source map: %w", err)
	}
	m := &Map{}
	if err := m.addDocument(&d, 0, 0, true); err != nil {
		return nil, err
	}
	slices.SortStableFunc(m.segments, func(a, b segment) int {
		if a.line != b.line {
			return int(a.line) - int(b.line)
		}
		return int(a.column) - int(b.column)
	})
	return m, nil
}

// addDocument appends a map that begins at this line and column.
func (m *Map) addDocument(d *mapDocument, line, column int, outer bool) error {
	switch {
	case d.Version != 3:
		return fmt.Errorf("a source map of version %d: only version 3 is known", d.Version)
	case len(d.Sections) > 0 && !outer, len(d.Sections) > maxSections:
		return errors.New("a source map with too many sections")
	case len(d.Sections) == 0:
		first := len(m.sources)
		for _, s := range d.Sources {
			name := d.sourcePath(s) // each includes the root
			if m.nameBytes += len(name); m.nameBytes > MaxBytes {
				return fmt.Errorf("a source map whose sources have names of more than %d bytes",
					MaxBytes)
			}
			m.sources = append(m.sources, name)
		}
		return m.decodeMappings(d.Mappings, first, line, column)
	}
	for _, s := range d.Sections {
		if s.Map == nil || !inRange(s.Offset.Line) || !inRange(s.Offset.Column) {
			return errors.New("a section of a source map without a map or a place")
		}
		if err := m.addDocument(s.Map, s.Offset.Line, s.Offset.Column, false); err != nil {
			return err
		}
	}
	return nil
}

// sourcePath returns the name of a source below the map's root.
func (d *mapDocument) sourcePath(name *string) string {
	switch {
	case name == nil:
		return ""
	case d.Root == "" || strings.HasPrefix(*name, "/") || strings.Contains(*name, "://"):
		return *name
	case strings.Contains(d.Root, "://"):
		return strings.TrimSuffix(d.Root, "/") + "/" + *name
	}
	return path.Join(d.Root, *name)
}

// maxNumber bounds lines and columns. It is far above those of any file within MaxBytes.
const maxNumber = 1 << 28

func inRange(n int) bool { return n >= 0 && n < maxNumber }

// decodeMappings decodes the field of that name. Lines end with a semicolon, segments with a comma,
// and each number is the difference to the one before.
func (m *Map) decodeMappings(text string, first, line, column int) error {
	var source, sourceLine, sourceColumn int
	at := column
	for i := 0; i < len(text); {
		switch text[i] {
		case ';':
			line, at = line+1, 0
			i++
			continue
		case ',':
			i++
			continue
		}
		var fields [5]int
		n := 0
		for ; i < len(text) && text[i] != ';' && text[i] != ','; n++ {
			if n == len(fields) {
				return errors.New("a source map has a segment of more than five numbers")
			}
			var err error
			if fields[n], i, err = decodeVLQ(text, i); err != nil {
				return err
			}
		}
		at += fields[0]
		s := segment{line: int32(line), column: int32(at), source: -1}
		if n >= 4 {
			source, sourceLine, sourceColumn = source+fields[1], sourceLine+fields[2],
				sourceColumn+fields[3]
			if source < 0 || first+source >= len(m.sources) || !inRange(sourceLine) ||
				!inRange(sourceColumn) {
				return errors.New("a source map names a place that cannot be")
			}
			s.source, s.sourceLine, s.sourceColumn = int32(first+source), int32(sourceLine),
				int32(sourceColumn)
		}
		if !inRange(line) || !inRange(at) || n == 2 || n == 3 {
			return errors.New("a source map has a malformed segment")
		}
		if len(m.segments) == MaxSegments {
			return fmt.Errorf("a source map of more than %d segments", MaxSegments)
		}
		m.segments = append(m.segments, s)
	}
	return nil
}

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

// digitValues has the digit of each base64 letter, plus one.
var digitValues = func() (v [256]byte) {
	for i := range len(base64Digits) {
		v[base64Digits[i]] = byte(i + 1)
	}
	return v
}()

// decodeVLQ decodes one variable-length number. Each digit has five bits, the least significant
// first, and a sixth bit if more follow. The lowest bit of the whole number is the sign.
func decodeVLQ(text string, i int) (n, next int, err error) {
	const maxBits = 32
	for shift := 0; ; shift += 5 {
		if i == len(text) || digitValues[text[i]] == 0 || shift >= maxBits {
			return 0, i, errors.New("a source map has a malformed number")
		}
		d := int(digitValues[text[i]] - 1)
		i++
		n |= (d & 31) << shift
		if d&32 == 0 {
			break
		}
	}
	if n&1 != 0 {
		return -(n >> 1), i, nil
	}
	return n >> 1, i, nil
}

// Find returns the source position of a position in the compiled module. Line and column count from
// 1. Column 0 means unknown, and finds the first mapping of the line.
func (m *Map) Find(line, column int) (Position, bool) {
	if line < 1 || column < 0 {
		return Position{}, false
	}
	want := segment{
		line: int32(min(line-1, maxNumber)), column: int32(min(max(column-1, 0), maxNumber)),
	}
	i, exact := slices.BinarySearchFunc(m.segments, want, func(a, b segment) int {
		if a.line != b.line {
			return int(a.line) - int(b.line)
		}
		return int(a.column) - int(b.column)
	})
	if !exact && column > 0 { // the mapping before the position
		if i--; i < 0 {
			return Position{}, false
		}
	}
	if column == 0 {
		for i < len(m.segments) && m.segments[i].line == want.line && m.segments[i].source < 0 {
			i++
		}
	}
	if i == len(m.segments) || m.segments[i].line != want.line || m.segments[i].source < 0 {
		return Position{}, false
	}
	s := &m.segments[i]
	return Position{m.sources[s.source], int(s.sourceLine) + 1, int(s.sourceColumn) + 1}, true
}
