package cmdutil

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"concordat/node/client/profile"
	"concordat/tests/fixture"
)

func TestTheAddressOfASuccessorHidesNoneOfTheProfile(t *testing.T) {
	t.Chdir(t.TempDir())
	p := &profile.Profile{URLs: []string{"https://old:1"}, ServiceCert: "ca_cert.pem"}
	fixture.Check(t, p.Write(profile.FolderFile))
	for more, want := range map[string]string{
		"":                       "https://new:1 https://old:1",
		"--service-cert new.pem": "https://new:1 https://old:1",
		"--profile none":         "https://new:1",
	} {
		a, c := &App{Env: func(string) string { return "" }}, new(cobra.Command)
		new(ServiceFlags).AddFlags(c, a.Env)
		fixture.Check(t, c.ParseFlags(strings.Fields("--url https://new:1 "+more)))
		fixture.Equal(t, strings.Join(commandLine{a, c}.listKnownURLs(), " "), want, more)
	}
}
