package deploy

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
)

// cluster is a folder and an environment for programs. That of startCluster has Kubernetes' real
// API server and its controller of StatefulSets, on loopback, with no machine behind them.
type cluster struct {
	dir string
	env []string
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	requirePrograms(t, "helm", "kubectl", "kube-apiserver", "kube-controller-manager", "etcd")
	c := &cluster{dir: t.TempDir()}
	// No other variable is passed on: some would lead Helm to another cluster.
	c.env = []string{
		"PATH=" + os.Getenv("PATH"), "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig"),
		"HOME=" + c.dir,
		"GOGC=400",
	}
	store, peer, port := ports.Address(t), ports.Address(t), ports.Address(t)
	c.startDaemon(t, "etcd", "--data-dir=etcd", "--listen-client-urls=http://"+store,
		"--advertise-client-urls=http://"+store, "--listen-peer-urls=http://"+peer,
		"--initial-advertise-peer-urls=http://"+peer, "--initial-cluster=default=http://"+peer)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	c.writeFile(t, "accounts.pem", string(pem.EncodeToMemory(&pem.Block{
		Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key),
	})))
	token := rand.Text()
	c.writeFile(t, "tokens.csv", token+",admin,1,system:masters\n")
	c.writeFile(t, "kubeconfig", fmt.Sprintf(`{"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
		"clusters": [{"name": "c", "cluster": {"server": "https://%s", "insecure-skip-tls-verify": true}}],
		"users": [{"name": "u", "user": {"token": %q}}]}`, port, token))
	_, number, _ := net.SplitHostPort(port)
	server := c.startDaemon(t, "kube-apiserver", "--etcd-servers=http://"+store, "--cert-dir=certs",
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+number,
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16",
		"--service-account-issuer=https://kubernetes.default",
		"--service-account-key-file=accounts.pem",
		"--service-account-signing-key-file=accounts.pem",
		"--enable-priority-and-fairness=false", "--watch-cache=false",
		"--authorization-mode=RBAC", "--token-auth-file=tokens.csv",
		"--disable-admission-plugins=ServiceAccount")
	awaitReady(t, server, "https://"+port+"/readyz", token)
	c.startDaemon(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0",
		"--leader-elect=false", "--controllers=statefulset", "--flex-volume-plugin-dir=plugins")
	return c
}

// requirePrograms ends a test that lacks a program.
func requirePrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			fixture.Missing(t, name+": `make deploy` installs what it can")
		}
	}
}

func (c *cluster) writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// startDaemon runs a program until the test ends. The context that it returns ends with the
// program, and has its error as cause.
func (c *cluster) startDaemon(t *testing.T, name string, args ...string) context.Context {
	t.Helper()
	log, err := os.CreateTemp(c.dir, filepath.Base(name)+"-*.log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close() // the process has its own handle
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = c.dir, c.env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // if the test is killed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	running, ended := context.WithCancelCause(context.Background())
	go func() { ended(cmd.Wait()) }()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-running.Done()
		if text, err := os.ReadFile(log.Name()); err == nil && t.Failed() {
			t.Logf("the end of %s's log:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
	return running
}

// awaitReady polls until an address responds with success, or the server has ended.
func awaitReady(t *testing.T, server context.Context, url, token string) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // a certificate that it just made
	}}
	defer client.CloseIdleConnections()
	for server.Err() == nil {
		req, err := http.NewRequestWithContext(server, http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("authorization", "Bearer "+token)
		if resp, err := client.Do(req); err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode/100 == 2 {
				return
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	t.Fatal("the server ended before it was ready")
}

// run runs a client with an input, and returns its output.
func (c *cluster) run(input string, args ...string) (string, error) {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdin = c.dir, c.env, strings.NewReader(input)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, &errs)
	}
	return out.String(), nil
}

func (c *cluster) mustRun(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := c.run(input, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
