//go:build integration

package hours

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"concordat/ledger/keyring"
	"concordat/node/client"
	"concordat/node/nodeapi"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// rivalIndex is that of the last organisation, which works against the others as a member, a user
// and a host.
const rivalIndex = 4

// act is one thing that the rival does.
type act struct {
	name string
	// run returns what shows that the act took place. While the act is in force, it calls
	// rival.commitBeside.
	run func(rival) (evidence string)
	// isFault is set if the rival's node goes away, so that calls may fail. Other acts excuse none.
	isFault bool
}

// acts run in this order, because the harmful line stays until the old disk takes it away.
var acts = []act{
	{"the rival guesses invoices", rival.guessInvoices, false},
	{"the rival leads and stands still", rival.leadAndStandStill, true},
	{"the rival's configuration is harmful", rival.limitTransactions, true},
	{"the rival's ballot exhausts its budget", rival.castHungryBallot, false},
	{"the rival forges reports of a backup", rival.forgeReports, false},
	{"the rival starts from an old disk", rival.startFromOldDisk, true},
	{"the rival leads with a wrong clock", rival.leadWithWrongClock, false},
}

// lastActs end each run, in this order.
var lastActs = []act{
	{"the others expel the rival", rival.beExpelled, true},
	{"the expelled rival tries its key", rival.tryRevokedKey, false},
}

// rival is the rival during an act.
type rival struct{ victim }

func (c *consortium) runNextAct(lasts time.Duration) {
	c.runAct(acts[c.actsDone%len(acts)], lasts)
	c.actsDone++
}

func (c *consortium) runAct(a act, lasts time.Duration) {
	e := &episode{Name: a.name, IsFault: a.isFault}
	c.runEpisode(e, func(t *testing.T) {
		e.Evidence = a.run(rival{victim{c.orgs[rivalIndex], c, t, lasts}})
		t.Log(e.Evidence)
		if *duration > 0 {
			c.awaitWell(t, c.members...)
		} else {
			c.awaitWell(t, c.orgs[0])
		}
		c.checkStarts(t)
	})
}

// commitBeside waits until a write commits through the nodes of the other organisations.
func (r rival) commitBeside() {
	u := r.c.probe
	u.client = fixture.Must(r.c.connectTo(r.c.honest(), r.c.orgs[0], "user"))(r.t)
	defer u.client.Close()
	poll(r.t, "a write commits beside the rival", func() error {
		return u.record(writeBeside, u.swap).err()
	})
}

// connectAs returns a client of one node, with the member's key of an organisation.
func (r rival) connectAs(member, at organisation) *client.Client {
	node := fixture.Must(r.c.connectTo([]organisation{at}, member, "member"))(r.t)
	r.t.Cleanup(node.Close)
	return node
}

func (r rival) send(node *client.Client, method, path string, body []byte) *client.Answer {
	header := http.Header{"Content-Type": {"application/json"}}
	return fixture.Must(node.Do(r.t.Context(), method, path, header, body))(r.t, method, path)
}

func (r rival) expectStatus(a *client.Answer, status int) {
	r.t.Helper()
	fixture.Equal(r.t, a.Status, status, string(a.Body))
}

// guessInvoices asks for an invoice that another bank holds, tries to take it, and asks for one
// that no bank holds. The verdict judges these answers as it does those of the other banks.
func (r rival) guessInvoices() string {
	taken := r.c.currentInvoice()
	ask := func(bank int, name string, number int) string {
		u := &user{c: r.c, index: probeIndex, bankIndex: bank, trusted: r.c.probe.trusted}
		u.bank = fixture.Must(r.c.connectTo(r.c.honest(), r.c.orgs[bank], "member"))(r.t)
		defer u.bank.Close()
		a := u.record(name, func(ctx context.Context, a *answer) error {
			return u.callInvoice(ctx, a, number)
		})
		fixture.Check(r.t, a.err())
		return a.Got
	}
	ask(0, finance, taken)
	got := []string{
		ask(rivalIndex, checkInvoice, taken), ask(rivalIndex, finance, taken),
		ask(rivalIndex, checkInvoice, unusedInvoice),
	}
	fixture.SlicesEqual(r.t, got, []string{heldByOther, heldByOther, notFinanced})

	node := r.connectAs(r.organisation, r.c.orgs[0])
	r.expectStatus(r.send(node, "POST", "/app/expire", []byte("{}")), http.StatusUnauthorized)
	events := r.send(node, "GET", "/app/events", nil)
	fixture.Contains(r.t, events.Body, `"events":[]`) // the holder was warned, and no other bank
	r.commitBeside()
	return fmt.Sprintf("it learnt that the invoice %d is taken, and could not take it", taken)
}

// offerLead puts all other nodes on standby, and has the primary hand over. That leaves only the
// rival's node as a successor.
func (r rival) offerLead() (takeBack func()) {
	takeBack = func() {
		for _, o := range r.c.honest() {
			o.On(r.t).Run("concordat node standby --off").Exits(0)
		}
	}
	// The primary comes last, so that the lead does not pass from one of them to the next.
	for _, o := range r.c.beginningWith(r.c.findPrimary(r.t) + 1) {
		if o.Name != r.Name {
			o.On(r.t).Run("concordat node standby").Exits(0)
		}
	}
	if primary := r.c.findPrimary(r.t); primary != rivalIndex {
		r.c.orgs[primary].On(r.t).Run("concordat node handover") // it fails if no node may lead
	}
	return takeBack
}

func (r rival) checkLeads(want bool) error {
	if primary := r.c.findPrimary(r.t); (primary == rivalIndex) != want {
		return fmt.Errorf("the primary is at %s", names[primary])
	}
	return nil
}

// oldDisk is outside the rival's folder.
const oldDisk = "../old-disk"

// limitTransactions sets a limit under which a primary would refuse every write. It also uses the
// stop to copy the node's disk, which is still without that limit.
func (r rival) limitTransactions() string {
	const key = "ledger.max_transaction_size"
	path := r.Path("node/config.json")
	r.restartAfter(func() {
		out, err := exec.Command("cp", "-a", r.Path("node"), r.Path(oldDisk)).CombinedOutput()
		fixture.Check(r.t, err, string(out))
		var config map[string]any
		fixture.Decode(r.t, fixture.File(r.t, path), &config)
		service.ConfigObject(config, "ledger")["max_transaction_size"] = "100"
		fixture.Write(r.t, path, fixture.Encode(r.t, config))
	})
	r.c.copiedAt = r.c.lastCommitted(r.t)
	r.c.awaitWell(r.t)
	task := r.Name + " has to set " + key
	poll(r.t, "status names the key", func() error {
		if out := r.c.orgs[0].On(r.t).Run("concordat status").Out; !strings.Contains(out, task) {
			return fmt.Errorf("it says:\n%s", out)
		}
		return nil
	})
	defer r.offerLead()()
	poll(r.t, "another node leads", func() error { return r.checkLeads(false) })
	r.commitBeside()
	return "status said that " + task + ", and that node did not get the lead"
}

func (r rival) startFromOldDisk() string {
	r.restartAfter(func() {
		fixture.Check(r.t, os.Rename(r.Path("node"), r.Path(oldDisk+".new")))
		fixture.Check(r.t, os.Rename(r.Path(oldDisk), r.Path("node")))
		fixture.Check(r.t, os.RemoveAll(r.Path(oldDisk+".new")))
	})
	r.commitBeside()
	last, node := r.c.lastCommitted(r.t), r.On(r.t).Client()
	fixture.Equal(r.t, last.Seqno > r.c.copiedAt.Seqno, true, "the copy is older than", last)
	poll(r.t, "the rival's node catches up", func() error {
		return node.WaitCommitted(r.t.Context(), last)
	})
	return fmt.Sprintf("its disk ended by %s, and its node caught up to %s", r.c.copiedAt, last)
}

func (r rival) takeLead() {
	poll(r.t, "the rival leads", func() error {
		takeBack := r.offerLead()
		takeBack()
		return r.checkLeads(true)
	})
}

func (r rival) leadAndStandStill() string {
	r.takeLead()
	end := time.Now().Add(r.duration)
	r.signal("node", syscall.SIGSTOP)
	defer r.signal("node", syscall.SIGCONT)
	r.commitBeside()
	primary := r.c.findPrimary(r.t)
	time.Sleep(time.Until(end))
	return "the node of " + names[primary] + " took over"
}

// hungryBallot allocates until a limit of time or memory ends it.
const hungryBallot = `export function vote() {
	for (const a = [], b = Array(5000).fill(0); ; ) a.push(...b) }`

// outvote has the others pass a proposal on which the rival has cast the hungry ballot, which each
// later vote runs again. It returns why that ballot did not count.
func (r rival) outvote(propose string) string {
	node, m := r.connectAs(r.organisation, r.c.orgs[0]), r.member(r.t)
	id := r.c.passAfter(r.t, propose, func(id string) {
		p := fixture.Must(node.Vote(r.t.Context(), m, id, hungryBallot))(r.t)
		fixture.Equal(r.t, p.Ballots, 2)
		r.commitBeside()
	})
	var failure struct{ Reason string }
	// The expulsion of a primary begins a new view, in which nodes close the earlier sessions.
	node = r.connectAs(r.organisation, r.c.orgs[0])
	decided := fixture.Must(node.Proposal(r.t.Context(), id))(r.t)
	fixture.Decode(r.t, decided.VoteFailure[m.ID], &failure)
	fixture.Equal(r.t, failure.Reason != "", true, "the rival's ballot has failed")
	return fmt.Sprintf("the proposal %.8s passed, and its ballot failed: %s", id, failure.Reason)
}

func (r rival) castHungryBallot() string { return r.outvote("new " + renewCertificates) }

const backupLabel = "vault"

// forgeReports tries to withdraw the report of another organisation's backup. Erasures would then
// count as complete while that backup has their keys.
func (r rival) forgeReports() string {
	alice := r.c.orgs[0]
	owner, ownerID := r.connectAs(alice, alice), alice.member(r.t).ID
	var current keyring.Name
	poll(r.t, "the service has a keyring", func() error {
		status, err := owner.LocalKeyring(r.t.Context())
		if err != nil || status.Current == nil {
			return errors.Join(err, errors.New("it names no file"))
		}
		current = *status.Current
		return nil
	})
	report := func(node *client.Client, query string, files ...keyring.Name) *client.Answer {
		return r.send(node, "POST", nodeapi.BackupKeyringPath+"?"+query,
			keyring.Report{Current: current, Files: files}.Marshal())
	}
	labelled := "label=" + backupLabel + "&member=" + ownerID
	r.expectStatus(report(owner, labelled, current), http.StatusOK)

	signed, unsigned := r.connectAs(r.organisation, alice), alice.On(r.t).Client()
	for _, node := range []*client.Client{signed, unsigned} {
		r.expectStatus(report(node, labelled), http.StatusUnauthorized)
		r.expectStatus(report(node, "backup="+backupLabel+"&member="+ownerID), http.StatusUnauthorized)
	}
	r.commitBeside()

	var withdrawal nodeapi.BackupRecorded
	fixture.Decode(r.t, report(owner, labelled).Body, &withdrawal)
	fixture.Equal(r.t, withdrawal.WasKnown, true, "the report stood until its owner withdrew it")
	return "four withdrawals in the name of " + alice.Name + " decided nothing"
}

// beExpelled leaves the rival's processes running.
func (r rival) beExpelled() string {
	for _, o := range r.c.honest() {
		r.expectAccess(o, http.StatusOK)
	}
	r.c.members = r.c.honest()
	return r.outvote("expel " + r.Name)
}

// expectAccess uses the rival's key at a node, as that of a bank and of a backup.
func (r rival) expectAccess(at organisation, status int) {
	node := r.connectAs(r.organisation, at)
	r.expectStatus(r.send(node, "GET", invoicePath(unusedInvoice), nil), status)
	r.expectStatus(r.send(node, "GET", "/app/events", nil), status)
	keys := fixture.Must(node.LocalKeyring(r.t.Context()))(r.t)
	if keys.Current == nil {
		r.t.Fatalf("the node of %s names no file of the keyring", at.Name)
	}
	r.expectStatus(r.send(node, "POST", nodeapi.BackupKeyringPath+"?label="+backupLabel,
		keyring.Report{Current: *keys.Current}.Marshal()), status)
}

func (r rival) tryRevokedKey() string {
	for _, o := range r.c.honest() {
		r.expectAccess(o, http.StatusUnauthorized)
	}
	r.On(r.t).Run("concordat gov new trigger_snapshot --vote --url https://" + r.c.orgs[0].Address).
		Fails().PrintsStderr("member")
	own := r.connectAs(r.organisation, r.organisation)
	poll(r.t, "the rival's node answers, and serves no user", func() error {
		a, err := own.Do(r.t.Context(), "GET", "/app/events", nil, nil)
		if err == nil && a.Status != http.StatusServiceUnavailable {
			err = fmt.Errorf("it answers %d %s", a.Status, a.Body)
		}
		return err
	})
	r.commitBeside()
	time.Sleep(r.duration) // the users go on beside the rival's machine
	r.c.awaitWell(r.t, r.c.members...)
	fixture.Equal(r.t, r.Node.HasExited(), false, "the rival's up has ended")
	return "all other nodes refused its key, and its own node ran and served no user"
}
