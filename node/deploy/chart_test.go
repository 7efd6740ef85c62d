// Package deploy has what installs concordat: packages, a container image, and a chart for
// Kubernetes. Its tests use the tools that install them. It is a module of its own, so that the
// product does not depend on these tools.
package deploy

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// namespace demands the strictest of Kubernetes' standards for pods.
const namespace = `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ledger",
	"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`

// TestChart installs the chart as docs/KUBERNETES.md says. A real API server must accept all of it,
// and the pods that the controller would make. A node must accept its configuration.
func TestChart(t *testing.T) {
	concordat, err := filepath.Abs("../../bin/concordat")
	if err != nil {
		t.Fatal(err)
	}
	chart, err := filepath.Abs("chart")
	if err != nil {
		t.Fatal(err)
	}
	c := startCluster(t)
	c.mustRun(t, namespace, "kubectl", "create", "-f", "-")
	c.mustRun(t, "", "helm", "lint", "--strict", "--kube-version=1.34.0", chart,
		"--set=service.certificate=-----BEGIN CERTIFICATE-----")
	page, err := os.ReadFile("../../docs/KUBERNETES.md")
	if err != nil {
		t.Fatal(err)
	}
	script := strings.NewReplacer("node/deploy/chart", chart, "concordat keygen",
		concordat+" keygen", "concordat gov", concordat+" gov",
		"kubectl create namespace ledger\n", "") // it is there, with its demands
	for i, block := range shellBlocks(string(page)) {
		if strings.Contains(block, "rollout status") { // needs machines
			c.writeFile(t, "service_cert.pem", c.mustRun(t, "", "cat", "alice_cert.pem"))
			continue
		}
		c.mustRun(t, "", "bash", "-ec", script.Replace(block))
		t.Logf("block %d ran", i)
		c.checkPod(t, concordat)
		c.checkOperator(t)
	}
	for _, values := range []string{"values-snp.yaml", "values-sgx.yaml"} {
		c.mustRun(t, "", "helm", "upgrade", "ledger", chart, "--namespace", "ledger",
			"--reuse-values",
			"--values", filepath.Join(chart, values))
		c.checkPod(t, "")
		c.checkFolder(t, values == "values-sgx.yaml")
	}
}

// checkFolder checks that a confidential node finds its files inside its folder, and that an
// enclave is stopped by the PID file that it writes.
func (c *cluster) checkFolder(t *testing.T, sgx bool) {
	t.Helper()
	get := func(kind, path string) string {
		return c.mustRun(t, "", "kubectl", "-n", "ledger", "get", kind, "ledger", "-o", "jsonpath="+path)
	}
	folder, command, preStop, pidFile := "/data", `["/usr/bin/concordat-node"]`, "", ""
	if sgx {
		folder, command, pidFile = "/data/node", "", "node.pid"
		preStop = `["/usr/bin/concordat","enclave","stop","/data/node/node.pid"]`
	}
	for path, want := range map[string]string{
		`volumeMounts[?(@.name=="data")].mountPath`:   folder,
		`volumeMounts[?(@.name=="config")].mountPath`: folder + "/config",
		"args[1]": "--config=config/config.json", "command": command,
		"lifecycle.preStop.exec.command": preStop,
	} {
		if got := get("statefulset", "{.spec.template.spec.containers[0]."+path+"}"); got != want {
			t.Errorf("%s is %q, want %q", path, got, want)
		}
	}
	config := get("configmap", `{.data.config\.json}`)
	if strings.Contains(config, `"/`) || !strings.Contains(config, `"config/service_cert.pem"`) ||
		!strings.Contains(config, `"pid_file": "`+pidFile+`"`) {
		t.Errorf("want relative paths and the PID file %q: %s", pidFile, config)
	}
}

// shellBlocks returns the shell blocks of a page.
func shellBlocks(page string) (list []string) {
	for _, part := range strings.Split(page, "```sh\n")[1:] {
		block, _, _ := strings.Cut(part, "```")
		list = append(list, block)
	}
	return list
}

// checkPod checks the pod that the StatefulSet describes, and the configuration of the node in it.
func (c *cluster) checkPod(t *testing.T, concordat string) {
	t.Helper()
	var set struct {
		Spec struct{ Template map[string]any }
	}
	text := c.mustRun(t, "", "kubectl", "-n", "ledger", "get", "statefulset", "ledger", "-o",
		"json")
	if err := json.Unmarshal([]byte(text), &set); err != nil {
		t.Fatal(err)
	}
	pod := set.Spec.Template
	pod["apiVersion"], pod["kind"] = "v1", "Pod"
	pod["metadata"].(map[string]any)["name"] = "ledger-0"
	spec := pod["spec"].(map[string]any)
	create := func() error {
		text, err := json.Marshal(pod)
		if err != nil {
			return err
		}
		_, err = c.run(string(text), "kubectl", "-n", "ledger", "create",
			"--dry-run=server", "-f", "-")
		return err
	}
	// The controller adds the claimed volume.
	spec["volumes"] = append(spec["volumes"].([]any), map[string]any{
		"name": "data", "persistentVolumeClaim": map[string]any{"claimName": "data-ledger-0"},
	})
	if err := create(); err != nil {
		t.Error(err)
	}
	spec["hostNetwork"] = true
	if err := create(); err == nil || !strings.Contains(err.Error(), "violates PodSecurity") {
		t.Errorf("a pod with the machine's network: %v", err)
	}
	if concordat != "" {
		c.checkConfig(t, concordat, spec["containers"].([]any)[0].(map[string]any)["args"].([]any))
	}
}

func (c *cluster) checkConfig(t *testing.T, concordat string, args []any) {
	t.Helper()
	c.writeFile(t, "config.json", c.mustRun(t, "", "kubectl", "-n", "ledger", "get", "configmap",
		"ledger",
		"-o", `jsonpath={.data.config\.json}`))
	line := []string{concordat, "node", "--config=config.json", "--check"}
	for _, a := range args {
		if set := strings.ReplaceAll(a.(string),
			"$(POD_NAME)", "ledger-0"); strings.HasPrefix(set, "--set=") {
			line = append(line, set)
		}
	}
	if out := c.mustRun(t, "", line...); len(line) != 7 || !strings.Contains(out, "is valid") {
		t.Errorf("%q: %s", line, out)
	}
}

// checkOperator checks that the files which the configuration names have the operator's certificate
// and key.
func (c *cluster) checkOperator(t *testing.T) {
	t.Helper()
	get := func(kind, name, path string) string {
		return c.mustRun(t, "", "kubectl", "-n", "ledger", "get", kind, name, "-o",
			"jsonpath="+path)
	}
	var config struct{ Operator map[string]string }
	var secret struct {
		Name  string
		Items []struct{ Key, Path string }
	}
	if err := errors.Join(
		json.Unmarshal([]byte(get("configmap", "ledger", `{.data.config\.json}`)), &config),
		json.Unmarshal([]byte(get("statefulset", "ledger", "{..sources[*].secret}")), &secret),
	); err != nil {
		t.Fatal(err)
	}
	mounted := map[string]string{}
	for _, item := range secret.Items {
		mounted["/etc/concordat/"+item.Path] = get("secret", secret.Name,
			"{.data."+strings.ReplaceAll(item.Key, ".", `\.`)+"}")
	}
	for key, file := range map[string]string{
		"certificate_file": "operator_cert.pem", "private_key_file": "operator_privk.pem",
	} {
		if mounted[config.Operator[key]] != c.mustRun(t, "", "base64", "-w0", file) {
			t.Errorf("operator.%s, %q, is not %s", key, config.Operator[key], file)
		}
	}
}
