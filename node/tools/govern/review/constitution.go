// constitution.go says whether a proposed constitution is genuine. The member's own program judges
// that, because the node that makes the preview of an upgrade is older than its constitution.

package review

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/governance/preview"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/diff"
	"concordat/node/client"
	"concordat/node/host/run"
	"concordat/node/tools/govern/constitutions"
)

// Constitution is what this program knows about a proposed constitution.
type Constitution struct {
	// Genuine: the text is what this program makes of the one in force for an upgrade. So members
	// who trust the program need not read the difference.
	Genuine bool   `json:"genuine"`
	SHA256  string `json:"sha256"`
	Verdict string `json:"verdict"`
	// Deviation has the raw lines from the genuine text to the proposed one, if they are fewer
	// than those from the text in force. Among the changes of a release they would be missed.
	Deviation []string `json:"deviation,omitempty"`
	rank      string
}

const (
	thisProgram = "your program, Concordat " + run.Version
	readIt      = "The rules for all later votes would change, and can give anybody any power: read every changed line."
)

// IsGenuine is the verdict Genuine alone. It does not run the proposed text, so that the texts of a
// rival cannot slow a list of proposals down.
func IsGenuine(inForce, proposed string) bool {
	return slices.ContainsFunc([]bool{false, true}, func(virtual bool) bool {
		next, err := constitutions.Upgrade(inForce, virtual)
		return err == nil && strings.TrimSpace(next.Text) == strings.TrimSpace(proposed)
	})
}

// JudgeConstitution compares a proposed constitution with the genuine successors of the one in
// force, which is "" if it is unknown.
func JudgeConstitution(inForce, proposed string) *Constitution {
	c := &Constitution{SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(proposed))), rank: Danger}
	addsVirtual := !constitutions.Load(inForce).Has(constitutions.VirtualAction) &&
		constitutions.Load(proposed).Has(constitutions.VirtualAction)
	genuine := inForce
	if next, err := constitutions.Upgrade(inForce, addsVirtual); err == nil {
		genuine = next.Text
	}
	c.Genuine = IsGenuine(inForce, proposed)
	switch {
	case c.Genuine && constitution.IsDefault(inForce):
		c.rank = Note
		c.Verdict = "The new constitution is genuine: it is the default of " + thisProgram +
			". It replaces " + constitution.Name(inForce) + "."
	case c.Genuine:
		c.rank = Note
		c.Verdict = "The new constitution is a genuine update: your service's own rules stay, and all that changes comes from " + thisProgram + "."
	case inForce != "" && runtime.Refuses(inForce):
		c.Verdict = "This program cannot tell whether the new constitution is a genuine update. It would have to run the one in force, and its JavaScript engine is not confined. " + readIt
	case constitution.IsDefault(proposed):
		c.Verdict = "The new constitution is " + constitution.Name(proposed) +
			", but no update of the one in force: rules or corrections could be lost. " + readIt
	default:
		c.Verdict = "The new constitution is NOT a genuine one: it has text that " + thisProgram +
			", does not know. " + readIt
		if lines := diff.Texts(genuine, proposed); inForce != "" &&
			len(lines) < len(diff.Texts(inForce, proposed)) {
			c.Deviation = lines
			c.Verdict += " If it is said to come from another release, review it with a build of that release that you trust."
		}
	}
	if addsVirtual {
		if c.Genuine {
			c.rank = Caution
		}
		c.Verdict += " It adds the actions by which members can admit virtual nodes, which protect nothing."
	}
	return c
}

// replaceWarning puts the verdict in place of the node's opinion. It does so too if the node has
// none.
func (c *Constitution) replaceWarning(list []client.Warning) []client.Warning {
	list = slices.DeleteFunc(list,
		func(w client.Warning) bool { return w.Code == preview.ConstitutionChanged })
	return slices.Insert(list, 0, client.Warning{
		Code: preview.ConstitutionChanged, Rank: c.rank,
		Text: c.Verdict + " Its SHA-256 is " + c.SHA256 + ".",
	})
}
