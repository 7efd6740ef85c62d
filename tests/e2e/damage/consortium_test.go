//go:build integration

package damage

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// consortium is the service of docs/DEPLOY.md with the built-in ledger, a model, a keyring, a
// backup and an archive.
type consortium struct {
	*testing.T
	orgs    []*orgs.Org
	clients []*client.Client // of the user Dave, for each node
	// root has the folders of all organisations and the backup. pristine has a copy of it.
	root, pristine string
	entries        []entry
	reopened       ledger.Seqno // a commit just after the recovery in its past, 0 for none
}

// entry is one of the built-in ledger.
type entry struct {
	ID       string `json:"transactionId"`
	Contents string `json:"contents"`
}

func (e entry) txID() ledger.TxID {
	id, _ := ledger.ParseTxID(e.ID) // append has formatted it
	return id
}

const (
	// rounds is the number of entries that each get a ledger file and a snapshot.
	rounds       = 4
	pollInterval = 200 * time.Millisecond
)

// found makes a service with a past, and cuts its power. Its oldest ledger files are in the backup
// alone. If recovered is set, the past has a power cut too.
func found(t *testing.T, recovered bool) *consortium {
	c := &consortium{T: t, orgs: orgs.New(t, "alice", "bob", "carol"), pristine: t.TempDir()}
	alice := c.orgs[0]
	c.root = filepath.Dir(alice.Dir)
	service.SkipAudit(t, c.root, "the sweep damages these")
	fixture.Check(t, os.Mkdir(filepath.Join(c.root, "backup"), 0o755))
	gateway := c.startGateway()
	c.foundService()
	c.addUserAndModel()
	c.pass("gov new set_erasure --grace 7d")
	for round := range rounds {
		c.append(fmt.Sprint("round ", round))
		if recovered && round == 1 {
			c.cutPower()
			c.start(c.orgs...)
			alice.Run("concordat status --wait").Exits(0)
			var commit struct {
				ID string `json:"transaction_id"`
			}
			fixture.Check(t, alice.Client().GetJSON(t.Context(), "/node/commit", &commit))
			c.reopened = fixture.Must(ledger.ParseTxID(commit.ID))(t).Seqno
		}
		c.snapshot()
		if round >= rounds-2 {
			c.poll("a backup", func() error { return failure(alice.Run("concordat backup run ../backup")) })
		}
	}
	c.append("not in the backup")
	for _, o := range c.orgs {
		service.Wait(t, "the node of "+o.Name+" removes old files", func() bool {
			files, _ := filepath.Glob(o.Path("node/ledger/*.committed"))
			return len(files) <= 2
		})
	}
	c.cutPower()
	gateway.Kill()
	copyFolder(t, c.root, c.pristine)
	return c
}

// foundService gives the nodes their settings through the environment.
func (c *consortium) foundService() {
	c.Setenv("CONCORDAT_FILES_CLEANUP__MAX_COMMITTED_LEDGER_CHUNKS", "2")
	c.Setenv("CONCORDAT_FILES_CLEANUP__MAX_SNAPSHOTS", "2")
	c.Setenv("CONCORDAT_FILES_CLEANUP__INTERVAL", "1s")
	orgs.Found(c, orgs.By(c.orgs...), orgs.WithFlags("--builtin ledger"))
}

func (c *consortium) addUserAndModel() {
	alice := c.orgs[0]
	alice.Run("concordat keygen --name dave").Exits(0)
	c.pass("gov new set_user --cert dave_cert.pem")
	model := filepath.Join(fixture.Root(c), "js-apps/loans/models/loan-risk.onnx")
	c.pass("model propose " + model + " --licence none --all-users")
	c.poll("the upload", func() error { return failure(alice.Run("concordat model upload " + model)) })
	c.connect()
}

func (c *consortium) connect() {
	dir := c.orgs[0].Dir
	dave := fixture.Must(client.Identity(fixture.File(c, dir, "dave_cert.pem"),
		fixture.File(c, dir, "dave_privk.pem")))(c)
	c.clients = nil
	for _, o := range c.orgs {
		node := fixture.Must(client.New(client.Options{
			URL: "https://" + o.Address, ServiceCert: fixture.File(c, dir, "ca_cert.pem"),
			Identity: dave,
		}))(c)
		c.Cleanup(node.Close)
		c.clients = append(c.clients, node)
	}
}

// pass has Alice propose, and Bob decide. After an election they begin again.
func (c *consortium) pass(line string) {
	c.poll(line, func() error {
		proposed := c.orgs[0].Run("concordat " + line + " --vote --accept EndpointOpened,BuiltinAppEnds --output id")
		if proposed.Code != 0 {
			return failure(proposed)
		}
		return failure(c.orgs[1].Run(fmt.Sprintf("concordat gov vote %s --accept EndpointOpened,BuiltinAppEnds --url https://%s",
			strings.TrimSpace(proposed.Out), c.orgs[0].Address)))
	})
}

// snapshot waits until each node has a snapshot after the newest entry. An election may lose it, so
// members vote again now and then.
func (c *consortium) snapshot() {
	var voted time.Time
	service.Wait(c, "each node has a snapshot", func() bool {
		if time.Since(voted) > service.Timeout/3 {
			c.pass("gov new trigger_snapshot")
			voted = time.Now()
		}
		return !slices.ContainsFunc(c.orgs, c.lacksSnapshot)
	})
}

func (c *consortium) lacksSnapshot(o *orgs.Org) bool {
	paths, _ := filepath.Glob(o.Path("node/snapshots/*.committed"))
	return !slices.ContainsFunc(paths, func(path string) bool {
		seqno, _ := file{path: path}.seqnos()
		return seqno > c.newest().Seqno
	})
}

func (c *consortium) newest() ledger.TxID { return c.entries[len(c.entries)-1].txID() }

// append commits an entry, once.
func (c *consortium) append(contents string) {
	header := http.Header{
		"Content-Type": {"application/json"}, "Idempotency-Key": {fmt.Sprint("e", len(c.entries))},
	}
	e := entry{Contents: contents}
	c.poll("an entry commits", func() error {
		a, err := c.clients[2].Do(c.Context(), http.MethodPost, "/app/transactions?waitForCommit=true",
			header, fixture.Encode(c, map[string]string{"contents": contents}))
		if err != nil {
			return err
		}
		if a.Status != http.StatusOK {
			return fmt.Errorf("%d %s", a.Status, a.Body)
		}
		return json.Unmarshal(a.Body, &e)
	})
	c.entries = append(c.entries, e)
}

var gatewayURL = regexp.MustCompile(`(http://127\.0\.0\.1:\d+)\D`)

// startGateway serves the backup to the nodes that start afterwards.
func (c *consortium) startGateway() *orgs.Process {
	gateway := c.orgs[0].Start("concordat backup serve ../backup --listen 127.0.0.1:0")
	service.Wait(c, "the gateway listens", func() bool {
		return gatewayURL.MatchString(gateway.Output())
	})
	c.Setenv("CONCORDAT_LEDGER__ARCHIVE_URL", gatewayURL.FindStringSubmatch(gateway.Output())[1])
	return gateway
}

func (c *consortium) start(list ...*orgs.Org) {
	for _, o := range list {
		o.StartNode()
		o.StartFollower()
	}
}

// cutPower kills the nodes. The followers stop first, once they have all entries.
func (c *consortium) cutPower() {
	for _, o := range c.orgs {
		c.poll("the follower of "+o.Name+" has all", func() error { return c.checkFollows(o) })
		o.Follower.Signal(os.Interrupt)
		o.Follower.WaitExit()
	}
	for _, o := range c.orgs {
		o.Node.Kill()
	}
}

func (c *consortium) checkFollows(o *orgs.Org) error {
	s, err := memdir.In(o.Path("follower")).Status()
	if err != nil {
		return err
	}
	if root, _ := ledger.ParseTxID(s.Remembered); root.Seqno < c.newest().Seqno {
		return fmt.Errorf("it remembers %q, with the alerts %v", s.Remembered, s.Alerts)
	}
	return nil
}

// reset returns the service for a subtest, with all folders as they were after the power cut.
func (c *consortium) reset(t *testing.T) *consortium {
	sub := &consortium{
		T: t, root: c.root, pristine: c.pristine, entries: slices.Clone(c.entries),
		reopened: c.reopened,
	}
	for _, o := range c.orgs {
		sub.orgs = append(sub.orgs, o.On(t))
	}
	fixture.Check(t, os.RemoveAll(c.root))
	copyFolder(t, c.pristine, c.root)
	sub.connect()
	return sub
}

func copyFolder(t *testing.T, from, to string) {
	fixture.Check(t, exec.Command("cp", "-a", from+"/.", to).Run())
}

// poll repeats a step until it works. It pauses, because a step may cost a process or a handshake.
func (c *consortium) poll(what string, step func() error) {
	c.Helper()
	service.RetryUntil(c, what, func() error {
		err := step()
		if err != nil {
			time.Sleep(pollInterval)
		}
		return err
	})
}

func failure(r fixture.CommandResult) error {
	if r.Code == 0 {
		return nil
	}
	return fmt.Errorf("exit code %d: %s%s", r.Code, r.Out, r.Errs)
}
