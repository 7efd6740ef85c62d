package cli

import (
	"net"
	"os"
	"syscall"
	"testing"

	"concordat/tests/fixture"
)

// TestServiceManagerNotifications: a node tells its service manager when it serves and when it
// ends. An error that each start would meet again has an exit code of its own then, and only then.
func TestServiceManagerNotifications(t *testing.T) {
	t.Chdir(t.TempDir())
	states := fixture.Must(net.ListenUnixgram("unixgram",
		&net.UnixAddr{Name: "manager", Net: "unixgram"}))(t)
	defer states.Close()
	managed := map[string]string{"NOTIFY_SOCKET": "manager"}

	runCLI(t, "keygen", "--name", "m", "--enc-key").Exits(exitOK)
	constitution := runCLI(t, "gov", "constitution").Out
	const config = `{"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:0"},
		"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:0"}}},
		"command": {"type": "Start", "start": {"constitution_files": ["c.js"],
			"members": [{"certificate_file": "m_cert.pem", "encryption_public_key_file": "m_enc_pubk.pem"}]}}}`
	fixture.Tree(t, ".", map[string]string{"c.js": constitution, "config.json": config})

	ended := make(chan int, 1)
	go func() {
		got := runCLIWithEnv(t, managed, "node", "--config", "config.json")
		ended <- got.Code
		// for a test that still waits for another state
		_, _ = states.WriteTo([]byte("ended: "+got.Errs), states.LocalAddr())
	}()
	if got := readNotification(t, states); got != "READY=1" {
		t.Fatalf("the manager was told %q", got)
	}
	fixture.Check(t, syscall.Kill(os.Getpid(), syscall.SIGTERM))
	fixture.Equal(t, readNotification(t, states), "STOPPING=1", "the manager was told")
	fixture.Equal(t, <-ended, exitOK, "exit code")

	for _, c := range []struct {
		set, want string
	}{
		{"ledger.chunk_size=1MB", "already holds files of a service"},
		{"ledger.chunk_sise=1MB", "unknown key"},
	} {
		for code, env := range map[int]map[string]string{78: managed, exitError: nil} {
			runCLIWithEnv(t, env, "node", "--config", "config.json", "--set", c.set).Exits(code).
				PrintsStderr(c.want)
		}
	}
}

func readNotification(t *testing.T, states *net.UnixConn) string {
	t.Helper()
	b := make([]byte, 4096)
	n := fixture.Must(states.Read(b))(t)
	return string(b[:n])
}
