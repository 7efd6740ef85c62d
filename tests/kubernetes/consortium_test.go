//go:build integration

package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

// install is the manual's line, to which a test adds values.
const install = `helm upgrade --install ledger "$CHART" -n ledger -f kubernetes/values.yaml -f site.yaml `

// consortium is the three organisations of the manual.
type consortium struct {
	*group
	alice, bob, carol *site
	dave              *caller
}

func newConsortium(t *testing.T) *consortium {
	g := newGroup(t, "", "alice", "bob", "carol")
	c := &consortium{group: g, alice: g.sites[0], bob: g.sites[1], carol: g.sites[2]}
	c.runSection("## Prepare the cluster")
	for _, s := range g.sites { // the drain of a site takes the pods with this label
		s.run("echo 'podLabels: {example.com/owner: " + s.name + "}' >> site.yaml")
	}
	return c
}

func TestThreeOrganisations(t *testing.T) {
	c := newConsortium(t)
	c.carol.usesTemplate = true
	steps := blocks(t, "KUBERNETES.md", "## Install the chart")
	c.runBlocks(steps[:len(steps)-1]...) // the last step needs the founder's terminal to have ended
	c.runBlocks(steps[len(steps)-1])
	c.awaitHealth()
	c.dave = c.deployApp()
	c.runSection("## Check a release")
	c.checkKeys()
	c.dave.during(func() {
		c.configure()
		c.breakAndRepair()
		c.drain()
	})
	c.upgrade()
	c.loseOneVolume()
	c.checkRecoveries(0)
	c.dave.check()

	c.alice.run(deleteAllPods)
	c.runSection("## When pods or volumes are lost")
	c.checkRecoveries(1)
	c.dave.check()

	c.loseAllVolumes()
	c.runSection("### Recover from the backup")
	c.awaitHealth()
	c.checkRecoveries(2)
	c.dave.check()
	c.runSection("## Check a release")
	c.checkKeys()
	c.alice.run(`set -a; . ./store.env
		concordat backup restore s3://backups/ledger ../restored --s3-endpoint https://s3.example.com
		concordat ledger verify ../restored/ledger --service-cert ca_cert.pem`)
}

// checkRecoveries checks how often the service has lost its quorum.
func (c *consortium) checkRecoveries(want int) {
	c.t.Helper()
	got := c.alice.run("concordat call /node/network --as dave | jq .recovery_count")
	fixture.Equal(c.t, strings.TrimSpace(got), fmt.Sprint(want), "recoveries")
}

// checkKeys checks that no member's key is in the cluster, and no node on a workstation.
func (c *consortium) checkKeys() {
	for _, s := range c.sites {
		s.run(`mkdir ../secret; cd ../secret
			for part in node follower; do
				kubectl -n ledger get secret ledger -o "jsonpath={.data.$part\.zip}" | base64 -d > $part.zip
				` + *tools + `/debian/bin/busybox unzip -p $part.zip > $part
			done`)
		// finds looks for the second line of a key's text, which no other key has.
		finds := func(key string) string {
			return `grep -rlF -- "$(sed -n 3p ` + key + `)" ../secret ` + *state + "/volumes"
		}
		fixture.Contains(c.t, s.run(finds("operator_privk.pem")), "../secret/node\n", s.volume("data-ledger-0"))
		for _, key := range []string{"member_privk.pem", "member_enc_privk.pem"} {
			fixture.Equal(c.t, s.run("test -s "+key+"; "+finds(key)+" || test $? = 1"), "", key)
		}
		s.run("rm -r ../secret")
		s.refuse("concordat up", "Kubernetes")
	}
}

func (c *consortium) configure() {
	const isJSON = "kubectl -n ledger logs ledger-0 -c node --tail 1 | jq -e .msg"
	c.bob.refuse(isJSON, "parse error")
	// The section ends with helm test, which must pass although a proposal waits for Bob's vote.
	c.startAt([]string{"carol"}, "concordat gov new trigger_snapshot --vote")()
	c.runSection("## Change the configuration")
	c.bob.run("concordat gov vote " + c.proposal)
	c.bob.run(isJSON)
}

// breakAndRepair breaks each part of Bob's release in turn.
func (c *consortium) breakAndRepair() {
	const test = "helm test ledger -n ledger"
	c.bob.run(install + "--set config.loging.format=Text")
	c.bob.await("kubectl -n ledger logs ledger-0 -c prepare | grep loging")
	c.bob.refuse(test, "ledger-test-node")
	c.runSection("### Repair a broken release")

	c.bob.run(install + "--set 'follower.flags={--mistyped}',backup.secret=mistyped")
	c.bob.await("kubectl -n ledger logs ledger-follower-0 -c follower | grep mistyped")
	c.bob.refuse(test+" --filter name=ledger-test-backup", "ledger-test-backup")
	c.bob.refuse(test+" --filter name=ledger-test-follower", "ledger-test-follower")
	c.bob.run(install + `
		kubectl -n ledger rollout status statefulset/ledger
		kubectl -n ledger rollout status statefulset/ledger-follower
		` + test)
}

// drain has Bob's pod evicted while Alice's worker is drained. His node must wait for hers.
func (c *consortium) drain() {
	c.awaitHealth()
	steps := blocks(c.t, "KUBERNETES.md", "## Drain a worker")
	c.runBlocks(steps[0])
	before := c.bob.get("pod/ledger-0", "{.metadata.uid}")
	drained := c.bob.start(strings.TrimPrefix(steps[0].Script, "# alice\n"))
	c.bob.run("kubectl -n ledger wait pod/ledger-0 --for=condition=Ready=false --timeout=5m")
	for i := range 10 { // without Bob's node, nothing would commit
		c.alice.run(fmt.Sprintf(`concordat call /app/notes/drain%d --as dave -X PUT -d '{"text": "a"}' \
			--url https://bob.example.com:8000 --save-receipt drain.json; rm drain.json; sleep 1`, i))
	}
	fixture.Equal(c.t, c.bob.get("pod/ledger-0", "{.metadata.uid}"), before, "Bob's pod")
	c.runBlocks(steps[1])
	drained()
	c.awaitHealth()
}

// upgrade has all organisations restart at the same moment, which only their nodes put in order.
func (c *consortium) upgrade() {
	c.build = next
	c.dave.during(func() { c.runSection("## Restart and upgrade") })
	for _, s := range c.sites {
		s.run("kubectl -n ledger rollout status statefulset/ledger-follower")
		fixture.Equal(c.t, s.get("pods ledger-0 ledger-follower-0", "{..containers[0].image}"),
			repository+":NEW "+repository+":NEW")
	}
	c.awaitHealth()
}

// loseOneVolume takes the founder's, whose pod must found no second service.
func (c *consortium) loseOneVolume() {
	before := c.alice.volume("data-ledger-0")
	c.alice.run(`kubectl -n ledger delete pvc data-ledger-0 --wait=false
		kubectl -n ledger delete pod ledger-0 --grace-period=1
		rm -r ` + before + `
		kubectl -n ledger rollout status statefulset/ledger`)
	c.awaitHealth()
	if c.alice.volume("data-ledger-0") == before {
		c.t.Fatal("the pod has the same volume")
	}
}

// awaitBackup waits until a scheduled backup has run that began after a time.
func (s *site) awaitBackup(after time.Time) {
	s.t.Helper()
	s.await(`kubectl -n ledger get jobs -o json | jq -e 'any(.items[].status;
		.startTime > "` + after.UTC().Format(time.RFC3339) + `" and .succeeded == 1)'`)
}

// loseAllVolumes waits for scheduled backups, and last for Alice's. It then destroys the
// volumes of all nodes and followers.
func (c *consortium) loseAllVolumes() {
	c.awaitHealth()
	began := time.Now()
	for _, s := range []*site{c.bob, c.carol} {
		s.awaitBackup(began)
		s.run(`kubectl -n ledger patch cronjob ledger-backup -p '{"spec": {"suspend": true}}'`)
		s.await(`kubectl -n ledger get jobs -o json | jq -e 'all(.items[].status; .active == null)'`)
	}
	c.dave.call()
	c.alice.awaitBackup(time.Now())
	var folders []string
	for _, s := range c.sites {
		folders = append(folders, s.volume("data-ledger-0"), s.volume("data-ledger-follower-0"))
	}
	for _, s := range c.sites {
		s.run("kubectl -n ledger delete pvc --all --wait=false")
	}
	c.alice.run(deleteAllPods + `
		rm -r ` + strings.Join(folders, " "))
	for _, s := range c.sites {
		s.awaitNewPod()
	}
	c.alice.refuse("concordat status", "not known to be open")
}

// deleteAllPods waits by the pods' ids. kubectl's own wait can miss the end of a pod whose
// successor has the same name, and then never returns.
const deleteAllPods = `list_pods() {
		kubectl get pods --all-namespaces -l example.com/owner -o jsonpath='{.items[*].metadata.uid}'
	}
	old=$(list_pods | tr ' ' '\n')
	kubectl delete pods --all-namespaces -l example.com/owner --grace-period=1 --wait=false
	while pods=$(list_pods); grep -qF "$old" <<<"$pods"; do sleep 0.3; done`

// TestATrial has one organisation install for a trial, with its backup on a volume and no
// way to its follower. It uninstalls and installs again, and then loses the node's volume.
func TestATrial(t *testing.T) {
	t.Parallel()
	g := newGroup(t, "alone-", "alice")
	s := g.sites[0]
	g.runSection("## Prepare the cluster")
	s.run(`sed -i 's/^backup:.*/backup: {onVolume: true}/' site.yaml
		concordat init member alice
		concordat init service alice.card --platform virtual --address alice.example.com:8000
		concordat kubernetes export --namespace ledger --no-follower-address
		kubectl apply -f kubernetes/secret.yaml
		` + install + `
		concordat join service.invitation --wait
		concordat kubernetes export
		kubectl apply -f kubernetes/secret.yaml`)
	s.run(blocks(t, "DEPLOY.md", "## Deploy your app")[0].Script) // her vote decides
	dave := &caller{site: s}
	dave.call()
	s.run("helm test ledger -n ledger")

	s.run(`helm uninstall ledger -n ledger --wait --cascade foreground
		` + install + `
		concordat status --wait`)
	dave.check()

	s.run(`helm test ledger -n ledger
		concordat backup run ../copy
		kubectl -n ledger delete pvc data-ledger-0 --wait=false
		kubectl -n ledger delete pod ledger-0 --grace-period=1`)
	s.awaitNewPod()
	steps := blocks(t, "KUBERNETES.md", "### Recover from the backup")
	steps[1].Script = "# alice\nconcordat recover approve ../copy --yes --accept SilentNodes\n"
	g.runBlocks(steps...)
	dave.check()
	s.run("helm test ledger -n ledger")
}

// awaitNewPod waits until the node runs on an empty volume.
func (s *site) awaitNewPod() {
	s.t.Helper()
	s.await("kubectl -n ledger get pod ledger-0 -o jsonpath={.status.phase} | grep Running")
}
