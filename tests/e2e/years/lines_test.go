//go:build integration

package years

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/manual"
)

const (
	upLine   = "concordat up"
	voteLine = "concordat gov vote ID"
)

var (
	printedProposal    = regexp.MustCompile(`(?m)^([0-9a-f]{64}) (Open|Accepted)`)
	printedFingerprint = regexp.MustCompile(`concordat join .*--fingerprint (\S+)`)
	// uncounted matches the lines with which people look, or vote.
	uncounted = regexp.MustCompile(`^concordat (gov (diff|vote)|call) `)
)

// steps returns the blocks of a section, with pairs of texts replaced, and with real addresses.
func (c *consortium) steps(page, heading string, oldNew ...string) []manual.Step {
	c.Helper()
	return manual.Read(c, page).Section(c, heading).Replace(oldNew...).Replace(
		"127.0.0.1:8000", c.alice.Address, "127.0.0.1:8001", c.bob.Address,
		"127.0.0.1:8002", c.carol.Address, "127.0.0.1:8003", c.dave.Address).Steps()
}

// quote returns a command that a page has in its text.
func (c *consortium) quote(page, line string) string {
	c.Helper()
	fixture.Contains(c, manual.Read(c, page).Text, "`"+line+"`")
	return line
}

// lastLine returns the last command of a block.
func lastLine(step manual.Step) string {
	lines := strings.Split(strings.TrimSpace(step.Script), "\n")
	return lines[len(lines)-1]
}

// inFolder returns a block of one line for one organisation.
func (c *consortium) inFolder(o *orgs.Org, step manual.Step) manual.Step {
	step.Script = "# " + o.Name + "\n" + lastLine(step)
	return step
}

// inAllFolders returns a block of one line for all present members.
func (c *consortium) inAllFolders(step manual.Step) manual.Step {
	var names []string
	for _, o := range c.members {
		names = append(names, o.Name)
	}
	step.Script = "# " + strings.Join(names, ", ") + "\n" + lastLine(step)
	return step
}

func (c *consortium) runSection(page, heading string, oldNew ...string) (output string) {
	c.Helper()
	for _, step := range c.steps(page, heading, oldNew...) {
		output += c.runStep(step)
	}
	return output
}

// runStep runs each line in the folders that the comment above it names.
func (c *consortium) runStep(step manual.Step) (output string) {
	c.Helper()
	var names []string
	for line := range strings.SplitSeq(strings.TrimSpace(step.Script), "\n") {
		if comment, ok := strings.CutPrefix(line, "# "); ok {
			names = strings.Split(comment, ", ")
			continue
		}
		if names == nil {
			c.Fatalf("no comment names the folder of %q", line)
		}
		for _, name := range names {
			hasName := func(o *orgs.Org) bool { return o.Name == name }
			o := c.folders[slices.IndexFunc(c.folders, hasName)]
			output += c.run(o, line)
			if line == upLine && c.sites == nil {
				o.Node.WaitOutput(strings.TrimSpace(step.Output))
				output += o.Node.Output()
			}
		}
	}
	if line := step.Lacks(output); line != "" {
		c.Fatalf("the output lacks %q:\n%s\n%s", line, step.Script, output)
	}
	return output
}

// run runs and counts a line, which must succeed.
func (c *consortium) run(o *orgs.Org, line string) (output string) {
	c.Helper()
	if line == upLine {
		c.count(line)
		c.boot(o)
		return ""
	}
	line = strings.NewReplacer(" ID", " "+c.proposal, "FINGERPRINT", c.fingerprint).Replace(line)
	output = c.note(line, c.runWithKeys(o, line))
	if strings.HasPrefix(line, "concordat gov switch-keys") {
		c.followAdvice(o, output)
	}
	return output
}

func (c *consortium) count(line string) {
	if !uncounted.MatchString(line) {
		c.commands = append(c.commands, line)
	}
}

// boot starts node and follower apart in a folder that was set up by hand.
func (c *consortium) boot(o *orgs.Org) {
	if c.sites != nil {
		c.startUnits(o)
		return
	}
	if o.NodeProgram == "" {
		o.StartUp()
		return
	}
	o.StartNode()
	o.StartFollower()
}

// note keeps what later lines need from a result.
func (c *consortium) note(line string, r fixture.CommandResult) (output string) {
	c.Helper()
	if r.Code != 0 {
		c.Fatalf("%s: exit code %d\n%s%s", line, r.Code, r.Out, r.Errs)
	}
	c.count(line)
	if m := printedFingerprint.FindStringSubmatch(r.Out + r.Errs); m != nil {
		c.fingerprint = m[1]
	}
	if m := printedProposal.FindStringSubmatch(r.Out); m != nil {
		c.proposal = m[1]
		c.awaitProposal(m[2])
	}
	return r.Out
}

// accept has members vote for the last proposal. The last of them decides it.
func (c *consortium) accept(voters ...*orgs.Org) {
	c.Helper()
	output := ""
	for _, o := range voters {
		output = c.run(o, voteLine)
	}
	fixture.Contains(c, output, "Accepted")
}

// awaitProposal waits until the members' nodes have a state of the last proposal, since no reader
// types faster than a node replicates.
func (c *consortium) awaitProposal(state string) {
	c.Helper()
	for _, o := range c.members {
		if o == c.unseated {
			continue
		}
		node := c.connect(o)
		c.poll("the node of "+o.Name+" has the proposal", func() error {
			var p struct{ ProposalState string }
			path := "/gov/members/proposals/" + c.proposal + "?api-version=2024-07-01"
			err := node.GetJSON(c.Context(), path, &p)
			if err == nil && p.ProposalState != state {
				err = fmt.Errorf("it is %s, want %s", p.ProposalState, state)
			}
			return err
		})
	}
}
