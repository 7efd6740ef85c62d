package deploy

import (
	"fmt"
	"strings"

	"concordat/tests/fixture"
)

// export makes an organisation's values as the manual does, and returns the arguments of Helm.
func (r *release) export() string {
	r.do(`concordat init member alice
		concordat init service alice.card --platform virtual --address alice.example.com:8000
		concordat kubernetes export --namespace ledger --no-follower-address`)
	return " ledger node/deploy/chart --namespace ledger -f kubernetes/values.yaml " +
		"--set backup.onVolume=true "
}

const usualValues = `
imagePullSecrets: [{name: registry}]
commonLabels: {team: ledger, app.kubernetes.io/name: other}
podLabels: {mesh: "off"}
podAnnotations: {example.com/cost: ledger}
priorityClassName: high
runtimeClassName: sandbox
podSecurityContext: {runAsUser: null, fsGroup: 1000}
securityContext: {runAsGroup: 1000}
external: {annotations: {example.com/internal: "true"}, loadBalancerSourceRanges: [10.0.0.0/8]}
image: {tag: 20261226}
config: {node_data_json_file: $(HOME)}
`

// testUsualValues checks that each of them reaches the objects that it is meant for.
func testUsualValues(r *release) {
	r.writeFile(r.t, "usual.yaml", usualValues)
	args := r.export() + "-f usual.yaml "
	r.do("helm template" + args + "| kubectl create --dry-run=client -o json -f - > objects.json")
	query := func(filter string) string {
		return strings.TrimSpace(r.do("jq -cs '" + filter + "' objects.json"))
	}
	const pods = `[.[] | .spec.jobTemplate.spec.template // .spec.template // select(.kind == "Pod")]`
	for filter, want := range map[string]string{
		`map(.metadata | [.namespace, .labels.team]) | unique`: `[["usual","ledger"]]`,
		pods + ` | map(.metadata.labels["app.kubernetes.io/name"]) | sort`: `["concordat","concordat-backup",` +
			`"concordat-follower","concordat-test","concordat-test","concordat-test"]`,
		pods + ` | map(.metadata | [.labels.team, .labels.mesh, .annotations["example.com/cost"]]) | unique`: `[["ledger","off","ledger"]]`,
		pods + ` | map(.spec | [.imagePullSecrets[].name, .priorityClassName]) | unique`:                     `[["registry","high"]]`,
		pods + ` | map(.spec.securityContext | [.runAsUser, .fsGroup, .runAsNonRoot]) | unique`:              `[[null,1000,true]]`,
		pods + ` | map(.spec | .containers[], .initContainers[]? | .securityContext |
			[.runAsGroup, .readOnlyRootFilesystem]) | unique`: `[[1000,true]]`,
		pods + ` | map(.spec.containers[].image) | unique`: `["concordat:20261226"]`,
		pods + ` | map(.spec.runtimeClassName // empty)`:   `["sandbox"]`,
		`.[] | select(.metadata.name == "ledger-0") |
			[.metadata.annotations[], .spec.loadBalancerSourceRanges[]]`: `["true","10.0.0.0/8"]`,
		`[.. | strings | select(startswith("--overrides"))]`: `["--overrides={\"node_data_json_file\":\"$$(HOME)\"}"]`,
	} {
		fixture.Equal(r.t, query(filter), want, filter)
	}

	// The API server and the namespace's standard must take them, and Helm adds nothing of its own.
	r.do(`kubectl create priorityclass high --value 1
		echo '{"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "sandbox"},
			"handler": "runc"}' | kubectl create -f -
		helm template` + args + `| kubectl create --dry-run=server --warnings-as-errors -f -
		helm install` + args + `
		diff -B <(helm get manifest ledger --namespace ledger) <(helm template --skip-tests` + args + ")")

	fixture.Contains(r.t, r.do("helm template"+args+"--set monitor.enabled=true,monitor.labels.release=prom "+
		"--set monitor.tlsConfig.keySecret.name=reader --show-only templates/monitor.yaml"),
		"kind: PodMonitor", "release: prom", "serverName: alice.example.com", "key: ca_cert.pem",
		"name: reader", "path: /node/metrics", "name: ledger-follower", "port: metrics")
	fixture.Contains(r.t, r.do("helm template"+args+"--set monitor.enabled=true "+
		"--show-only templates/follower.yaml"),
		`CONCORDAT_METRICS, value: ":8501"`, "name: metrics, containerPort: 8501", "concordat/keys")
}

// testRefusals gives the chart values that would make a release which cannot work.
func testRefusals(r *release) {
	args := r.export()
	for values, reason := range map[string]string{
		"organisation.namespace=other":                               "in the namespace other",
		"organisation.release=other":                                 "for the release other",
		"organisation.peerPort=8000":                                 "different ports",
		"organisation.host=null":                                     "host",
		"replicas=3":                                                 "'replicas' not allowed",
		"founding.constitution=text":                                 "'founding' not allowed",
		"storage.storageClass=fast":                                  "'storageClass' not allowed",
		"deviceGroups[0]=sgx_prv":                                    "deviceGroups/0",
		"quoteProvider.pccs_url=https://pccs.example":                "pccs_url",
		"backup.onVolume=false":                                      "set backup.place to a store elsewhere",
		"backup.place=/backup":                                       "backup/place",
		"backup.place=s3://a":                                        "needs backup.endpoint",
		"backup.place=s3://a,backup.endpoint=https://s3.example.com": "needs backup.secret",
		"backup.place=az://ledger":                                   "needs backup.secret",
		"terminationGracePeriodSeconds=10":                           "terminationGracePeriodSeconds",
		"follower.replicas=2":                                        "'replicas' not allowed",
	} {
		r.refuse("helm template"+args+"--set "+values, reason)
	}
	r.refuse("helm template ledger node/deploy/chart", "concordat kubernetes export")
	r.do("helm lint --strict --kube-version=1.34.0 node/deploy/chart -f kubernetes/values.yaml " +
		"--namespace ledger --set organisation.release=test-release,backup.onVolume=true")
	azure := r.do("helm template" + args + "--set backup.place=az://ledger/a,backup.secret=azure")
	fixture.Contains(r.t, azure, `"az://ledger/a"`, `secretRef: {name: "azure"`)
	fixture.Equal(r.t, strings.Contains(azure, "AWS_"), false)
	kinds := r.do("helm template" + args + "--set follower.enabled=false,backup.enabled=false " +
		"| sed -n 's/^kind: //p' | sort | xargs")
	fixture.Equal(r.t, kinds, "NetworkPolicy Pod Service Service Service StatefulSet\n")
}

// testEnclavePod checks what an organisation's node gets on SGX.
func testEnclavePod(r *release) {
	const address = "https://pccs.example/sgx/certification/v4/"
	const warning = "may make no quote"
	args := r.export() + "-f node/deploy/chart/values-sgx.yaml "
	fixture.Contains(r.t, r.do("helm install --dry-run=client"+args), warning)
	notes := r.do("helm install" + args + "--set 'deviceGroups={108}'" +
		" --set terminationGracePeriodSeconds=90,quoteProvider.pccs_url=" + address)
	fixture.Equal(r.t, strings.Contains(notes, warning), false, notes)
	r.awaitPod()
	for path, want := range map[string]string{
		"{..supplementalGroups}":                           "[108]",
		"{.metadata.annotations.concordat/quote-provider}": fmt.Sprintf(`{"pccs_url":%q}`, address),
		"{.spec.containers[0].volumeMounts[*].mountPath}":  "/data/node /tmp /etc/sgx_default_qcnl.conf",
		"{.spec.containers[0].args[2]}":                    "--set=consensus.drain_timeout=70s",
		"{..preStop.exec.command}":                         `["/usr/bin/concordat","enclave","stop","/data/node/node.pid","--timeout=90s"]`,
	} {
		fixture.Equal(r.t, r.get("pod/ledger-0", path), want, path)
	}
}

// testSNPPod checks that a node on SEV-SNP runs the program without the tools, with its device.
func testSNPPod(r *release) {
	r.do("helm install" + r.export() + "-f node/deploy/chart/values-snp.yaml")
	r.awaitPod()
	fixture.Equal(r.t, r.get("pod/ledger-0", "{.spec.containers[0].command}{..preStop}"),
		`["/usr/bin/concordat-node"]`)
	fixture.Contains(r.t, r.get("pod/ledger-0", "{.spec.containers[0].resources.limits}"), "sev-guest")
}
