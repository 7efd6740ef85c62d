// Package zones has IANA's time zone database as a part of the program. time.LoadLocation would
// read the host's files first, also with time/tzdata, and so let a host move a deadline.
package zones

import (
	_ "embed"
	"encoding/base64"
	"errors"
	"strings"
	"sync"
	"time"
)

// database has a comment, and then a line for each zone: its TZif file in base64, and its names.
// TestTheDatabaseIsAsItsGeneratorWritesIt says how to update it.
//
//go:embed zones.txt
var database string

// loaders returns a function for each name in lower case, which parses its zone once.
var loaders = sync.OnceValue(func() map[string]func() (*time.Location, error) {
	all := map[string]func() (*time.Location, error){}
	_, lines, _ := strings.Cut(database, "\n")
	for line := range strings.Lines(lines) {
		encoded, names, _ := strings.Cut(line, " ")
		for name := range strings.FieldsSeq(names) {
			all[strings.ToLower(name)] = sync.OnceValues(func() (*time.Location, error) {
				file, err := base64.StdEncoding.DecodeString(encoded)
				if err != nil {
					return nil, err
				}
				return time.LoadLocationFromTZData(name, file)
			})
		}
	}
	return all
})

// ErrUnknown does not quote the name, which may be private.
var ErrUnknown = errors.New("the time zone is unknown: use a name of IANA's, such as Europe/Zurich")

// Load returns the zone with a name, in any case of letters. Any goroutine may call it.
func Load(name string) (*time.Location, error) {
	load, known := loaders()[strings.ToLower(name)]
	if !known {
		return nil, ErrUnknown
	}
	return load()
}
