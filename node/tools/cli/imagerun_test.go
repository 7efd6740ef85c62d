package cli

import (
	"io"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

func TestImageDiskAndRunRefuseBadFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"disk d --size 1MB":         "--size",
		"disk d --address 10.0.0.4": "--address: want",
		"disk d --gateway router":   "--gateway",
		"disk d --dns ::1":          "--dns: want",
		"disk d --mtu 1":            "--mtu: want",
		"run i":                     "the data disk",
		"run i -- d":                "the data disk",
		"run i d --memory 1MB":      "--memory",
		"run i d --cpus 0":          "--cpus",
		"run i d --publish 8000":    "--publish",
	} {
		args := strings.Fields("image " + line)
		fixture.Command(t, args, func(out, errs io.Writer) int {
			return Program{Name: "concordat"}.Main(args, Stdio{In: strings.NewReader(""), Out: out, Err: errs},
				func(string) string { return "" })
		}).Exits(2).PrintsStderr(want)
	}
}
