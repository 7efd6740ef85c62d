package cmdutil

import (
	"fmt"
	"strings"
)

// maxListedIDs bounds the candidates that an error names.
const maxListedIDs = 10

// AmbiguousID returns the error for the beginning of several ids. what is a noun in the singular.
func AmbiguousID(what, start string, ids []string) error {
	list := strings.Join(ids[:min(len(ids), maxListedIDs)], ", ")
	if len(ids) > maxListedIDs {
		list += " and more"
	}
	return fmt.Errorf("the ids of %d %ss begin with %s: give more characters of one of %s",
		len(ids), what, start, list)
}
