package image

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/action"
	"concordat/ledger/base/jsondoc"
)

// Difference is a part that two images do not share. A value is empty where an image lacks it.
type Difference struct {
	Name  string `json:"name"`
	Own   string `json:"own"`
	Other string `json:"other"`
}

// Change says what the part is in the other image: extra, missing or different.
func (d Difference) Change() string {
	switch {
	case d.Own == "":
		return "extra"
	case d.Other == "":
		return "missing"
	}
	return "different"
}

// Comparison says how a manifest or a proposal differs from one's own build.
type Comparison struct {
	// Differences has causes before their effects: inputs, then files, then measurements.
	Differences []Difference `json:"differences"`
	// OtherActions names the actions of a proposal that list no code. Nothing is said about them.
	OtherActions []string `json:"other_actions"`
}

// Compare compares m with the text of another manifest, or of a proposal. Of a proposal the actions
// count: it is identical only if they list exactly what m does. Its manifest, if it has one, is the
// proposer's word, and serves to name the cause of a difference.
func (m *Manifest) Compare(text []byte) (*Comparison, error) {
	p, err := action.ParseProposal(text)
	if err != nil {
		return nil, err
	}
	c := &Comparison{Differences: []Difference{}, OtherActions: []string{}}
	described, hasManifest := p.Doc.Lookup(ProposalMember)
	if !p.HasActionList {
		described, hasManifest = p.Doc, true
	}
	if hasManifest {
		other, err := ParseManifest(described.Append(nil))
		if err != nil {
			return nil, err
		}
		c.compareManifests(m, other)
	}
	if p.HasActionList {
		c.compareActions(m, p.Actions)
	}
	return c, nil
}

func (c *Comparison) compareManifests(own, other *Manifest) {
	c.compareValue("target", string(own.For), string(other.For))
	c.compareValue("revision", own.Revision, other.Revision)
	c.compareValue("compiler", own.Compiler, other.Compiler)
	c.compareValue("compiler settings", own.Settings, other.Settings)
	c.compareValue("command line", own.CommandLine, other.CommandLine)
	c.compareValue("memory", formatMemory(own.MemoryMiB), formatMemory(other.MemoryMiB))
	compareMaps(c, "input %s", own.Inputs, other.Inputs)
	compareMaps(c, "file %s", own.Outputs, other.Outputs)
	compareMaps(c, "register %s", own.Registers, other.Registers)
	compareMaps(c, "disk register %s", own.DiskRegisters, other.DiskRegisters)
	c.compareValue("address of the digests", fmt.Sprint(own.DigestsAddress),
		fmt.Sprint(other.DigestsAddress))
	c.compareValue("measurement", own.Measurement, other.Measurement)
	c.compareValue("host data", own.HostData, other.HostData)
}

func formatMemory(mib int) string {
	if mib == 0 {
		return ""
	}
	return fmt.Sprint(mib, "MB")
}

func (c *Comparison) compareValue(name, own, other string) {
	if own != other {
		c.Differences = append(c.Differences, Difference{name, own, other})
	}
}

func compareMaps(c *Comparison, format string, own, other map[string]string) {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(other))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		c.compareValue(fmt.Sprintf(format, key), own[key], other[key])
	}
}

// AdmitsCode reports whether an action lets further code join.
func AdmitsCode(name string) bool {
	return slices.Contains([]string{
		addMeasurement, addHostData, addEndorsement, addCode, "add_virtual_measurement",
		"add_virtual_host_data",
	}, name)
}

func (c *Comparison) compareActions(own *Manifest, proposed []action.Proposed) {
	p, _ := action.ParseProposal(own.Proposal()) // without a proposal it has no actions
	if len(p.Actions) == 0 {
		c.compareValue("listed code", "none: build with --like", "")
	}
	compareMaps(c, "action %s", admittedBy(p.Actions), admittedBy(proposed))
	for _, a := range proposed {
		if name, _ := a.Name(); !AdmitsCode(name) {
			c.OtherActions = append(c.OtherActions, name)
		}
	}
}

// admittedBy returns the arguments of the actions that admit code, by name, as sorted lines.
func admittedBy(actions []action.Proposed) map[string]string {
	lines := map[string][]string{}
	for _, a := range actions {
		if name, _ := a.Name(); AdmitsCode(name) {
			lines[name] = append(lines[name], string(a.Args().Canonical().Append(nil)))
		}
	}
	texts := map[string]string{}
	for name, list := range lines {
		slices.Sort(list)
		texts[name] = strings.Join(list, "\n")
	}
	return texts
}

// IsProposed reports whether a proposal describes a machine image.
func IsProposed(text []byte) bool {
	doc, _ := jsondoc.Parse(text)
	return !doc.Get(ProposalMember).IsNull()
}
