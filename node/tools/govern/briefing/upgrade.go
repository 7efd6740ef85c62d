// upgrade.go says from which version to which an upgrade leads. A proposal names only a digest, so
// each version comes with whose word it is.

package briefing

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"concordat/governance/action"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	"concordat/node/attest/platform"
	"concordat/node/host/run"
	"concordat/node/tools/govern/review"
)

// Upgrade describes a proposal that moves the nodes to other code.
type Upgrade struct {
	// Measurement and HostData name the new code. A part that the proposal leaves alone is "".
	Measurement string `json:"measurement,omitempty"`
	HostData    string `json:"hostData,omitempty"`
	// From has the versions that trusted nodes with other code report, while the proposal is open.
	From []string `json:"from,omitempty"`
	// To is the new version, "" if no source names one. Source says on whose word.
	To     string `json:"to,omitempty"`
	Source string `json:"source,omitempty"`
	// Now and Next say the same in sentences.
	Now              string `json:"now,omitempty"`
	Next             string `json:"next"`
	isOpen, hasMoved bool
}

// The sources of the new version.
const (
	SourceProgram  = "program"  // the new code is the program that shows the proposal
	SourceNode     = "node"     // a trusted node runs the new code, and reports it
	SourceProposer = "proposer" // the title names it, and nothing checks that
)

const setUpgrade = "set_code_upgrade"

// codeActions are the actions that name new code.
var codeActions = []string{
	setUpgrade, "add_virtual_host_data", "add_snp_host_data", "add_snp_measurement", "add_node_code",
}

var digestPattern = regexp.MustCompile(`^[0-9a-f]{64,96}$`)

// parseUpgrade returns nil unless a proposal names exactly one new code, and either moves the seats
// to it or brings a constitution. A stored constitution of 0.3.0 can do only the second.
func parseUpgrade(text []byte) *Upgrade {
	p, _ := action.ParseProposal(text) // a text that is not JSON has no actions
	u, isUpgrade := new(Upgrade), false
	isVirtual := map[bool]bool{} // of each action: code for both kinds of machines is not one code
	for _, a := range p.Actions {
		name, _ := a.Name()
		isUpgrade = isUpgrade || name == setUpgrade || name == "set_constitution"
		if !slices.Contains(codeActions, name) {
			continue
		}
		platform, _ := a.Args().Get("platform").Str()
		isVirtual[name == "add_virtual_host_data" || name == setUpgrade && platform == "virtual"] = true
		parts := map[string]*string{"host_data": &u.HostData, "measurement": &u.Measurement,
			"code_id": &u.Measurement}
		named := false
		for argument, part := range parts {
			value := a.Args().Get(argument)
			if value.IsNull() {
				continue
			}
			written, _ := value.Str()
			digest := action.PlainID(written)
			if action.Find(name).Field(argument) == nil || !digestPattern.MatchString(digest) ||
				*part != "" && *part != digest {
				return nil
			}
			*part, named = digest, true
		}
		if !named {
			return nil
		}
	}
	if !isUpgrade || len(isVirtual) != 1 {
		return nil
	}
	return u
}

// Upgrade describes the upgrade in a proposal, and returns nil if it is none.
func (b *Briefing) Upgrade(ctx context.Context, text []byte, state string) *Upgrade {
	u := parseUpgrade(text)
	if u == nil {
		return nil
	}
	u.describe(b.fetchPrograms(ctx), ownDigest(), action.ParseNote(text).Title)
	if u.isOpen = state == string(tables.Open); !u.isOpen { // the nodes may have moved since
		u.From, u.Now = nil, ""
	}
	return u
}

// program is the code of some trusted nodes.
type program struct {
	code    string // its parts, joined by a colon
	version string // "" if no node tells
}

// versionPattern matches a version, and nothing that could pass for the words around it.
var versionPattern = regexp.MustCompile(`\b\d{1,4}\.\d{1,4}\.\d{1,4}(-(dev|rc\d{1,3}))?\b`)

func (u *Upgrade) describe(programs []program, own, title string) {
	u.hasMoved = len(programs) > 0
	for _, p := range programs {
		parts := append(strings.Split(p.code, ":"), "")
		isNew := slices.Contains(parts, u.Measurement) && slices.Contains(parts, u.HostData)
		switch u.hasMoved = u.hasMoved && isNew; {
		case p.version == "":
		case isNew:
			u.To, u.Source = p.version, SourceNode
		case !slices.Contains(u.From, p.version):
			u.From = append(u.From, p.version)
		}
	}
	slices.SortFunc(u.From, compareVersions)
	switch {
	case u.hasMoved:
		u.Now = "All nodes run the new code already."
	case len(u.From) > 0:
		u.Now = "Concordat " + strings.Join(u.From, " and ") + ", as the nodes report."
	default:
		u.Now = "No node with other code tells its version."
	}
	claims := versionPattern.FindAllString(title, -1)
	switch {
	case u.Measurement == "" && u.HostData == own:
		u.To, u.Source = run.Version, SourceProgram
		u.Next = "Concordat " + u.To + ". Checked: the new code is the very program that shows you this."
	case u.To != "":
		u.Next = "Concordat " + u.To + ", as reported by a trusted node that runs the new code already."
	case len(claims) > 0:
		u.To, u.Source = claims[len(claims)-1], SourceProposer
		u.Next = "The proposer calls it " + u.To + ". Nothing checks that: compare the digest with that of a build that you trust."
	default:
		u.Next = "The version is unknown, since a digest does not tell it: compare the digest with that of a build that you trust."
	}
	if len(u.From) > 0 && u.To != "" && compareVersions(u.To, u.From[len(u.From)-1]) < 0 {
		u.Next += " That is an EARLIER version than nodes run now."
	}
}

// compareVersions compares the three numbers of two versions.
func compareVersions(a, b string) int {
	numbers := func(version string) (list []int) {
		version, _, _ = strings.Cut(version, "-")
		for part := range strings.SplitSeq(version, ".") {
			n, _ := strconv.Atoi(part) // versionPattern matched it
			list = append(list, n)
		}
		return list
	}
	return slices.Compare(numbers(a), numbers(b))
}

// Title returns words such as "Upgrade from 1.1.0 to 1.2.0". A claim stands in it only as one.
func (u *Upgrade) Title() string {
	title := "Upgrade"
	if u.isOpen && u.hasMoved {
		title = "Set the terms of the upgrade"
	} else if len(u.From) > 0 {
		title += " from " + strings.Join(u.From, " and ")
	}
	code := " to code " + escape.Prefix(u.Measurement+u.HostData, 8) + "…"
	switch u.Source {
	case "":
		return title + code
	case SourceProposer:
		return title + code + ", which the proposer calls " + u.To
	}
	return title + " to " + u.To
}

// Summarize returns what a proposal does, on one line. u is its upgrade, or nil. Only the actions
// that name the new code, and a genuine constitution, go without saying in an upgrade.
func (b *Briefing) Summarize(ctx context.Context, text []byte, steps []action.Step,
	u *Upgrade) string {
	if u == nil {
		return action.Summarize(steps)
	}
	var others []action.Step
	for _, s := range steps {
		if s.Name == "set_constitution" {
			if b.hasGenuineConstitution(ctx, text) {
				continue
			}
			if u.isOpen { // the constitution that a closed one met is gone
				s.Title += " by one that is NOT its genuine update"
			}
		}
		if !slices.Contains(codeActions, s.Name) {
			others = append(others, s)
		}
	}
	return strings.TrimSuffix(u.Title()+"; "+action.Summarize(others), "; ")
}

func (b *Briefing) hasGenuineConstitution(ctx context.Context, text []byte) bool {
	if b.constitution == "" {
		b.constitution, _ = b.service.Constitution(ctx) // without it none is genuine
	}
	code := review.ParseCode(text)
	return code.Constitution != nil && len(code.Unclear) == 0 &&
		review.IsGenuine(b.constitution, *code.Constitution)
}

// versionTimeout is how long a page waits for the nodes' versions. A silent node must not hold up a
// vote.
const versionTimeout = 3 * time.Second

// fetchPrograms asks the trusted nodes for their versions. For each code the first answer counts.
func (b *Briefing) fetchPrograms(ctx context.Context) []program {
	if b.programs != nil {
		return b.programs
	}
	addresses := map[string][]string{}
	for _, n := range b.fetchDirectory(ctx).Nodes {
		if n.Trusted && n.Code != "" {
			addresses[n.Code] = append(addresses[n.Code], n.Addresses...)
		}
	}
	b.programs = make([]program, len(addresses))
	var fetches sync.WaitGroup
	for i, code := range slices.Sorted(maps.Keys(addresses)) {
		fetches.Go(func() { b.programs[i] = program{code, b.fetchVersion(ctx, addresses[code])} })
	}
	fetches.Wait()
	return b.programs
}

// fetchVersion returns the version that one of some addresses reports first, or "".
func (b *Briefing) fetchVersion(ctx context.Context, addresses []string) string {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	versions := make([]string, len(addresses))
	var fetches sync.WaitGroup
	for i, address := range addresses {
		fetches.Go(func() {
			var answer struct {
				Text string `json:"ccf_version"`
			}
			if b.service.At("https://"+address).GetJSON(ctx, "/node/version", &answer) == nil {
				_, own, _ := strings.Cut(answer.Text, "-concordat-")
				versions[i] = versionPattern.FindString(own)
				cancel()
			}
		})
	}
	fetches.Wait()
	return cmp.Or(versions...)
}

// ownDigest returns the SHA-256 of this program, which is its code on the virtual platform. It is
// "?" if the file cannot be read.
var ownDigest = sync.OnceValue(func() string {
	path, _ := platform.ProgramPath() // "" cannot be opened
	file, err := os.Open(path)
	if err != nil {
		return "?"
	}
	defer func() { _ = file.Close() }() // only read
	h := sha256.New()
	if _, err := io.Copy(h, file); err != nil {
		return "?"
	}
	return fmt.Sprintf("%x", h.Sum(nil))
})
