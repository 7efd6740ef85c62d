// Package deploy has what installs concordat: packages, a container image, and a chart for
// Kubernetes. Its tests use the tools that install them. It is a module of its own, so that the
// product does not depend on these tools.
package deploy

import (
	"fmt"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/revision"
)

// TestChart checks what Kubernetes makes of the chart's values, with no kubelet: tests/kubernetes
// has one.
func TestChart(t *testing.T) {
	c := startCluster(t)
	for name, test := range map[string]func(*release){
		"usual": testUsualValues, "refusals": testRefusals, "enclave": testEnclavePod,
		"snp": testSNPPod, "previous": testPreviousRelease, "unconverted": testUnconvertedRelease,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newRelease(t, c))
		})
	}
}

// testPreviousRelease installs the previous release's chart with what its program exports, and
// upgrades to this chart. The API server refuses that if a field has changed that may not.
func testPreviousRelease(r *release) {
	root, commit := absolute(r.t, "../.."), revision.Newest().Commit
	program := fixture.Must(revision.Build(root, commit, "./node/cmd/concordat"))(r.t)
	r.do(fmt.Sprintf(`%[1]q init member alice
		%[1]q init service alice.card --address alice.example.com:8000
		%[1]q kubernetes export --namespace ledger
		git -C %[2]q archive --prefix=previous/ %[3]s:node/deploy/"chart" | tar -x
		kubectl create -f kubernetes/secret.yaml
		helm install ledger ./previous --namespace ledger -f kubernetes/values.yaml`,
		program, root, commit))
	const identity = "{.metadata.uid} {.spec.replicas}"
	before := r.get("statefulset/ledger", identity)
	r.refuse(upgrade+"--reuse-values", "backup.onVolume=true")
	r.do(upgrade + "--reuse-values --set backup.onVolume=true")
	r.do(upgrade + "-f kubernetes/values.yaml --set backup.onVolume=true")
	fixture.Equal(r.t, r.get("statefulset/ledger", identity), before)
}

// unconvertedChart stands for the charts up to 0.5.0, whose releases have no organisation. It has
// values of theirs that this chart does not know, and lacks those that came later.
var unconvertedChart = map[string]string{
	"Chart.yaml": "{apiVersion: v2, name: concordat, version: 0.5.0}",
	"values.yaml": `{replicas: 3, existingFolder: false, service: {certificate: ""},
		founding: {members: {}}, external: {domain: ""}, admissionPolicy: {enabled: true}}`,
	"templates/nodes.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: nodes}}",
}

// testUnconvertedRelease checks that this chart leaves such a release alone, and names the step.
func testUnconvertedRelease(r *release) {
	fixture.Tree(r.t, r.dir+"/old", unconvertedChart)
	r.do("helm install ledger ./old --namespace ledger --set replicas=5")
	for _, flags := range []string{
		"", "--reuse-values", "--reset-values", "--reset-then-reuse-values", "-f old/values.yaml",
		"--set existingFolder=true", "--set organisation=null",
	} {
		r.refuse(upgrade+flags, "first convert it with chart 0.7.0")
	}
	r.refuse("helm upgrade"+r.export()+"--reuse-values", "'replicas'")
	fixture.Equal(r.t, r.do("helm history ledger --namespace ledger -o json | jq length"), "1\n")
	fixture.Equal(r.t, r.get("configmap/nodes", "{.metadata.name}"), "nodes")
}
