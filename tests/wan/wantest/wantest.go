// Package wantest gives tests the slow links of package wan.
package wantest

import (
	"errors"
	"os"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/wan"
)

// Check ends a test after an error. If the machine cannot make sites, it says what is missing.
func Check(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, wan.ErrUnsupported) {
		fixture.Missing(t, err)
	}
	fixture.Check(t, err)
}

// New makes a network that ends with the test. If the test fails, it logs how late the links were,
// since nodes cannot tell a starved test from an outage.
func New(t testing.TB) *wan.Net {
	t.Helper()
	n, err := wan.New()
	Check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the test delivered packets up to %v later than their links say", n.LongestLag())
		}
		fixture.NoError(t, n.Close())
	})
	return n
}

// Add makes a site.
func Add(t testing.TB, n *wan.Net, link wan.Link) *wan.Site {
	t.Helper()
	s, err := n.Add(link)
	Check(t, err)
	return s
}

// linksEnv is the variable that puts the nodes of a suite at sites, as in LINKS=100mbit,80ms.
const linksEnv = "LINKS"

// isolateErr is why this process could not be isolated.
var isolateErr error

// Main begins the TestMain of a package whose tests call Chosen.
func Main() {
	if os.Getenv(linksEnv) != "" {
		Isolate()
	}
}

// Isolate begins the TestMain of a package whose tests call Attached too.
func Isolate() { isolateErr = wan.Isolate() }

// Attached returns a network to which this process is attached until the test ends.
func Attached(t testing.TB) *wan.Net {
	t.Helper()
	Check(t, isolateErr)
	n := New(t)
	Check(t, n.Attach())
	return n
}

// Chosen returns the link that the variable LINKS names, and a network to which this process is
// attached until the test ends. Without the variable the network is nil.
func Chosen(t testing.TB) (*wan.Net, wan.Link) {
	t.Helper()
	text := os.Getenv(linksEnv)
	if text == "" {
		return nil, wan.Link{}
	}
	link, err := wan.ParseLink(text)
	fixture.Check(t, err, linksEnv)
	return Attached(t), link
}
