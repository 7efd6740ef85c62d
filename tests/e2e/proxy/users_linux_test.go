//go:build integration

package proxy

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestLocalServersAdmitOnlyTheirOwnUserAndTheNamedOnes(t *testing.T) {
	other := service.OtherUsersClient(t)
	s := service.Start(t, service.Options{Nodes: 1, App: writeApp(t, "")})
	u, node := newUser(t, s), s.Leader().URL
	named := fmt.Sprint("--listen-users ", service.OtherUser)
	for _, c := range []struct{ line, method, path string }{
		{"proxy --as user0 --url " + node, "POST", "/app/plain"},
		{"backup serve " + t.TempDir(), "GET", "/ledger/"},
		{"follow " + node + " --allow virtual --into copy", "HEAD", "/feed"},
	} {
		for flags, want := range map[string]int{
			"": 403, named + "1": 403, named: 200, "--listen-users any": 200,
		} {
			server := u.startAt(c.line+" "+flags, regexp.MustCompile(`(?:at |url=)(http://[\d.:]+)\D`))
			status := func(from *http.Client) int {
				request := fixture.Must(http.NewRequest(c.method, server.url+c.path, nil))(t)
				request.Close = true
				response := fixture.Must(from.Do(request))(t)
				response.Body.Close()
				return response.StatusCode
			}
			fixture.Equal(t, status(other), want, c.line, flags)
			fixture.Equal(t, status(http.DefaultClient), 200, c.line, flags)
			if want == 403 && strings.HasPrefix(c.line, "backup") { // a node logs only the status
				service.Wait(t, "the log names the flag", func() bool {
					return strings.Contains(server.log.String(), named)
				})
			}
			server.cmd.Process.Kill()
			server.cmd.Wait()
		}
	}
	u.startProxy("--url "+node).send("GET", "/app/count", "").Must(200).Contains(`"n":6`)
}
