package bundle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Bounds of indexed_maps.
const (
	MaxIndexedMaps = 16 // of one endpoint
	MaxMapName     = 256
)

// ParseIndexedMaps reads the property indexed_maps of an endpoint: the application's maps whose
// keys the endpoint looks up in the index of past writes. CCF ignores the property. An absent one
// names no maps.
func ParseIndexedMaps(raw json.RawMessage) ([]string, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var maps []string
	if err := json.Unmarshal(raw, &maps); err != nil || maps == nil {
		return nil, fmt.Errorf("indexed_maps must be a list of names of maps, like [\"records\"]")
	}
	if len(maps) == 0 || len(maps) > MaxIndexedMaps {
		return nil, fmt.Errorf("indexed_maps names %d maps: name 1 to %d, or leave it out",
			len(maps), MaxIndexedMaps)
	}
	for i, name := range maps {
		if err := ValidateIndexedMap(name); err != nil {
			return nil, err
		}
		if slices.Contains(maps[:i], name) {
			return nil, fmt.Errorf("indexed_maps names %q twice", name)
		}
	}
	return maps, nil
}

// ValidateIndexedMap checks that a map with this name can be indexed.
func ValidateIndexedMap(name string) error {
	switch {
	case name == "" || len(name) > MaxMapName:
		return fmt.Errorf("indexed_maps holds a name of %d bytes: names have 1 to %d",
			len(name), MaxMapName)
	case strings.HasPrefix(strings.TrimPrefix(name, "public:"), "ccf."):
		return fmt.Errorf("indexed_maps names %q: only maps of the application can be indexed, and names that begin with ccf. are the service's", name)
	}
	return nil
}
