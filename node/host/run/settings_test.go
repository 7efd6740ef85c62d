package run

import (
	"net"
	"os"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

func TestAHugeConfigurationIsRefused(t *testing.T) {
	file := fixture.Save(t, "config.json", "")
	fixture.Check(t, os.Truncate(file, 1<<30))
	fixture.Contains(t, runMain(t, "manager", "-c", file).Exits(exitPermanent).Errs, "is over")
}

func TestDuplicateKeys(t *testing.T) {
	var keys []string
	for _, i := range findDuplicateKeys([]byte(`{"a":{"b":1,"c":[{"b":1e999},{"b":2}],"b":[]},"a":0}`)) {
		keys = append(keys, i.Key)
	}
	fixture.SlicesEqual(t, keys, []string{"the first a.b", "the first a"})
}

func TestARepeatedOverrideIsNamed(t *testing.T) {
	overrides, repeated, err := parseOverrides([]string{"a=1", "b=1", "b=1", "a=2"})
	fixture.Check(t, err)
	fixture.Equal(t, overrides["a"], "2")
	fixture.Equal(t, len(repeated), 1)
	fixture.Equal(t, repeated[0].Key, "the first --set a")
}

func TestAForbiddenPortIsPermanent(t *testing.T) {
	p := &Process{Getenv: func(string) string { return "manager" }}
	for errno, want := range map[error]int{syscall.EACCES: exitPermanent, syscall.EADDRINUSE: 1} {
		fixture.Equal(t, exitCode(p.classifyStartError(&net.OpError{Op: "listen", Err: errno})),
			want)
	}
}
