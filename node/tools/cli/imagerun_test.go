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
		"disk d --size 1MB":       "--size",
		"disk d --ip 10.0.0.4":    "--ip: want",
		"disk d --gateway router": "--gateway",
		"disk d --dns ::1":        "--dns: want",
		"disk d --mtu 1":          "--mtu: want",
		"run i":                   "the data disk",
		"run i -- d":              "the data disk",
		"run i d --ram 1MB":       "--ram",
		"run i d --cpus 0":        "--cpus",
		"run i d --publish 8000":  "--publish",

		"disk d --ntp a:b":                      "--ntp: want",
		"disk d --ntp=":                         "--ntp is empty",
		"disk d --ntp a --ip 10.0.0.4/24":       "--ntp: the machine has no name server",
		"disk d --for=":                         "--for is empty",
		"disk d --for tdx":                      "want azure or google",
		"disk d\x1b --for azure":                "cannot be printed",
		"disk d --for azure --size 2041GB":      "--size: want at most 2040GB",
		"disk d --for google --size 2049GB":     "--size: want at most 2048GB",
		"disk d --for azure --mtu 1501":         "--mtu: want",
		"disk d --for google --mtu 1299":        "--mtu: want",
		"disk d --for azure --gateway 10.0.0.2": "has it at 10.0.0.1",
		"disk d --for azure --ip ::1/24":        "--ip: want",
		"disk d --for azure --ip 10.0.0.3/24":   "keeps the first 4",
		"disk d --for azure --ip 10.0.0.15/29":  "the last 1",
		"disk d --for google --ip 10.0.0.9/29":  "keeps the first 2",
		"disk d --for google --ip 10.0.0.14/29": "the last 2",
		"disk d --for google --ip 10.0.0.4/32":  "/8 to /29",
		"disk d --for google --ip 10.0.0.4/0":   "/8 to /29",
	} {
		args := strings.Fields("image " + line)
		fixture.Command(t, args, func(out, errs io.Writer) int {
			return Program{Name: "concordat"}.Main(args, Stdio{In: strings.NewReader(""), Out: out, Err: errs},
				func(string) string { return "" })
		}).Exits(2).PrintsStderr(want)
	}
}
