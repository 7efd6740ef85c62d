package oslimits

import (
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

var defaults = Needs{
	Sessions: []int64{1010}, InterpreterSpace: 4 << 30, GovernanceInterpreters: 2, Cores: 8,
}

func limitsWith(change func(*Limits)) Limits {
	l := Limits{OpenFiles: 4096, AddressSpace: None, Threads: 4915, Mappings: 65530}
	change(&l)
	return l
}

func TestTheLimitsOfLinuxAreRead(t *testing.T) {
	text := func(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }
	fixture.Equal(t, Read(fstest.MapFS{
		"proc/self/limits": text("Max processes   900   900   processes\n" +
			"Max open files  1024  2048  files\nMax address space  unlimited  unlimited  bytes\n"),
		"proc/self/cgroup":                  text("0::/slice/unit\n"),
		"proc/sys/vm/max_map_count":         text("65530\n"),
		"sys/fs/cgroup/slice/pids.max":      text("100\n"),
		"sys/fs/cgroup/slice/unit/pids.max": text("max\n"),
	}), Limits{OpenFiles: 1024, AddressSpace: None, Threads: 100, Mappings: 65530})
	fixture.Equal(t, Read(fstest.MapFS{}), Limits{None, None, None, None})
}

func TestUsualLimitsChangeNothing(t *testing.T) {
	fixture.DeepEqual(t, limitsWith(func(*Limits) {}).Fit(defaults), Plan{})
	fixture.DeepEqual(t, Read(fstest.MapFS{}).Fit(defaults), Plan{})
}

func TestClientsNeverGetTheLastDescriptors(t *testing.T) {
	for _, sessions := range []int64{10, 1010, 50_000} {
		for limit := int64(minOpenFiles); limit < reservedFiles+sessions; limit += 97 {
			p := limitsWith(func(l *Limits) { l.OpenFiles = limit }).Fit(Needs{
				Sessions: []int64{sessions},
			})
			_, admitted := p.FitSessions(int(sessions), int(sessions))
			left := limit - int64(admitted+2*p.TablesPerStore+p.Handshakes)
			fixture.Equal(t, left >= minOpenFiles/8, true, limit, sessions, left)
			fixture.Equal(t, len(p.Shortages) == 1, int64(admitted) < sessions, limit, sessions)
		}
	}
}

func TestEachShortageNamesItsRemedy(t *testing.T) {
	for want, c := range map[string]struct {
		change  func(*Limits)
		isFatal bool
	}{
		"admits 512 clients in place of 1010: allow 2546": {func(l *Limits) { l.OpenFiles = 1024 }, false},
		"LimitNOFILE":                {func(l *Limits) { l.OpenFiles = 100 }, true},
		"can serve no app":           {func(l *Limits) { l.AddressSpace = 4e9 }, true},
		"the app has only 1 at once": {func(l *Limits) { l.AddressSpace = 16 << 30 }, false},
		"allow 144":                  {func(l *Limits) { l.Threads = 50 }, false},
		"vm.max_map_count":           {func(l *Limits) { l.Mappings = 1000 }, false},
	} {
		found := limitsWith(c.change).Fit(defaults).Shortages
		fixture.Equal(t, len(found), 1, want)
		fixture.Contains(t, found[0].Message, want)
		fixture.Equal(t, found[0].IsFatal, c.isFatal, want)
	}
}

func TestAnEngineWithoutReservedAddressesNeedsNone(t *testing.T) {
	l := limitsWith(func(l *Limits) { l.AddressSpace = 4e9 })
	fixture.DeepEqual(t, l.Fit(Needs{Sessions: []int64{1010}}), Plan{})
}

func TestALargeCapLeavesOtherInterfacesTheirs(t *testing.T) {
	p := limitsWith(func(*Limits) {}).Fit(Needs{Sessions: []int64{1_000_000, 100}})
	soft, hard := p.FitSessions(90, 100)
	fixture.Equal(t, [2]int{soft, hard}, [2]int{90, 100})
	soft, hard = p.FitSessions(999_000, 1_000_000)
	fixture.Equal(t, hard, 4096-reservedFiles-100)
	fixture.Equal(t, soft < hard, true)
}
