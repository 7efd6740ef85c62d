package native

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// IndexOwner names an application in Go to the index. A node runs one at most.
const IndexOwner = "the application that is compiled in"

// Builtin is an application that a node runs only while members have it switched on.
type Builtin struct {
	Name string
	// ParseSettings validates the JSON that members voted, and returns Host.Settings.
	ParseSettings func(text []byte) (any, error)
	// LoadScripts, if set, tries the code in settings that are proposed.
	LoadScripts func(settings any) error
	// NamesReceipts: it needs issuer and subject of the service's COSE signatures.
	NamesReceipts bool
	// Build is called for each change of the settings.
	Build Build
}

// Builtins are those of a program.
type Builtins []Builtin

// Find returns the application of a name. Its error lists the names that there are.
func (l Builtins) Find(name string) (*Builtin, error) {
	if i := slices.IndexFunc(l, func(b Builtin) bool { return b.Name == name }); i >= 0 {
		return &l[i], nil
	}
	if len(l) == 0 {
		return nil, errors.New("this program has no built-in applications")
	}
	names := make([]string, len(l))
	for i, b := range l {
		names[i] = b.Name
	}
	return nil, fmt.Errorf("this program has only %s", strings.Join(names, " and "))
}
