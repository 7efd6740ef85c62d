package health

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"concordat/governance/certs"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/ledger/keys"
	"concordat/node/tools/follow/alert"
	"concordat/node/tools/follow/memdir"
)

// Severity says how bad a problem is. A later one is worse.
type Severity int

// The severities.
const (
	None     Severity = iota
	Notice            // people should look, but scripts go on: members may have accepted it
	Behind            // the member's follower does not run, or lags
	NotReady          // the service needs time or people
	Critical          // the member's follower found that the service misbehaves
)

// maxForeignBytes bounds a text from elsewhere within a line.
const maxForeignBytes = 300

// Summary is how a service is doing. Each text is one line, or "" if nothing is known of its
// subject.
type Summary struct {
	Well bool `json:"well"`
	// Verified is false if no node showed a trusted certificate.
	Verified      bool                 `json:"verified"`
	ServiceStatus tables.ServiceStatus `json:"service_status,omitempty"`
	Fingerprint   string               `json:"service_fingerprint,omitempty"` // only if verified
	Counts        *Counts              `json:"counts,omitempty"`
	Unvoted       []string             `json:"proposals_to_vote_on,omitempty"`
	// Stuck has the nodes that do not keep up, and Standby the ids of those that are not to lead.
	Stuck   []Finding `json:"stuck,omitempty"`
	Standby []string  `json:"standby,omitempty"`

	Service      string `json:"service"`
	Nodes        string `json:"nodes,omitempty"`
	PowerCut     string `json:"power_cut,omitempty"`
	Certificates string `json:"certificates,omitempty"`
	Recovered    string `json:"recovered,omitempty"`
	You          string `json:"you,omitempty"`
	Upgrade      string `json:"upgrade,omitempty"`
	Storage      string `json:"storage,omitempty"`
	// Repairs has a line for each problem of storage, with what to do.
	Repairs []string `json:"repairs,omitempty"`
	// Jobs is set while jobs fail or are late, and Time while a clock disagrees with the ledger.
	Jobs string `json:"jobs,omitempty"`
	Time string `json:"time,omitempty"`
	// Engine is set if a node says that its JavaScript engine is not confined.
	Engine string `json:"engine,omitempty"`
	// PostQuantum says from which seqno the rule set_post_quantum holds, or what it waits for.
	PostQuantum     string `json:"post_quantum,omitempty"`
	PostQuantumFrom uint64 `json:"post_quantum_from,omitempty"`
	// Firmware is set while a node's host lacks a fix that AMD has published.
	Firmware string `json:"firmware,omitempty"`
	// Keyring is set if members voted for set_erasure, and Erasures once a node has the keyring.
	Keyring  string    `json:"keyring,omitempty"`
	Erasures *Erasures `json:"erasures,omitempty"`

	// Members is set while a change of the members has yet to be seen, and SetAside while a node
	// has signed entries that a recovery left out.
	Members  string `json:"members,omitempty"`
	SetAside string `json:"set_aside,omitempty"`
	// Shares says how many decrypt the ledger, and Former who has left. Both are facts.
	Shares string `json:"shares,omitempty"`
	Former string `json:"former_members,omitempty"`
	// Waiting has the reasons of the nodes that wait, and Remedy a step that loses nothing.
	Waiting []string `json:"waiting,omitempty"`
	Remedy  string   `json:"remedy,omitempty"`

	// Conditions has a line for each reason for which a node rejects requests, with what to do.
	Conditions []string `json:"conditions,omitempty"`
	// Tasks say who must do what.
	Tasks []string `json:"tasks,omitempty"`

	// Problem is the first of the worst problems, "" if all is well.
	Problem  string   `json:"problem,omitempty"`
	Severity Severity `json:"-"`
}

// Counts are the numbers of a service's nodes.
type Counts struct {
	Trusted int `json:"trusted"`
	// Alive nodes are heard, and keep up.
	Alive int `json:"alive"`
	// FailuresLeft is how many more nodes may stop while the service goes on.
	FailuresLeft int `json:"failures_left"`
	Pending      int `json:"pending"`
	VacantSeats  int `json:"vacant_seats"`
}

// Quorum is how many trusted nodes must be alive for the service to commit.
func (c *Counts) Quorum() int { return c.Trusted/2 + 1 }

// Summarize judges the facts.
func Summarize(f *Facts, now time.Time) *Summary {
	s := &Summary{Verified: f.Network != nil && f.Unverified == nil}
	if f.Network != nil {
		s.ServiceStatus = f.Network.Status
	}
	stuck := s.judgeProgress(f)
	s.Service = describeService(f, stuck)
	if !s.Verified || s.ServiceStatus != tables.ServiceOpen || f.Fault != nil {
		s.report(NotReady, "the service is not known to be open and working")
	}
	s.Waiting, s.Remedy = describeSeats(f), describeRemedy(f)
	s.judgeUpgrade(f, now)
	s.judgeSetAside(f)
	s.judgeMembers(f)
	if len(f.Progress) > 0 {
		s.judgeNodes(f)
	}
	s.noteUnreachable(f)
	s.judgePowerCut(f, now)
	if s.Verified {
		s.judgeCertificates(f, now)
		s.noteOverlap(f)
		if cert, err := keys.ParseCertPEM([]byte(f.Network.Cert)); err == nil {
			s.Fingerprint = keys.CertKeyID(cert)
		}
	}
	s.judgeStorage(f, now)
	s.judgeKeyring(f, now)
	s.judgeTime(f)
	s.judgeJobs(&f.Time.Jobs)
	s.judgeConditions(f)
	s.noteRecovery(f)
	s.noteEngines(f)
	s.notePostQuantum(f)
	s.listDuties(f)
	s.listTasks(f)
	s.judgeExport(f)
	s.noteLostFollowerKey(f)
	s.noteWarnings(f, describeExpiringUsers(f, now) != "")
	s.judgeFirmware(f)
	s.nameOwners(f)
	if s.Well = s.Severity == None; s.Well {
		s.Service += ", and all is well"
	} else if s.Service == "open" {
		s.Service += ", but " + s.Problem
	}
	return s
}

func (s *Summary) report(severity Severity, problem string) {
	if severity > s.Severity {
		s.Severity, s.Problem = severity, problem
	}
}

// quote makes a text from elsewhere fit into a line.
func quote(text any) string {
	return escape.Line(escape.Truncate(fmt.Sprint(text), maxForeignBytes))
}

func shortIDs(ids []string) string {
	const listed, digits = 5, 8
	var short []string
	for _, id := range ids[:min(len(ids), listed)] {
		short = append(short, quote(escape.Prefix(id, digits))+"…")
	}
	if len(ids) > listed {
		short = append(short, "and more")
	}
	return strings.Join(short, " ")
}

// describeService returns "open" if the worst problem, or none, is all that there is to add. stuck
// explains a failed request better than its error does.
func describeService(f *Facts, stuck string) string {
	var text string
	switch n := f.Network; {
	case n == nil && f.Waiting == "":
		return joinParts("down: "+quote(f.Fault), stuck)
	case n == nil:
		return joinParts("(unverified) down: "+quote(f.Waiting), stuck)
	case n.Status == tables.ServiceRecovering:
		text = "being recovered: " + describeApprovals(f.Approvals)
	case n.Status == tables.ServiceWaiting:
		text = "being recovered: it waits for members' shares, or reads its private ledger"
	case n.Status == tables.ServiceOpening:
		text = "not open yet: " + describeOpening(f)
	case n.Status != tables.ServiceOpen:
		text = quote(n.Status)
	case f.Unverified != nil:
		text = "open, under a certificate that you do not trust: " + quote(f.Unverified)
	case n.Primary == "":
		text = describeNoPrimary(f.Seats)
	case f.IsPrimarySilent && stuck == "":
		text = "open, but a request failed at the primary, node " + shortIDs([]string{n.Primary}) +
			": " + quote(f.Fault)
	case f.Fault != nil && stuck == "":
		text = "open, but a request failed: " + quote(f.Fault)
	default:
		return "open"
	}
	if f.Unverified != nil {
		text = "(unverified) " + text
	}
	return joinParts(text, stuck)
}

func describeApprovals(a *Approvals) string {
	switch {
	case a == nil || !a.Rule:
		return "it waits for the members' votes"
	case !a.Ready:
		return quote(a.WaitingFor)
	}
	return strings.TrimSuffix(fmt.Sprintf("%d of %d approvals by members' followers. %s", len(a.Approved), a.Needed, quote(a.WaitingFor)), " ")
}

func (s *Summary) judgeNodes(f *Facts) {
	c := &Counts{VacantSeats: f.VacantSeats}
	silent := 0
	for _, p := range f.Progress {
		switch {
		case p.Status == tables.NodeTrusted && f.Works(&p):
			c.Trusted, c.Alive = c.Trusted+1, c.Alive+1
		case p.Status == tables.NodeTrusted && p.IsAlive():
			c.Trusted++
		case p.Status == tables.NodeTrusted:
			c.Trusted, silent = c.Trusted+1, silent+1
		case p.Status == tables.NodePending && p.IsAlive():
			c.Pending++
		}
	}
	c.FailuresLeft = max(c.Alive-c.Quorum(), 0)
	s.Counts = c
	s.Nodes = fmt.Sprintf("%d of %d alive, %s left", c.Alive, c.Trusted, escape.Plural(c.FailuresLeft, "failure", "failures"))
	if silent > 0 {
		if s.Severity == NotReady && (len(s.Stuck) > 0 || f.Commits.AreLate()) {
			s.Nodes += "; " + describeSilent(f, silent) // the line about the service is taken
		}
		s.report(NotReady, describeSilent(f, silent))
	}
	s.noteStandby(f)
	s.noteObjections(f)
	if c.VacantSeats > 0 {
		vacant := escape.Plural(c.VacantSeats, "seat is", "seats are") + " vacant"
		s.Nodes += "; " + vacant
		s.report(NotReady, vacant)
	}
	if c.Pending > 0 {
		s.Nodes += "; " + escape.Plural(c.Pending, "node asks", "nodes ask") + " to join"
	}
}

func (s *Summary) judgePowerCut(f *Facts, now time.Time) {
	var parts []string
	if s.Verified && s.ServiceStatus == tables.ServiceOpen {
		parts = append(parts, describePowerCut(f))
	}
	if f.Memory != "" {
		severity, text := judgeFollower(f, now)
		s.report(severity, text)
		parts = append(parts, text)
	}
	s.PowerCut = strings.Join(parts, "; ")
}

// judgeFollower weighs alerts as `concordat follow status` does, but a proposal that waits for a
// vote is a duty of the member, and no problem of the service.
func judgeFollower(f *Facts, now time.Time) (Severity, string) {
	switch {
	case errors.Is(f.FollowerFault, fs.ErrNotExist) && f.Network != nil &&
		f.Network.Status == tables.ServiceOpening:
		return Behind, "your follower begins to verify the ledger once the service is open"
	case errors.Is(f.FollowerFault, fs.ErrNotExist):
		return Behind, "your follower has never run"
	case errors.Is(f.FollowerFault, memdir.ErrSilent):
		return Behind, quote(f.FollowerFault)
	case f.FollowerFault != nil:
		return Behind, "your follower's status cannot be read: " + quote(f.FollowerFault)
	}
	alerts := slices.DeleteFunc(slices.Clone(f.Follower.Alerts),
		func(a alert.Alert) bool { return a.Kind == alert.Vote || isCallerExpiry(a) })
	if i := slices.IndexFunc(alerts, func(a alert.Alert) bool { return a.Kind.IsCritical() }); i >=
		0 {
		return Critical, "your follower alerts: " + quote(alerts[i].Text)
	}
	switch {
	case f.Follower.IsStale(now, memdir.MaxStatusAge):
		return Behind, "your follower has not run since " + f.Follower.At.UTC().Format(time.RFC3339)
	case slices.ContainsFunc(alerts, func(a alert.Alert) bool { return a.Kind == alert.Lag }):
		return Behind, "your follower lacks " + escape.Plural(f.Follower.Lag, "transaction", "transactions")
	case len(alerts) > 0:
		return NotReady, "your follower alerts: " + quote(alerts[0].Text)
	case f.Follower.Remembered == "":
		return Behind, "your follower remembers nothing yet: it is starting; try `concordat status --wait`"
	}
	return None, "your follower remembers the ledger up to transaction " + quote(f.Follower.Remembered)
}

// judgeCertificates names the first to expire of the certificates about which nodes would warn.
func (s *Summary) judgeCertificates(f *Facts, now time.Time) {
	due := certs.Warnings(listCertificates(f), now)
	users := describeExpiringUsers(f, now)
	if authorities := describeExpiringAuthorities(f, now); authorities != "" {
		users = strings.TrimSuffix(authorities+"; "+users, "; ")
		s.report(Notice, "an organisation's authority needs renewal")
	}
	if len(due) == 0 {
		s.Certificates = cmp.Or(users, "none expires soon")
		return
	}
	w := slices.MinFunc(due, func(a, b certs.Warning) int { return a.NotAfter.Compare(b.NotAfter) })
	s.Certificates = fmt.Sprintf("%s is valid only until %s", w.Name, w.NotAfter.Format(time.RFC3339))
	if w.State == certs.NotYetValid {
		s.Certificates = fmt.Sprintf("%s is valid only from %s", w.Name, w.NotBefore.Format(time.RFC3339))
	}
	if len(due) > 1 {
		s.Certificates += fmt.Sprintf(", and %d more need renewal", len(due)-1)
	}
	if users != "" {
		s.Certificates += "; " + users
	}
	s.report(NotReady, escape.Plural(len(due), "certificate needs", "certificates need")+" renewal")
}

// listCertificates returns the certificates that clients need, each named in words.
func listCertificates(f *Facts) (list []certs.Certificate) {
	add := func(name, pem string, leadTime time.Duration) {
		if cert, err := keys.ParseCertPEM([]byte(pem)); err == nil {
			list = append(list, certs.Certificate{
				Name: name, Window: keys.CertValidity(cert), RenewalLeadTime: leadTime,
			})
		}
	}
	var leadTime time.Duration
	if rule := f.Network.Renewal; rule != nil {
		leadTime = time.Duration(rule.DaysLeft) * 24 * time.Hour
	}
	add("the service's certificate", f.Network.Cert, leadTime)
	add("the authority's certificate", f.Network.LastingAuthority(), 0)
	if own := strings.TrimSpace(string(f.ServiceCert)); own != strings.TrimSpace(f.Network.Cert) &&
		own != strings.TrimSpace(f.Network.Authority) {
		add("your copy of the certificate in --service-cert", own, 0)
	}
	for _, n := range f.Nodes {
		if n.Status == string(tables.NodeTrusted) {
			add("the certificate of node "+shortIDs([]string{n.ID}), n.Cert, leadTime)
		}
	}
	for _, c := range f.Expiring {
		if c.Kind == certs.CABundle {
			c.Name = "the CA bundle " + quote(c.Name)
			list = append(list, c)
		}
	}
	return list
}

func isTurnedBack(a alert.Alert) bool { return a.Kind == alert.TurnedBack }

func (s *Summary) listDuties(f *Facts) {
	switch a := f.Approvals; {
	case f.MemberID == "":
		s.You = "are not logged in as a member: after `concordat login`, this line shows what waits for you"
	case f.Follower != nil && f.Follower.StopsMember:
		s.You = "do not approve the recovery: `concordat follow status` says why"
	case s.ServiceStatus == tables.ServiceWaiting:
		s.You = "hand in your share for the recovery, unless you have done so: `concordat recover approve`"
	case f.Follower != nil && strings.Contains(f.Follower.Recovery, "do not approve"):
		s.You = "your follower says: " + quote(f.Follower.Recovery)
	case s.Remedy != "":
		s.You = "approve no recovery by hand until the operators have tried the remedy, which loses no data"
	case a != nil && a.Rule && slices.Contains(a.Approved, f.MemberID):
		s.You = "your follower has approved the recovery"
	case s.ServiceStatus == tables.ServiceRecovering && f.Follower != nil &&
		slices.ContainsFunc(f.Follower.Alerts, isTurnedBack):
		s.You = "have the operators bring a whole copy of the ledger: start the nodes that are off, or take your follower's copy; only if no whole copy exists, accept the loss with `concordat recover approve`"
	case a != nil && a.Rule && f.Follower != nil && f.Follower.Recovery != "":
		s.You = "your follower says: " + quote(f.Follower.Recovery) +
			"; to decide yourself: `concordat recover approve`"
	case a != nil && a.Rule:
		s.You = "keep your follower running; if the service goes on waiting, approve the recovery yourself: `concordat recover approve`"
	case s.ServiceStatus == tables.ServiceRecovering:
		s.You = "look at the recovery and approve it: `concordat recover approve`"
	case !s.Verified || f.Fault != nil:
	case f.Member == nil:
		s.You = "are no member of this service"
		s.report(NotReady, "you are no member of it")
	case f.Member.Status != string(tables.MemberActive):
		s.You = "become active: `concordat gov activate`"
	case len(f.Unvoted) > 0:
		s.Unvoted = f.Unvoted
		s.You = fmt.Sprintf("vote on %s: %s (`concordat gov show`)", escape.Plural(len(f.Unvoted), "proposal", "proposals"), shortIDs(f.Unvoted))
	default:
		s.You = "nothing waits for you"
	}
}
