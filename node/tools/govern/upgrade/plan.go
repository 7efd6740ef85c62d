package upgrade

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/escape"
	"concordat/node/tools/govern/consortium"
	"concordat/node/tools/govern/constitutions"
	"concordat/node/tools/operate/health"
)

// Step is one thing that members vote, operators do, or the service does by itself.
type Step struct {
	Who  string `json:"who"`
	Done bool   `json:"done"`
	// Text is one sentence about what is done or to be done.
	Text string `json:"text"`
	// Actions say what a vote decides.
	Actions  []string `json:"actions,omitempty"`
	Commands []string `json:"commands,omitempty"`
	// Node is the node or vacant seat that an operator's step is about.
	Node string `json:"node_id,omitempty"`
}

// Values of Step.Who.
const (
	ByMembers   = "members"
	ByOperators = "operators"
	ByService   = "service"
)

// Plan returns all steps in order.
func (s *State) Plan() []Step {
	steps := s.voteSteps()
	seats := slices.Concat(s.vacant, s.trusted)
	slices.SortStableFunc(seats, func(a, b *node) int { return cmp.Compare(s.rank(a), s.rank(b)) })
	for _, n := range seats {
		steps = append(steps, s.seatStep(n))
	}
	if len(s.unlistOtherCode()) == 0 {
		return append(steps, Step{Who: ByMembers, Done: true, Text: "No other code may join."})
	}
	if len(s.possible(s.dropCode())) > 0 { // the first vote does that
		return steps
	}
	if s.isOnTrial() {
		return append(steps, Step{
			Who: ByService, Done: true, Text: "The trial has begun. The old code is dropped at its end.",
		})
	}
	return append(steps, Step{Who: ByService, Text: s.describeDrop()})
}

// plannedTrialDays returns the length of the trial after the votes of this plan.
func (s *State) plannedTrialDays() int {
	switch {
	case s.trialDays != nil:
		return *s.trialDays
	case s.votedCode() == s.Code:
		return s.voted.Days()
	}
	return tables.DefaultTrialDays
}

func (s *State) describeDrop() string {
	if days := s.plannedTrialDays(); days > 0 {
		return fmt.Sprintf("When all seats run the new code, a trial of %s begins. Then the old code is dropped.", escape.Plural(days, "day", "days"))
	}
	return "The old code is dropped when all seats run the new one."
}

// DescribeStepsLeft returns a line for each step that is not done, without the seat that the next
// vote moves.
func (s *State) DescribeStepsLeft() (lines []string) {
	for _, step := range s.Plan() {
		if !step.Done && !s.isReplacedByVote(step.Node) {
			lines = append(lines, strings.TrimSpace(step.Text+" "+strings.Join(step.Commands, "; ")))
		}
	}
	return lines
}

// voteSteps returns what members have decided, and the votes that need no node to start.
func (s *State) voteSteps() (steps []Step) {
	if len(s.listCode()) == 0 {
		steps = append(steps, Step{Who: ByMembers, Done: true, Text: "The new code may join."})
	}
	if _, err := s.upgradeConstitution(); err == nil && len(s.updateConstitution()) == 0 {
		steps = append(steps, Step{
			Who: ByMembers, Done: true, Text: "The constitution has all actions of this version.",
		})
	}
	first := s.nextActions()
	if len(first) == 0 {
		return steps
	}
	steps = append(steps, s.voteStep("Vote for the upgrade:", first))
	after := *s
	after.constitution = s.nextConstitution()
	second := slices.DeleteFunc(after.nextActions(), func(a consortium.Step) bool {
		return slices.ContainsFunc(first, func(b consortium.Step) bool { return a.Name == b.Name })
	})
	if len(second) > 0 {
		steps = append(steps, s.voteStep("Vote for what only the new constitution can do:", second))
	}
	return steps
}

func (s *State) voteStep(text string, actions []consortium.Step) Step {
	step := Step{Who: ByMembers, Text: text, Commands: []string{s.command() + " > upgrade.json"}}
	for _, a := range action.Describe(consortium.Proposal(actions...)) {
		step.Actions = append(step.Actions, escape.Line(a.Title))
	}
	return step
}

// command returns the line for each vote. It names the code, so any member can run it.
func (s *State) command() string {
	line := "concordat gov upgrade"
	if s.Code.Measurement != "" {
		line += " --measurement " + hexWord(s.Code.Measurement)
	}
	if s.Code.HostData != "" {
		line += " --host-data " + hexWord(s.Code.HostData)
	}
	if s.unattended {
		line += " --unattended"
	}
	if s.keepsCCF {
		line += " --ccf"
	}
	if s.trialDays != nil {
		line += fmt.Sprint(" --trial-days ", *s.trialDays)
	}
	return line
}

// hexWord keeps a node's word from becoming a part of a command, unless it is a digest.
func hexWord(text string) string {
	if !isDigest(text) {
		return "INVALID"
	}
	return text
}

// rank orders the seats; lower ranks move first.
func (s *State) rank(n *node) int {
	switch {
	case n.isDead() || n.IsDisabled(): // or the next one that stops may leave no majority
		return 0
	case s.hasMoved(n):
		return 1
	case n.ID != s.network.Primary: // each change of the primary interrupts clients
		return 2
	}
	return 3
}

// seatStep returns the move of one seat.
func (s *State) seatStep(n *node) Step {
	step := Step{Who: ByOperators, Node: n.ID}
	replace := "concordat node replace --old " + hexWord(n.ID)
	how := "with command.type Join in its configuration"
	if s.auto || s.unattended { // with Join it would take no part after a power cut
		how = "as after a reboot (`concordat up`, or a node with command.type Auto)"
	}
	seats := len(s.trusted) + len(s.vacant)
	needsConfig := s.unattended && (s.network.Approval == nil || s.network.Approval.NotSealing > 0)
	if needsConfig {
		step.Commands = []string{"concordat upgrade config config.json --platform " + s.platform().name}
	}
	switch {
	case n.isDead():
		step.Text = fmt.Sprintf("Start the new program for %s, which is down, %s", n, how)
	case s.hasMoved(n) && n.IsDisabled():
		step.Commands = []string{"concordat status --wait"}
		step.Text = fmt.Sprintf("Restart no other node until %s keeps up. It is stuck (%s):", n, escape.Line(n.Stalled.Part))
		return step
	case s.hasMoved(n):
		step.Done, step.Commands, step.Text = true, nil, fmt.Sprintf("The new code runs on %s.", n)
		return step
	case seats == 2 && s.auto && s.network.Approval != nil && !needsConfig:
		step.Text = fmt.Sprintf("Restart %s with the new program, %s. With two nodes that pauses the service, until it has recovered by itself:", n, how)
		step.Commands = []string{"concordat status --wait"}
		return step
	case seats < health.MinFaultTolerantNodes:
		step.Text = fmt.Sprintf("Start a second node with the new program beside %s, %s. Have members accept this proposal, and stop the old node when GET /node/network/removable_nodes names it:", n, how)
		step.Commands = append(step.Commands, replace)
		return step
	default:
		step.Text = fmt.Sprintf("Restart %s with the new program, %s", n, how)
	}
	if needsConfig {
		step.Text += ", which the first line sets"
	}
	hasRule := s.hasRule() || len(s.replacementRule()) > 0
	switch {
	case !s.isIdentifiable(n) || s.hasMoved(n) && !s.hasRule():
		step.Text += ", and have members accept this proposal:"
		step.Commands = append(step.Commands, replace)
	case s.unattended:
		step.Text += ". If it waits for a vote, a member proposes that:"
		step.Commands = append(step.Commands, s.command()+" --vote")
	case !hasRule:
		step.Text += ". If it waits, a member runs `" + s.command() + " --vote`, or proposes only its seat:"
		step.Commands = []string{replace}
	default: // scripts find the node in this line
		step.Text += ". Members vote only if it gets no seat:"
		step.Commands = []string{replace}
	}
	return step
}

// Notes returns what members should know beside the steps.
func (s *State) Notes() (notes []string) {
	if next, err := s.upgradeConstitution(); errors.Is(err, runtime.ErrForeign) {
		notes = []string{"WARNING: " + err.Error() + ". An upgrade that you propose leaves it as it is: have a member with a confined engine propose the upgrade."}
	} else if err != nil {
		notes = []string{"WARNING: " + err.Error() + ". The upgrade leaves it as it is: correct it with `concordat gov new set_constitution`."}
	} else {
		notes = DescribeConstitution(s.constitution, next)
	}
	notes = slices.Concat(notes, s.describeFeatures(), s.describeDefaults(), s.describeWayBack())
	if s.target.note != "" {
		notes = append(notes, s.target.note)
	}
	switch a := s.network.Approval; {
	case s.unattended && len(s.seatsLeft()) == 0 && (a == nil || a.NotSealing > 0):
		notes = append(notes, "For each node that `concordat status` names under \"Power cut\": run `concordat upgrade config FILE`, restart it, and vote for `concordat node replace`.")
	case !s.unattended && a == nil && len(s.seatsLeft()) > 0:
		notes = append(notes, "This service needs its members after a power cut. --unattended changes that with the same restarts.")
	}
	return notes
}

// describeWayBack says how long operators can go back, and how members end that or give up.
func (s *State) describeWayBack() (notes []string) {
	isVoted, left := s.votedCode() == s.Code, s.seatsLeft()
	switch {
	case s.endTrial || s.isOnTrial() && s.trialDays != nil:
		return nil
	case s.isOnTrial():
		return []string{"Note that " + health.DescribeTrial(s.trialEnds) + "."}
	case s.voted != nil && !isVoted && !s.trialEnds.IsZero():
		notes = append(notes, "This replaces the last upgrade, whose trial lasts until "+
			s.trialEnds.Format("2006-01-02 15:04 MST")+". Its old code stays listed until this one's is dropped.")
	case s.voted != nil && !isVoted:
		notes = append(notes, "This gives up the upgrade that members voted for before.")
	}
	if len(left) == 0 {
		return notes
	}
	if s.trialDays != nil && !s.canSetTrial() {
		notes = append(notes, "WARNING: the constitution in force takes no --trial-days. Run this command again after the vote, or the trial lasts seven days.")
	} else if days := s.plannedTrialDays(); days > 0 {
		notes = append(notes, fmt.Sprintf("The old code stays listed for %s after the last restart, so that operators can go back. To end that trial early: %s", escape.Plural(days, "day", "days"), health.EndTrialCommand))
	}
	if old := left[len(left)-1].code; len(s.listCode()) == 0 && old != (Code{}) {
		back := State{Code: old}
		notes = append(notes, "If operators have gone back for good, members give this upgrade up, which removes its code from the list: "+back.command()+" --vote")
	}
	return notes
}

// DescribeConstitution says what an upgrade makes of a constitution, and which fixes it lacks then.
func DescribeConstitution(before string, next *constitutions.Completed) (lines []string) {
	after := next.Text
	if was, is := constitution.Name(before), constitution.Name(after); was != is {
		lines = append(lines, fmt.Sprintf("The constitution is %s. It becomes %s.", was, is))
	}
	lines = append(lines, next.Notes...)
	if mark := `"raw_query"`; !strings.Contains(before, mark) && strings.Contains(after, mark) {
		lines = append(lines, `WARNING: from its next deployment on, an app gets request.query as it was sent. If yours does not decode it, first add "decode_query": true at the top of its app.json.`)
	}
	fixes := constitution.MissingFixes(after)
	if len(fixes) > 0 {
		lines = append(lines, "Edited files of the constitution stay as they are. They lack these fixes, which `concordat gov constitution` has:")
	}
	for _, f := range fixes {
		lines = append(lines, "  "+f.File+": "+f.Text)
	}
	return lines
}
