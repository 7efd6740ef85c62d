package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// release is a release of the chart, called ledger, with a namespace and a folder of its own.
type release struct {
	*cluster
	t         *testing.T
	namespace string
}

func newRelease(t *testing.T, c *cluster) *release {
	t.Helper()
	own := *c
	own.dir, own.env = t.TempDir(), slices.Clone(c.env)
	own.env[0] = "PATH=" + absolute(t, "../../bin") + ":" + os.Getenv("PATH")
	r := &release{&own, t, strings.ToLower(filepath.Base(t.Name()))}
	r.mustRun(t, "", "kubectl", "create", "namespace", r.namespace)
	// The strictest of Kubernetes' standards for pods.
	r.mustRun(t, "", "kubectl", "label", "namespace", r.namespace,
		"pod-security.kubernetes.io/enforce=restricted")
	return r
}

func absolute(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var manualNamespace = regexp.MustCompile(`(-n |--namespace )ledger\b`)

// try runs lines as the manual has them, but for this release.
func (r *release) try(lines string) (string, error) {
	lines = strings.ReplaceAll(lines, "node/deploy/chart", absolute(r.t, "chart"))
	return r.run("", "bash", "-eo", "pipefail", "-c", manualNamespace.ReplaceAllString(lines, "${1}"+r.namespace))
}

func (r *release) do(lines string) string {
	r.t.Helper()
	out, err := r.try(lines)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

// refuse runs lines that must fail for a reason.
func (r *release) refuse(lines, reason string) {
	r.t.Helper()
	if _, err := r.try(lines); err == nil || !strings.Contains(err.Error(), reason) {
		r.t.Errorf("%s: want a refusal with %q, got %v", lines, reason, err)
	}
}

// upgrade begins a line that changes values.
const upgrade = "helm upgrade ledger node/deploy/chart --namespace ledger "

// awaitPod waits for the node's pod. Only a pod that the namespace's standard admits is made.
func (r *release) awaitPod() {
	r.t.Helper()
	r.do("kubectl -n ledger wait pod/ledger-0 --for=create --timeout=2m")
}

// get returns a field of an object.
func (r *release) get(object, path string) string {
	r.t.Helper()
	return r.mustRun(r.t, "", "kubectl", "-n", r.namespace, "get", object, "-o", "jsonpath="+path)
}
