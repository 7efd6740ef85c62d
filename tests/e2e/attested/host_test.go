//go:build integration

// host_test.go tests what the host of a measured node can do with its arguments and configuration.

package attested

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// onSNP makes the nodes of a test run on SEV-SNP, and returns their settings for attestation. The
// file of endorsements is outside the nodes' folders, as on Azure.
func onSNP(t *testing.T) map[string]any {
	t.Setenv(measurementEnv, "code")
	endorsements := fixture.Save(t, "endorsements", simdevice.New(t, "").File())
	return map[string]any{"platform": "SNP", "snp_endorsements_file": endorsements}
}

// joinConfig returns the configuration of a node that would join, if there were a service.
func joinConfig(attestation map[string]any) map[string]any {
	config := service.Config(map[string]any{
		"type": "Join", "join": map[string]any{"target_rpc_address": "127.0.0.1:0"},
	})
	config["attestation"] = attestation
	return config
}

func TestOnlyAVirtualNodeReportsRequests(t *testing.T) {
	dir := t.TempDir()
	events := fixture.Must(os.Create(filepath.Join(dir, "events")))(t)
	defer events.Close()
	const refusal = "only a node on the virtual platform reports its requests"
	for want, attestation := range map[string]map[string]any{
		refusal:                            onSNP(t),
		"command.service_certificate_file": {"platform": "Virtual"}, // gets further, and lacks it
	} {
		fixture.Write(t, filepath.Join(dir, "config.json"), fixture.Encode(t, joinConfig(attestation)))
		node := service.Command(t, "dev", "node", "--config", "config.json", "--events", "3")
		node.Dir, node.ExtraFiles = dir, []*os.File{events}
		out, _ := node.CombinedOutput()
		fixture.Equal(t, node.ProcessState.ExitCode(), 1, "exit code:", string(out))
		fixture.Contains(t, out, want)
	}
}

// A node publishes its data file to everybody.
func TestNoPathLeavesTheFolderOfANode(t *testing.T) {
	h := simdevice.NewHost(t)
	private := fixture.Save(t, "private.json", `"of the machine"`)
	for _, attestation := range []map[string]any{onSNP(t), {"platform": "TDX", "pccs_url": h.URL}} {
		if attestation["platform"] == "TDX" {
			t.Setenv(tdxHostEnv, strconv.Itoa(simdevice.NewModule)+" "+h.URL)
		}
		dir := t.TempDir()
		fixture.Check(t, os.Symlink(private, filepath.Join(dir, "link.json")))
		for _, name := range []string{private, "link.json"} {
			config := joinConfig(attestation)
			config["node_data_json_file"] = name
			node := service.Launch(t, service.Binary(t), dir, config)
			fixture.Fails(t, node.WaitEnd(), "exit status 1")
			fixture.Contains(t, node.Log(),
				"node_data_json_file: "+name+" leads out of the node's folder", "move or mount it below")
		}
	}
}

func TestAManagerDoesNotRestartANodeWithAPathOutside(t *testing.T) {
	config := joinConfig(onSNP(t))
	config["ledger"] = map[string]any{"directory": "../ledger"}
	t.Setenv("NOTIFY_SOCKET", "manager")
	node := service.Launch(t, service.Binary(t), t.TempDir(), config)
	fixture.Fails(t, node.WaitEnd(), "exit status 78")
}

// countDeviceUses counts the lines of a log that tell one use of the machine.
func countDeviceUses(log, use string) int { return strings.Count(log, tracePrefix+use+"\n") }

// The node seals the first ledger secret and that of a rekey, and shows its evidence. For all of
// that it uses the machine only before it serves, and leaves no device open.
func TestTheMachineIsUsedOnlyAtTheStart(t *testing.T) {
	w := fixture.Must(tryStartService(t, 1, onSNP(t), func(config map[string]any) {
		service.ConfigObject(config, "output_files")["sealed_ledger_secret_location"] = "sealed"
	}))(t)
	node := w.Leader()
	w.Pass(service.Action{Name: "trigger_ledger_rekey"})
	service.Wait(t, "two sealed secrets", func() bool {
		files, _ := filepath.Glob(filepath.Join(node.Dir, "sealed", "*.sealed.json"))
		return len(files) == 2
	})
	var quote any
	w.Get(node, "/node/quotes/self", &quote)

	before, after, _ := strings.Cut(w.NodeLog(node), "node started")
	if countDeviceUses(before, "key") != 1 || countDeviceUses(before, "report") == 0 ||
		countDeviceUses(before, "open") != countDeviceUses(before, "close") ||
		strings.Contains(after, tracePrefix) {
		t.Errorf("want one key, and each use before the start:\n%s", w.NodeLog(node))
	}
}

// SIGQUIT makes Go print all stacks and the registers. The node seals nothing, so it has no key.
func TestACrashShowsTheHostNothing(t *testing.T) {
	t.Setenv("GOTRACEBACK", "system")
	w := startService(t, 1, onSNP(t))
	node := w.Leader()
	pid := fixture.Must(strconv.Atoi(string(fixture.File(t, node.Dir, "node.pid"))))(t)
	fixture.Check(t, syscall.Kill(pid, syscall.SIGQUIT))
	service.Wait(t, "the end of the node", func() bool { return !node.Alive() })
	fixture.Fails(t, node.Err(), "exit status 2")
	log := w.NodeLog(node)
	fixture.Contains(t, log, "node started")
	if strings.Contains(log, "goroutine ") || countDeviceUses(log, "key") != 0 {
		t.Errorf("the log has a stack, or a key was derived:\n%s", log)
	}
}
