package deploy

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/tests/manual"
	"concordat/tests/revision"
)

// release is a release of the chart, called ledger, with a namespace, machines and a folder of its
// own. Its methods stand in for the kubelets, and act only when a test calls them.
type release struct {
	*cluster
	t         *testing.T
	namespace string
	chart     string
}

// pod is what the tests read of a pod.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Annotations                  map[string]string
	}
	Spec struct {
		NodeName   string
		Containers []container
		Volumes    []struct{ Projected struct{ Sources []source } }
	}
	Status struct {
		Conditions []struct{ Type, Status, Message string }
	}
}

func newRelease(t *testing.T, c *cluster, machines int) *release {
	t.Helper()
	own := *c
	own.dir, own.env = t.TempDir(), slices.Clone(c.env)
	own.env[0] = "PATH=" + absolute(t, "../../bin") + ":" + os.Getenv("PATH")
	r := &release{&own, t, strings.ToLower(filepath.Base(t.Name())), absolute(t, "chart")}
	// The strictest of Kubernetes' standards for pods.
	r.call("POST", "/api/v1/namespaces", fmt.Sprintf(`{"metadata": {"name": %q,
		"labels": {"pod-security.kubernetes.io/enforce": "restricted"}}}`, r.namespace), nil)
	for i := range machines {
		r.addMachine(i)
	}
	for i := range 5 { // a volume can go to any machine of this release
		r.call("POST", "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata": {"name": "%[1]s-%[2]d"},
			"spec": {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOncePod"],
				"csi": {"driver": "none", "volumeHandle": "%[1]s-%[2]d"},
				"claimRef": {"namespace": %[1]q, "name": "data-ledger-%[2]d"},
				"nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions":
					[{"key": "release", "operator": "In", "values": [%[1]q]}]}]}}}}`, r.namespace, i), nil)
	}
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

func (r *release) addMachine(i int) {
	r.call("POST", "/api/v1/nodes", fmt.Sprintf(`{"metadata": {"name": "%[1]s-%[2]d",
		"labels": {"kubernetes.io/hostname": "%[1]s-%[2]d", "release": %[1]q}},
		"status": {"capacity": {"cpu": "64", "memory": "1Ti", "pods": "99"}}}`, r.namespace, i), nil)
}

// call sends a request that must succeed. NS in the path is the release's namespace.
func (r *release) call(method, path, body string, into any) {
	r.t.Helper()
	if status, text := r.request(method, path, body); status/100 != 2 {
		r.t.Fatalf("%s %s: %s", method, path, text)
	} else if into != nil {
		if err := json.Unmarshal(text, into); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *release) request(method, path, body string) (status int, text []byte) {
	r.t.Helper()
	path = strings.Replace(path, "NS", "namespaces/"+r.namespace, 1)
	req, err := http.NewRequest(method, r.url+path, strings.NewReader(body))
	if err != nil {
		r.t.Fatal(err)
	}
	req.Header.Set("authorization", "Bearer "+r.token)
	if method == "PATCH" {
		req.Header.Set("content-type", "application/strategic-merge-patch+json")
	}
	resp, err := r.client.Do(req)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	if text, err = io.ReadAll(io.LimitReader(resp.Body, 1<<24)); err != nil {
		r.t.Fatal(err)
	}
	return resp.StatusCode, text
}

var manualNamespace = regexp.MustCompile(`(-n |--namespace |namespaces/)ledger\b`)

// try runs lines as the manual has them, but for this release.
func (r *release) try(lines string) (string, error) {
	lines = strings.NewReplacer("node/deploy/chart", r.chart, `"$CHART"`, r.chart,
		".ledger.svc", "."+r.namespace+".svc", "kubectl create namespace ledger\n", "").Replace(lines)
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

// manual returns lines of the manual of 0.5.0, which must work with every later chart.
func (r *release) manual(heading string) (blocks []string) {
	r.t.Helper()
	page := manual.Page{Text: r.mustRun(r.t, "", "git", "-C", absolute(r.t, "../.."), "show",
		revision.Fifth+":docs/KUBERNETES.md")}
	for _, step := range page.Section(r.t, "## "+heading).Steps() {
		blocks = append(blocks, step.Script)
	}
	return blocks
}

// upgrade begins a line that changes values.
const upgrade = "helm upgrade ledger node/deploy/chart --namespace ledger --reuse-values "

// install makes the manual's two revisions, with a certificate that is no service's, and returns
// when all three pods are ready.
func (r *release) install() {
	r.t.Helper()
	r.do(r.manual("Install the chart")[0] + upgrade + "--set-file service.certificate=alice_cert.pem")
	r.runPods(3)
}

// await polls until a condition holds. The limit only ends a test that has failed.
func (r *release) await(what string, holds func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("waited in vain for %s: %s", what,
				r.do("kubectl -n ledger get pods,pvc,pdb -o wide"))
		}
	}
}

func (r *release) pods() []pod {
	r.t.Helper()
	var list struct{ Items []pod }
	r.call("GET", "/api/v1/NS/pods", "", &list)
	return list.Items
}

// placePods removes the pods that were told to stop, and waits until n are on machines.
func (r *release) placePods(n int) (pods []pod) {
	r.t.Helper()
	r.await(fmt.Sprint(n, " pods on machines"), func() bool {
		pods = r.pods()
		placed := 0
		for _, p := range pods {
			if p.Metadata.DeletionTimestamp != "" {
				r.call("DELETE", "/api/v1/NS/pods/"+p.Metadata.Name+"?gracePeriodSeconds=0", "", nil)
			} else if p.Spec.NodeName != "" {
				placed++
			}
		}
		return placed == n && len(pods) == n
	})
	return pods
}

// runPods waits until n pods are on machines, and makes them ready.
func (r *release) runPods(n int) {
	r.t.Helper()
	for _, p := range r.placePods(n) {
		r.setReady(p.Metadata.Name, "True")
	}
	r.awaitHealthy(n)
}

func (r *release) setReady(name, status string) {
	r.t.Helper()
	r.call("PATCH", "/api/v1/NS/pods/"+name+"/status", `{"status": {"phase": "Running", "conditions":
		[{"type": "Ready", "status": "`+status+`", "lastTransitionTime": "2020-01-01T00:00:00Z"}]}}`, nil)
}

// awaitHealthy waits until the disruption budget counts n pods.
func (r *release) awaitHealthy(n int) {
	r.t.Helper()
	r.await(fmt.Sprint(n, " healthy pods"), func() bool {
		var budget struct{ Status struct{ CurrentHealthy int } }
		r.call("GET", "/apis/policy/v1/NS/poddisruptionbudgets/ledger", "", &budget)
		return budget.Status.CurrentHealthy == n
	})
}

// living returns the UIDs of the pods that were not told to stop, by name, after the controller has
// acted on the StatefulSet as it is.
func (r *release) living() map[string]string {
	r.t.Helper()
	r.await("the controller", func() bool {
		var set struct {
			Metadata struct{ Generation int }
			Status   struct{ ObservedGeneration int }
		}
		r.call("GET", "/apis/apps/v1/NS/statefulsets/ledger", "", &set)
		return set.Status.ObservedGeneration == set.Metadata.Generation
	})
	uids := map[string]string{}
	for _, p := range r.pods() {
		if p.Metadata.DeletionTimestamp == "" {
			uids[p.Metadata.Name] = p.Metadata.UID
		}
	}
	return uids
}

// keepsPods runs lines that must stop no pod. They must succeed, or be refused for the reason.
func (r *release) keepsPods(lines, reason string) {
	r.t.Helper()
	before := r.living()
	if reason == "" {
		r.do(lines)
	} else {
		r.refuse(lines, reason)
	}
	if after := r.living(); !maps.Equal(before, after) {
		r.t.Fatalf("%s: of the pods %v, these are left: %v", lines, before, after)
	}
}

// awaitPolicy waits until the API server has loaded the admission policy.
func (r *release) awaitPolicy() {
	r.t.Helper()
	r.call("GET", "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/concordat."+
		r.namespace+".ledger", "", nil)
	r.await("the admission policy", func() bool {
		status, _ := r.request("PATCH", "/apis/apps/v1/NS/statefulsets/ledger?dryRun=All",
			`{"spec": {"replicas": 0}}`)
		return status != http.StatusOK
	})
}

// get returns a field of an object.
func (r *release) get(object, path string) string {
	r.t.Helper()
	return r.mustRun(r.t, "", "kubectl", "-n", r.namespace, "get", object, "-o", "jsonpath="+path)
}
