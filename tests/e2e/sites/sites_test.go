//go:build integration

// Package sites_test guards the bytes that cross slow links. No test here depends on a time.
package sites_test

import (
	"cmp"
	"flag"
	"path/filepath"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/sites"
	"concordat/tests/wan"
	"concordat/tests/wan/wantest"
)

var program = flag.String("program", "", "the concordat to run, in place of this code")

func TestMain(m *testing.M) { service.Main(m) }

var (
	near = wan.Link{Mbit: 100, RoundTrip: 10 * time.Millisecond}
	far  = wan.Link{Mbit: 100, RoundTrip: 80 * time.Millisecond}
)

// mostCopies leaves room for what a service sends without writes, which counts for more on a slow
// machine. One further copy of the writes exceeds it.
const mostCopies = 2.9

func found(t *testing.T, link wan.Link) *sites.Service {
	t.Helper()
	dir := t.TempDir()
	s, err := sites.Found(sites.Options{
		Program: cmp.Or(*program, service.Binary(t)), Dir: dir, Link: link,
		App: filepath.Join(fixture.Root(t), "js-apps", "logging"),
	})
	wantest.Check(t, err)
	t.Cleanup(func() {
		if fixture.NoError(t, s.Close()); t.Failed() {
			t.Log(s.Logs())
		}
	})
	return s
}

// checkCopies also fails if the links did not carry the writes to both backups.
func checkCopies(t *testing.T, traffic sites.Traffic) {
	t.Helper()
	t.Log(traffic)
	if copies := traffic.Copies(); !(copies >= 1.9 && copies <= mostCopies) {
		t.Errorf("%v; want 2 to %v times", traffic, mostCopies)
	}
}

func TestLargeWritesCrossEachLinkOnce(t *testing.T) {
	m := fixture.Must(found(t, far).StartMeter())(t)
	writer := m.Primary.Writer(sites.Writes{User: sites.Dave, Size: sites.LargeValue})
	_, err := writer.WriteAll(24, 8)
	fixture.NoError(t, err) // the bytes may tell why
	checkCopies(t, fixture.Must(m.Stop())(t))
}

func TestABackupCatchesUpOnAThinLinkWithOneCopy(t *testing.T) {
	m := fixture.Must(found(t, near).StartMeter())(t)
	backup := m.Backups[0]
	fixture.Check(t, backup.SetLink(wan.Link{Loss: 1}))
	writer := m.Primary.Writer(sites.Writes{User: sites.Dave, Size: 100_000})
	fixture.Must(writer.WriteAll(50, 1))(t)
	time.Sleep(6 * time.Second) // so long that the nodes give up their connections
	fixture.Check(t, backup.SetLink(wan.Link{Mbit: 2, RoundTrip: near.RoundTrip}))
	checkCopies(t, fixture.Must(m.Stop())(t))
}

func TestStateDoesNotCrossTheLinksAgain(t *testing.T) {
	s := found(t, near)
	fixture.Check(t, s.LoadState(20e6, near))
	checkCopies(t, fixture.Must(s.MeasureSmallWrites(12_000))(t))
}
