package multinode

import (
	"net/http"
	"testing"

	"concordat/node/tools/develop/sandbox"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// stopNode ends a node as an operator does, and returns what it logged about the quorum.
func (w *testService) stopNode(n *sandbox.Node) []string {
	w.Helper()
	w.expectCleanExit(n)
	return w.LogLines(n, "level=ERROR", "breaks the quorum")
}

func TestNodeWarnsWhenItsStopBreaksQuorum(t *testing.T) {
	w := startService(t, service.Options{Nodes: 3})
	backups := w.Backups()
	fixture.Equal(t, len(w.stopNode(backups[0])), 0, "errors of a node that leaves a quorum")
	fixture.Equal(t, len(w.stopNode(backups[1])), 1, "errors of the next one")
	w.WaitLogLine(backups[1], "1 of 3 voters would be left, and the quorum is 2")
}

const slowApp = `export function slow() {
  for (const start = Date.now(); Date.now() - start < 3200; );
  ccf.kv["t"].set(ccf.strToBuf("k"), ccf.strToBuf("v"));
  return {};
}`

// The script takes longer than the forwarding timeout, and the interface speaks HTTP/2.
func TestBackupWaitsForABusyPrimary(t *testing.T) {
	app := service.WriteApp(t, `{"endpoints":{"/slow":{"post":{"js_module":"m.js","js_function":"slow",
		"mode":"readwrite","authn_policies":["no_auth"],"forwarding_required":"always"}}}}`, slowApp)
	s := service.Start(t, service.Options{Nodes: 2, App: app,
		Adjust: func(_ int, config map[string]any) {
			for _, i := range service.Interfaces(config) {
				i.(map[string]any)["app_protocol"] = "HTTP2"
			}
		}})
	overHTTP2 := s.HTTP("", func(tr *http.Transport) { tr.ForceAttemptHTTP2 = true })
	service.Send(t, overHTTP2, http.MethodPost, s.Backups()[0].URL+"/app/slow", nil, "").Must(200)
}
