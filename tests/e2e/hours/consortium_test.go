//go:build integration

package hours

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/robustness/oplog"
	"concordat/tests/service"
	"concordat/tests/wan"
	"concordat/tests/wan/wantest"
)

var names = []string{"alice", "bob", "carol", "dave", "erin"}

const (
	// The processes of the first two organisations are never ended, so that a leak can add up.
	survivors = 2
	majority  = 3

	defaultLink = "100mbit,80ms"
	// smallestBudget lets a node's caches fill in the first hour. Until then they look like leaks.
	smallestBudget = "GOMEMLIMIT=256MiB"
	// Only the primary's history cache fills, so it must be full soon after an election.
	historyCacheSize = "256KB"
)

type organisation struct {
	*orgs.Org
	site *wan.Site
}

func (o organisation) member(t *testing.T) *client.Member {
	return fixture.Must(client.LoadMember(o.Path("member_cert.pem"), o.Path("member_privk.pem")))(t)
}

type consortium struct {
	t       *testing.T
	orgs    []organisation
	members []organisation // all, until the rival is expelled
	link    wan.Link
	records records
	random  *rand.Rand
	start   time.Time
	// starts has how often each process should have started by now.
	starts map[string]int

	// probe is the user that writes during the rival's acts.
	probe    *user
	actsDone int
	// copiedAt is no earlier than the end of the rival's copy of its disk.
	copiedAt ledger.TxID
}

func (c *consortium) honest() []organisation { return c.orgs[:rivalIndex] }

func (c *consortium) elapsed() time.Duration { return time.Since(c.start) }

func found(t *testing.T, dir records, random *rand.Rand) *consortium {
	c := &consortium{t: t, records: dir, random: random, starts: map[string]int{}}
	c.link = fixture.Must(wan.ParseLink(cmp.Or(os.Getenv("LINKS"), defaultLink)))(t)
	fixture.Check(t, os.MkdirAll(dir.path(processesDir), 0o755))
	network := wantest.Attached(t)
	list := orgs.New(t, names...)
	for _, o := range list {
		site := wantest.Add(t, network, c.link)
		o.Address, o.Launch = site.HostPort(8000), site.Start
		c.orgs = append(c.orgs, organisation{o, site})
	}
	c.members = c.orgs
	alice := c.orgs[0]
	orgs.Found(t, orgs.By(list...), orgs.WithStart(func(o *orgs.Org) {
		founder := c.orgs[slices.Index(list, o)]
		c.shrinkHistoryCache(founder)
		c.startUp(founder)
	}))
	// If the run is interrupted, the link leads to a ledger by which it can be judged.
	fixture.Check(t, os.Symlink(alice.Path("follower/ledger"), dir.path(ledgerDir)))
	c.checkConfined()
	c.deployApp()
	c.awaitWell(t, alice)
	return c
}

// checkConfined refuses the plain engine, which a bare `go test` links, wherever there is another.
func (c *consortium) checkConfined() {
	for _, o := range c.orgs {
		var report nodeapi.SelfReport
		node := o.Client()
		fixture.Check(c.t, node.GetJSON(c.t.Context(), "/node/health", &report))
		node.Close()
		if report.UnconfinedEngine && runtime.GOARCH == "amd64" {
			c.t.Fatalf("the node of %s has the plain JavaScript engine: use make hours", o.Name)
		}
	}
}

func (c *consortium) shrinkHistoryCache(o organisation) {
	path := o.Path("node/config.json")
	var config map[string]any
	fixture.Decode(c.t, fixture.File(c.t, path), &config)
	config["historical_cache_soft_limit"] = historyCacheSize
	fixture.Write(c.t, path, fixture.Encode(c.t, config))
}

// startUp runs `concordat up`, whose log and samples go to the records.
func (c *consortium) startUp(o organisation) {
	log := fixture.Must(openToAppend(c.records.path(processesDir, o.Name+".log")))(c.t)
	c.t.Cleanup(func() { fixture.NoError(c.t, log.Close()) })
	o.Launch = func(cmd *exec.Cmd) error {
		cmd.Stdout = io.MultiWriter(cmd.Stdout, log)
		cmd.Stderr = cmd.Stdout
		cmd.Env = append(cmd.Env, smallestBudget,
			recordsEnv+"="+string(c.records), organisationEnv+"="+o.Name)
		return o.site.Start(cmd)
	}
	o.StartUp()
	o.Launch = o.site.Start
	for _, role := range roles {
		c.starts[processName(o.Name, role)]++
	}
}

// deployApp deploys the registers, and switches erasure on so that backups can report. It registers
// two users for each organisation: a customer with a key of its own, and the member as a bank.
func (c *consortium) deployApp() {
	alice := c.orgs[0]
	fixture.Check(c.t, os.CopyFS(alice.Path("../app"), os.DirFS("testdata/app")))
	alice.Run("concordat gov new set_js_app --app ../app --add-to ../app.json").Exits(0)
	for _, o := range c.orgs {
		o.Run("concordat keygen --name user").Exits(0)
		o.Run("concordat gov new set_user --cert user_cert.pem --add-to ../app.json").Exits(0)
		o.Run("concordat gov new set_user --cert member_cert.pem --add-to ../app.json").Exits(0)
	}
	alice.Run("concordat gov new set_erasure --add-to ../app.json").Exits(0)
	c.pass(c.t, "propose ../app.json")
}

// runEpisode runs a subtest, so that a failure ends only this episode.
func (c *consortium) runEpisode(e *episode, run func(*testing.T)) {
	e.Begin = c.elapsed()
	e.Failed = !c.t.Run(fmt.Sprint(e.Begin.Round(time.Second), " ", e.Name), run)
	e.End = c.elapsed()
	fixture.NoError(c.t, c.records.add(episodesFile, e))
}

// proposals are arguments of `concordat gov new`.
var proposals = []string{
	"trigger_snapshot",
	"trigger_ledger_rekey",
	"set_js_app --app ../app",
	renewCertificates,
}

const renewCertificates = "set_all_nodes_certificate_validity --days 90"

func (c *consortium) runVote(proposal string) {
	c.runEpisode(&episode{Name: "members pass " + strings.Fields(proposal)[0]}, func(t *testing.T) {
		// A deployment must change the app, or nodes would have nothing to compile and to drop.
		fixture.Write(t, c.orgs[0].Path("../app/src/app.js"),
			fmt.Sprintf("%s// %s\n", fixture.File(t, "testdata/app/src/app.js"), c.elapsed()))
		c.pass(t, "new "+proposal)
	})
}

var printedProposal = regexp.MustCompile(`(?m)^([0-9a-f]{64}) .*\(transaction ([\d.]+), committed\)`)

// pass has a random majority without the rival propose and accept.
func (c *consortium) pass(t *testing.T, propose string) { c.passAfter(t, propose, func(string) {}) }

// passAfter is pass with a step between the proposer's ballot and the others. It returns the id of
// the proposal.
func (c *consortium) passAfter(t *testing.T, propose string, step func(string)) (proposal string) {
	line, out := "concordat gov "+propose+" --vote", ""
	for _, i := range c.random.Perm(len(c.honest()))[:majority] {
		out = c.orgs[i].On(t).Run(line).Exits(0).Out
		printed := printedProposal.FindStringSubmatch(out)
		if printed == nil {
			t.Fatalf("%s names no committed proposal:\n%s", line, out)
		}
		id := fixture.Must(ledger.ParseTxID(printed[2]))(t)
		for _, o := range c.members { // no member types faster than a node replicates
			node := o.On(t).Client()
			poll(t, "the node of "+o.Name+" has the ballot", func() error {
				return node.WaitCommitted(t.Context(), id)
			})
		}
		if proposal == "" {
			proposal = printed[1]
			step(proposal)
		}
		line = "concordat gov vote " + proposal
	}
	fixture.Contains(t, out, "Accepted")
	return proposal
}

const (
	pollInterval = time.Second
	// healTimeout covers the minute for which a crashed node waits for its seat.
	healTimeout = 4 * time.Minute
)

func poll(t *testing.T, what string, step func() error) {
	t.Helper()
	deadline := time.Now().Add(healTimeout)
	for err := step(); err != nil; err = step() {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not in %s: %v", what, healTimeout, err)
		}
		time.Sleep(pollInterval)
	}
}

// awaitWell waits until the members' nodes serve, and some organisations have nothing to do.
func (c *consortium) awaitWell(t *testing.T, asking ...organisation) {
	for _, o := range c.members {
		node := o.On(t).Client()
		poll(t, "the node of "+o.Name+" serves", func() error {
			a, err := node.Do(t.Context(), "GET", "/node/ready/app", nil, nil)
			if err != nil {
				return err
			}
			return a.Err()
		})
	}
	alive := fmt.Sprintf("%d of %[1]d alive", len(c.members))
	for _, o := range asking {
		poll(t, "the status of "+o.Name+" is well", func() error {
			r := o.On(t).Run("concordat status")
			if r.Code != 0 || !strings.Contains(r.Out, alive) {
				return fmt.Errorf("it exits with %d:\n%s%s", r.Code, r.Out, r.Errs)
			}
			return nil
		})
	}
}

// pids returns the ids that a process has had, the present one last.
func (c *consortium) pids(t *testing.T, process string) []int {
	return readLines[int](t, c.records.path(processesDir, process+".pids"))
}

// checkStarts notices a process that ended by itself, which `up` has started again.
func (c *consortium) checkStarts(t *testing.T) {
	for process, want := range c.starts {
		if got := len(c.pids(t, process)); got != want {
			t.Errorf("%s has started %d times, want %d", process, got, want)
			c.starts[process] = got
		}
	}
}

func (c *consortium) findPrimary(t *testing.T) (index int) {
	poll(t, "a node is the primary", func() error {
		for i, o := range c.members {
			if saysPrimary(t.Context(), o.On(t).Client()) {
				index = i
				return nil
			}
		}
		return errors.New("none says so")
	})
	return index
}

func (c *consortium) lastCommitted(t *testing.T) ledger.TxID {
	var commit struct {
		ID string `json:"transaction_id"`
	}
	primary := c.orgs[c.findPrimary(t)].On(t).Client()
	fixture.Check(t, primary.GetJSON(t.Context(), "/node/commit", &commit))
	return fixture.Must(ledger.ParseTxID(commit.ID))(t)
}

// awaitFollowers waits until each member's follower has all that is committed now.
func (c *consortium) awaitFollowers(t *testing.T) {
	last := c.lastCommitted(t)
	for _, o := range c.members {
		poll(t, fmt.Sprint("the follower of ", o.Name, " remembers ", last), func() error {
			s, err := memdir.In(o.Path("follower")).Status()
			if err != nil {
				return err
			}
			if id, _ := ledger.ParseTxID(s.Remembered); id.Seqno < last.Seqno || len(s.Alerts) > 0 {
				return fmt.Errorf("it remembers %q, with the alerts %v", s.Remembered, s.Alerts)
			}
			return nil
		})
	}
	c.checkStarts(t)
}

// keepLedger stops all processes, and copies a follower's ledger to the records. That ledger must
// verify, and the other followers must have the same.
func (c *consortium) keepLedger() {
	for _, o := range c.orgs {
		o.Node.Signal(os.Interrupt)
	}
	for _, o := range c.orgs {
		o.Node.WaitExit()
	}
	alice, kept := c.orgs[0], c.records.path(ledgerDir)
	fixture.Check(c.t, os.Remove(kept))
	fixture.Check(c.t, os.CopyFS(kept, os.DirFS(alice.Path("follower/ledger"))))
	service.Verify(c.t, alice.Path("ca_cert.pem"), kept)
	first := fixture.Must(oplog.ReadLedger(kept))(c.t)
	for _, o := range c.orgs[1:] {
		other := fixture.Must(oplog.ReadLedger(o.Path("follower/ledger")))(c.t)
		fixture.NoError(c.t, oplog.SamePrefix(first, other), o.Name)
	}
}
