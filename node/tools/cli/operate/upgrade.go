package operate

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/constitution"
	"concordat/governance/tables"
	"concordat/node/tools/cli/cmdutil"
)

type planFlags struct {
	cmdutil.Service
	measurement, host string
}

// planner is one call of `concordat upgrade plan`.
type planner struct {
	*cmdutil.App
	planFlags
}

// UpgradeCommand returns `concordat upgrade`.
func UpgradeCommand(of *cmdutil.App) *cobra.Command {
	p := planner{App: of}
	c := &cobra.Command{
		Use:   "plan [PROGRAM]",
		Short: "Say what members and operators do for an upgrade, and what is done",
		Long: "Looks at a running service and at the new program, which is this one if none is named. It prints in order what members\n" +
			"vote and what operators do, so that the service never stops. It changes nothing: run it again after each step.",
		Example: "  concordat upgrade plan\n  concordat upgrade plan ./concordat-new --output json\n" +
			"  concordat upgrade plan --measurement 5fee…",
		Args: cmdutil.AtMostOne("the new program"),
		RunE: func(c *cobra.Command, args []string) error { return p.run(c.Context(), args) },
	}
	p.Add(c, of.Env)
	p.AddExpired(c)
	c.Flags().StringVar(&p.measurement, "measurement", "",
		"of the new code, on SEV-SNP, SGX or TDX")
	c.Flags().StringVar(&p.host, "host-data", "", "of the new code, on SEV-SNP")
	return cmdutil.Group(cobra.Command{
		Use: "upgrade", Short: "Upgrade a service without downtime",
		Example: "  concordat upgrade plan",
	}, c)
}

func (p *planner) run(ctx context.Context, args []string) error {
	s, err := p.look(ctx, args)
	if err != nil {
		return err
	}
	steps := s.plan()
	done := !slices.ContainsFunc(steps, func(s Step) bool { return !s.Done })
	return p.Print(map[string]any{"code": s.code, "done": done, "steps": steps}, func(w io.Writer) {
		for i := range steps {
			steps[i].write(w, i+1)
		}
		if done {
			fmt.Fprintln(w, "The upgrade is complete.")
		}
	})
}

// look asks the service for all that the plan depends on.
func (p *planner) look(ctx context.Context, args []string) (*sight, error) {
	service, err := p.Connect()
	if err != nil {
		return nil, err
	}
	s := &sight{}
	if s.on, s.runs, err = running(ctx, service); err != nil {
		return nil, err
	}
	program, err := os.Executable()
	if len(args) > 0 {
		program, err = args[0], nil
	}
	if err != nil {
		return nil, err
	}
	if s.code, err = p.wanted(s.on, program); err != nil {
		return nil, err
	}
	policy, err := service.JoinPolicy(ctx)
	if err != nil {
		return nil, err
	}
	s.measurements, s.hosts = s.on.listed(policy)
	text, err := service.Constitution(ctx)
	if err != nil {
		return nil, err
	}
	s.missing = constitution.Missing(text)
	s.nodes, err = nodesOf(ctx, service)
	return s, err
}

// sight is what the plan depends on.
type sight struct {
	on                  *listing
	code                Code // the new one
	measurements, hosts []string
	missing             []string // actions that the constitution lacks
	nodes               []*Node
	runs                map[string]Code // by node
}

// Step is one thing that members vote or operators do.
type Step struct {
	Who  string `json:"who"` // "members" or "operators"
	Done bool   `json:"done"`
	// Text is one sentence about what is done or to be done.
	Text     string   `json:"text"`
	Commands []string `json:"commands,omitempty"`
}

func (s *Step) write(w io.Writer, number int) {
	state := "to do"
	if s.Done {
		state = "done"
	}
	fmt.Fprintf(w, "%2d. %-5s  %-9s  %s\n", number, state, s.Who, s.Text)
	for _, line := range s.Commands {
		fmt.Fprintf(w, "                        %s\n", line)
	}
}

// The two kinds of people.
const (
	members   = "members"
	operators = "operators"
)

// plan returns all steps in order.
func (s *sight) plan() []Step {
	steps := []Step{s.trust(), s.rules()}
	trusted := only(s.nodes, func(n *Node) bool { return n.Status == tables.NodeTrusted })
	// a backup first: each change of the primary interrupts clients
	slices.SortStableFunc(trusted, func(a, b *Node) int {
		return cmp.Compare(s.order(a), s.order(b))
	})
	for _, n := range trusted {
		steps = append(steps, s.replace(n, len(trusted)))
	}
	return append(steps, s.distrust())
}

// order is the place of a node in the plan.
func (s *sight) order(n *Node) int {
	switch {
	case n.dead(): // or the next one that stops may leave no majority
		return 0
	case s.code.is(s.runs[n.ID]):
		return 1
	case !n.Primary:
		return 2
	}
	return 3
}

// trust is the vote for the new code.
func (s *sight) trust() Step {
	var actions []string
	if m := s.code.Measurement; m != "" && !slices.Contains(s.measurements, m) {
		actions = append(actions, "add_"+s.on.measurement+cmdutil.Word(m))
	}
	if h := s.code.HostData; h != "" && !slices.Contains(s.hosts, h) {
		actions = append(actions, "add_"+s.on.host+cmdutil.Word(h)+s.on.more)
	}
	if len(actions) == 0 {
		return Step{members, true, "The new code may join.", nil}
	}
	return Step{members, false, "Trust the new code, so that nodes with it may join.", []string{
		draft(actions) + "trust.json",
	}}
}

func draft(actions []string) string {
	return "concordat gov draft " + strings.Join(actions, " ") + " > "
}

// rules is the vote for new actions.
func (s *sight) rules() Step {
	if len(s.missing) == 0 {
		return Step{members, true, "The constitution has all actions of this version.", nil}
	}
	return Step{members, false, "Add the new actions to the constitution: " +
		strings.Join(s.missing, ", ") + ".",
		[]string{
			"concordat gov constitution --upgrade > constitution.js",
			draft([]string{"set_constitution", "constitution=constitution.js"}) + "upgrade.json",
		}}
}

// few is the number of nodes below which none may stop.
const few = 3

// replace is the change of one node of so many.
func (s *sight) replace(n *Node, of int) Step {
	how := "Stop node %s, start the new program there with the command Join, and wait until members accept this proposal:"
	switch {
	case n.dead():
		how = "Node %s is dead: start the new program there with the command Join, and have members accept this proposal:"
	case s.code.is(s.runs[n.ID]):
		return Step{operators, true, fmt.Sprintf("Node %s runs the new code.", n), nil}
	case of < few:
		how = "Start the new program beside node %s with the command Join, have members accept this proposal, and stop the old node when GET /node/network/removable_nodes names it:"
	}
	return Step{operators, false, fmt.Sprintf(how, n), []string{
		"concordat node replace --old " + cmdutil.Word(n.ID),
	}}
}

// distrust is the vote against code that no node needs any more.
func (s *sight) distrust() Step {
	var actions []string
	for _, m := range s.measurements {
		if s.code.Measurement != "" && m != s.code.Measurement {
			actions = append(actions, "remove_"+s.on.measurement+cmdutil.Word(m))
		}
	}
	for _, h := range s.hosts {
		if s.code.HostData != "" && h != s.code.HostData {
			actions = append(actions, "remove_"+s.on.host+cmdutil.Word(h))
		}
	}
	if len(actions) == 0 {
		return Step{members, true, "No other code may join.", nil}
	}
	return Step{members, false, "Take the old code off the list, once no node runs it.", []string{
		draft(actions) + "distrust.json",
	}}
}
