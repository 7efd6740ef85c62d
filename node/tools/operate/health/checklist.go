// checklist.go is the production checklist of docs/CHECKLIST.md, as far as a program can check it.

package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"concordat/node/cluster/recovery/readiness"
	"concordat/node/nodeapi"
	"concordat/node/storage/scrub"
	"concordat/node/tools/follow"
)

// Verdict is the result of one check.
type Verdict string

// The verdicts.
const (
	Met        Verdict = "ok"
	Missed     Verdict = "miss"
	NotChecked Verdict = "not checked"
)

// Check is one statement about a row of the checklist.
type Check struct {
	Row     string  `json:"about"`
	Verdict Verdict `json:"state"`
	Message string  `json:"message"`
	// Remedy is a command line that mends a miss, perhaps with a comment.
	Remedy string `json:"remedy,omitempty"`
}

// Workstation is what the member's folder shows.
type Workstation struct {
	// OnlineKeys are the names of the member's voting key and recovery key, if they are there.
	OnlineKeys []string
	// RunsApart is set if the follower does not share the folder of the node.
	RunsApart bool
}

// checklist collects the checks of one row after the other.
type checklist struct {
	*Facts
	Workstation
	now    time.Time
	row    string
	checks []Check
}

// checklistRows are in the order of the manual's table.
var checklistRows = []struct {
	name  string
	check func(*checklist)
}{
	{"platform", (*checklist).checkPlatform}, {"nodes", (*checklist).checkNodes},
	{"ports", (*checklist).checkPorts}, {"features", (*checklist).checkFeatures},
	{"rules", (*checklist).checkRules}, {"followers", (*checklist).checkFollowers},
	{"exports", (*checklist).checkExports}, {"backups", (*checklist).checkBackups},
	{"keys", (*checklist).checkKeys}, {"alerts", (*checklist).checkAlerts},
	{"clock", (*checklist).checkClocks}, {"disks", (*checklist).checkDisks},
}

// ChecklistRows returns the names of the rows.
func ChecklistRows() (names []string) {
	for _, row := range checklistRows {
		names = append(names, row.name)
	}
	return names
}

// RunChecklist judges the facts. A service that does not tell them is a miss, so that no pipeline
// passes without a check.
func RunChecklist(f *Facts, w Workstation, now time.Time) []Check {
	c := &checklist{Facts: f, Workstation: w, now: now, row: "service"}
	isKnown := f.isServing() && f.Fault == nil && f.Readiness != nil && f.Member != nil
	if !isKnown {
		c.miss("concordat status", "the service is not open and well, runs CCF, or lacks your member")
	}
	for _, row := range checklistRows {
		if c.row = row.name; isKnown {
			row.check(c)
		} else {
			c.skip("the service does not tell")
		}
	}
	return c.checks
}

func (c *checklist) miss(remedy, format string, args ...any) {
	c.checks = append(c.checks, Check{c.row, Missed, fmt.Sprintf(format, args...), remedy})
}

func (c *checklist) skip(what string) {
	c.checks = append(c.checks, Check{Row: c.row, Verdict: NotChecked, Message: what})
}

// expect records that a statement holds, or else what is missing and its remedy.
func (c *checklist) expect(holds bool, statement, missing, remedy string) {
	if holds {
		c.checks = append(c.checks, Check{Row: c.row, Verdict: Met, Message: statement})
	} else {
		c.miss(remedy, "%s", missing)
	}
}

func propose(action string) string { return "concordat gov new " + action + " --vote" }

func (c *checklist) checkPlatform() {
	c.expect(c.Upgrade.listsHardware, "only enclaves may join",
		"virtual nodes may join, whose operators can read and change everything",
		"concordat init service --platform SGX|SNP|TDX …  # a new service, since the secrets of this one are known")
	if c.Upgrade.hasSeveralCodes {
		c.miss("concordat upgrade plan", "several versions of the code may join")
	}
	c.skip("whether members have built the listed code themselves")
}

func (c *checklist) checkNodes() {
	n := len(c.Readiness.Nodes)
	c.expect(n >= 3 && n%2 == 1, fmt.Sprintf("there are %d", n),
		fmt.Sprintf("there are %d: want three, five or seven", n),
		"concordat gov admit NAME.card --vote  # another organisation with its node")
	c.skip("whether they can fail together, and whether their memory limits are equal")
}

func (c *checklist) checkPorts() {
	var unreached []string
	for _, n := range c.Readiness.Nodes {
		isReached := slices.ContainsFunc(c.SelfReports,
			func(r nodeapi.SelfReport) bool { return r.ID == n.ID })
		if !isReached || n.Command == "" {
			unreached = append(unreached, n.ID)
		}
	}
	c.expect(len(unreached) == 0, "each node answers this machine, and the node that was asked",
		c.Owners().Label("node "+shortIDs(unreached))+" does not answer this machine or another node",
		"concordat status --probe")
	c.skip("whether load balancers pass TLS through, and probe /node/ready/app")
}

func (c *checklist) checkFeatures() {
	c.expect(c.IsClosed, "the service is closed to unauthorised clients",
		"anybody who reaches a node can read its governance, and copy the encrypted ledger", propose("set_closed_service"))
	c.expect(c.PostQuantumFrom > 0, "new entries stay secret if RSA is broken",
		"a quantum computer could decrypt a copy of the ledger",
		"concordat gov recovery-key  # each member with an RSA key")
}

func (c *checklist) checkRules() {
	before := len(c.checks)
	for _, rule := range []struct {
		isInForce bool
		action    string
		without   string
	}{
		{c.Readiness.ReplacementsLeft > 0, "set_node_replacement", "each restart of a node needs a vote"},
		{c.Network.Renewal != nil, "set_certificate_renewal", "certificates expire unless members vote"},
		{c.Readiness.Rule, "set_recovery_approval", "a power cut needs the members"},
		{c.Network.Authority != "", "set_certificate_authority", "clients need a new certificate after each recovery"},
		{c.AllowsFollowerKeys, "set_follower_keys", "followers need the voting keys"},
	} {
		if !rule.isInForce {
			c.miss(propose(rule.action), "%s", rule.without)
		}
	}
	if len(c.checks) == before {
		c.expect(true, "the five rules for unattended operation are in force", "", "")
	}
}

const exportRemedy = "concordat systemd export --follower-address HOST:PORT  # or: concordat kubernetes export"

func (c *checklist) checkFollowers() {
	absent := listAbsent(c.Readiness)
	c.expect(len(absent) == 0, "the follower of each member checks in as ready",
		"no follower checks in as ready for "+nameMembers(c.Readiness, absent),
		"concordat follow status  # by that member")
	c.expect(c.RunsApart, "yours runs apart from your node's folder",
		"your follower shares a folder with your node, so one rollback hits both", exportRemedy)
	switch {
	case c.Memory == "":
		c.miss("concordat kubernetes export --follower-address 127.0.0.1:8600  # with kubectl port-forward",
			"your commands do not reach your follower, so they check no recovery against it")
	case c.FollowerFault != nil:
		c.miss("concordat follow status", "%s", quote(c.FollowerFault))
	default:
		c.expect(c.Follower.SignsWith == follow.SignsWithOwnKey, "yours signs with its own key",
			"your follower has no key of its own", "concordat gov follower-key")
	}
	c.skip("whether its disk is beyond the reach of your node's operator")
}

func (c *checklist) checkExports() {
	if c.Export == nil {
		c.skip("whether copies of this folder on other machines are up to date")
		return
	}
	problem, _ := describeOutdatedExport(c.Facts)
	c.expect(problem == "", "your last export is up to date", problem, c.Export.Command)
	if c.Export.HasKeyringCopy {
		c.miss(c.Export.Command, "this folder has a copy of the keyring that no erasure reaches")
	}
	c.skip("whether each server has installed that export")
}

func (c *checklist) checkBackups() {
	isSound := func(job scrub.BackupJob) bool {
		lacksSince := time.Unix(int64(job.LacksSince), 0)
		isLate := job.LacksSince != 0 && c.now.Sub(lacksSince) > maxBackupAge
		return job.MemberID == c.MemberID && !job.IsRetired && !isLate
	}
	remedy := "concordat backup run PLACE  # every hour, as the timer of `concordat systemd install` does"
	if c.Export != nil && !c.Export.IsOfPods {
		remedy = "concordat systemd install backup.zip  # on its server"
	}
	c.expect(slices.ContainsFunc(c.listBackupJobs(), isSound), "a backup of yours is recent",
		"no recent backup of yours has reported since the nodes started", remedy)
	c.skip("whether it runs by a schedule and passes `concordat backup verify`, and whether you have run `concordat recover rehearse`")
}

func (c *checklist) checkKeys() {
	names := strings.Join(c.OnlineKeys, " ")
	c.expect(names == "", "your voting key and your recovery key are not on this machine",
		"this machine has "+quote(names), "mv "+quote(names)+" OFFLINE_MEDIUM")
	if n := c.Consortium.Numbers; n.Shares > 1 && n.Threshold == 1 {
		c.miss(propose("set_recovery_threshold --threshold 2"), "one member alone can decrypt the ledger")
	}
	c.skip("whether you have an offline copy of your three keys")
}

func (c *checklist) checkAlerts() {
	c.skip("whether Prometheus scrapes nodes and followers, and whether alerts reach a person")
}

func (c *checklist) checkClocks() {
	skew := describeClocks(c.Readiness)
	c.expect(skew == "", "the clocks of the nodes agree", "a power cut "+skew,
		"timedatectl set-ntp true  # on that node's machine")
	c.skip("whether every machine runs NTP")
}

func (c *checklist) checkDisks() {
	isUnsynced := func(n readiness.Node) bool { return n.Unsynced }
	c.expect(!slices.ContainsFunc(c.Readiness.Nodes, isUnsynced),
		"each node syncs its ledger before it acknowledges",
		"a node acknowledges entries before they are on its disk",
		"concordat status  # it names the node, whose operator sets ledger.sync to commit")
}
