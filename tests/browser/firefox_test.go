package browser

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// visitorScript does in the page what a person does, and tells the server what came of it.
const visitorScript = `import { call } from "./shared/ui.js";
const see = async (text) => {
  while (!document.body.innerText.includes(text)) await new Promise((go) => setTimeout(go, 50));
};
await see("Is this ledger genuine?");
const cert = document.getElementById("cert");
cert.value = %q;
cert.dispatchEvent(new Event("input"));
await new Promise((go) => setTimeout(go));
document.querySelector("button.main").click();
await see("Verified, but written on the virtual platform");
location.hash = "#/tx/2.159";
await see("+// tail");
fetch("seen", { method: "POST", body: JSON.stringify(await call("overview")) });
`

// firefoxPrefs send whatever Firefox asks other machines by itself to the test's server.
const firefoxPrefs = `user_pref("network.proxy.type", 1);
user_pref("network.proxy.http", "127.0.0.1");
user_pref("network.proxy.http_port", %[1]d);
user_pref("network.proxy.ssl", "127.0.0.1");
user_pref("network.proxy.ssl_port", %[1]d);
user_pref("network.proxy.allow_bypass", false);
user_pref("network.proxy.failover_direct", false);
user_pref("network.trr.mode", 5);
user_pref("network.dns.disablePrefetch", true);
user_pref("network.captive-portal-service.enabled", false);
user_pref("network.connectivity-service.enabled", false);
user_pref("datareporting.policy.dataSubmissionEnabled", false);
`

// TestFirefoxReportsTheSame verifies a published ledger in the other engine of browsers.
func TestFirefoxReportsTheSame(t *testing.T) {
	firefox, err := exec.LookPath("firefox-esr")
	if err != nil {
		fixture.Missing(t, "firefox-esr")
	}
	from := fixture.Dir(t, "ccf-services", "solo_js")
	dir, cert := buildSite(t, from+"/ledger"), fixture.File(t, from+"/common/service_cert.pem")
	index := filepath.Join(dir, "index.html")
	fixture.Write(t, index, append(fixture.File(t, index),
		`<script type="module" src="visitor.js"></script>`...))
	fixture.Write(t, filepath.Join(dir, "visitor.js"), fmt.Sprintf(visitorScript, cert))
	mux, seen := http.NewServeMux(), make(chan []byte, 1)
	mux.Handle("GET 127.0.0.1/", http.FileServer(http.Dir(dir)))
	mux.HandleFunc("POST 127.0.0.1/seen", func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body) // a part of it would differ
		seen <- text
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	profile := t.TempDir()
	fixture.Write(t, filepath.Join(profile, "user.js"),
		fmt.Sprintf(firefoxPrefs, server.Listener.Addr().(*net.TCPAddr).Port))
	c := exec.Command(firefox, "--headless", "--no-remote", "--profile", profile, server.URL)
	c.Env, c.SysProcAttr = append(c.Environ(), "HOME="+profile), &syscall.SysProcAttr{Setpgid: true}
	fixture.Check(t, c.Start())
	t.Cleanup(func() { syscall.Kill(-c.Process.Pid, syscall.SIGKILL); c.Wait() })
	select {
	case text := <-seen:
		var got map[string]any
		fixture.Check(t, json.Unmarshal(text, &got))
		if want := nativeOverview(t, from+"/ledger", cert); !reflect.DeepEqual(got, want) {
			t.Errorf("Firefox says %v, this process %v", got, want)
		}
	case <-time.After(5 * pageTimeout):
		t.Error("Firefox showed no verdict, or not the transaction")
	}
}
