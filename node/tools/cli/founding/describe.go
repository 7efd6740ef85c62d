// describe.go tells people what they found or join, and what they do next.

package founding

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"concordat/governance/constitution"
	"concordat/governance/organisation"
	"concordat/governance/snpfloor"
	"concordat/ledger/base/escape"
	"concordat/node/attest/platform"
	"concordat/node/host/docref"
	"concordat/node/tools/govern/founding"
)

// The lines that start the node whose folder init service or join wrote.
const (
	configFlag     = " --config " + founding.NodeConfigFile
	processCommand = "concordat node" + configFlag
	enclaveCommand = "ego run concordat-enclave" + configFlag
	diskCommand    = "concordat image disk data.img"
)

// nodeCommands returns the lines that start a node with this code, with shell comments.
func nodeCommands(code *founding.Code) string {
	var lines []string
	switch code.Platform {
	case platform.SGX:
		lines = []string{enclaveCommand + "  # with the file that `make enclave` built"}
	case platform.SNP, platform.TDX:
		lines = []string{
			diskCommand + "  # only once",
			"concordat image run " + imageFolder(code) +
				" data.img  # with the folder that `make machine-image` built",
		}
	case platform.AzureSNP:
		lines = []string{
			"concordat image disk data.vhd --for azure --ntp SERVER > create.sh  # only once",
			"sh -e create.sh  # with the variables from " + docref.Cite("CLOUDS.md"),
		}
	default:
		lines = []string{processCommand}
		if code.IsOtherProgram() {
			lines = []string{
				"# the one of these whose program has the host data above:",
				"OE_SIMULATION=1 " + enclaveCommand,
				"concordat image run IMAGE data.img  # after `" + diskCommand + "`, only once",
				"PROGRAM node" + configFlag,
			}
		}
	}
	return strings.Join(lines, "\n  ")
}

// bootCommands returns the lines that start node and follower.
func bootCommands(code *founding.Code) string {
	const up = "concordat up"
	lines := []string{up}
	switch {
	case code.Platform == platform.SGX:
		lines = []string{up + "  # with concordat-enclave, which `make enclave` built, in this folder"}
	case code.Platform == platform.SNP || code.Platform == platform.TDX:
		lines = []string{
			diskCommand + "  # only once",
			up + " -- concordat image run " + imageFolder(code) +
				" data.img  # the first time, with the folder that `make machine-image` built",
			up + "  # from then on",
		}
	case code.Platform == platform.AzureSNP:
		lines = []string{nodeCommands(code), up + "  # Azure runs the node, and this the follower"}
	case code.IsOtherProgram():
		lines = []string{
			"# the first time, the one of these whose program has the host data above:",
			up + "  # with concordat-enclave in this folder, in EGo's simulation",
			up + " -- concordat image run IMAGE data.img  # after `" + diskCommand + "`",
			up + " -- PROGRAM node" + configFlag,
			"# from then on:",
			up,
		}
	}
	return strings.Join(lines, "\n  ")
}

func imageFolder(code *founding.Code) string {
	return "dist/machine/" + strings.ToLower(string(code.Platform))
}

// result is what init service and join print as JSON.
type result struct {
	Fingerprint string           `json:"fingerprint"`
	Charter     founding.Charter `json:"charter"`
}

func newResult(inv *founding.Invitation) result { return result{inv.Fingerprint(), inv.Charter} }

// builtinDefaults say what a built-in application does without settings.
var builtinDefaults = map[string]string{
	"transparency": "; it admits no statement until members vote a policy",
	"ledger":       "; every user whom members vote in is an administrator",
}

func writeLine(w io.Writer, name, format string, args ...any) {
	fmt.Fprintf(w, "%-13s %s\n", name, escape.Line(fmt.Sprintf(format, args...)))
}

func writeCode(w io.Writer, code *founding.Code) {
	writeLine(w, "platform", "%s", code.Platform)
	if code.Platform != platform.Virtual && code.Measurement != "" {
		writeLine(w, "measurement", "%s", code.Measurement)
	}
	if code.HostData != "" {
		writeLine(w, "host data", "%s", code.HostData)
	}
	floor := code.Minimums()
	for _, cpuid := range slices.Sorted(maps.Keys(floor)) {
		writeLine(w, "firmware", "at least %s on processor %s", floor[cpuid], cpuid)
	}
}

func writeCharter(w io.Writer, c *founding.Charter, own string) {
	line := func(name, format string, args ...any) { writeLine(w, name, format, args...) }
	line("founder", "%s, with the node at %s", c.Founder, c.Address)
	for _, card := range c.Cards {
		name := card.Name
		if name == own {
			name += " (you)"
		}
		line("member", "%s  %s", card.Fingerprint(), name)
	}
	line("threshold", "%d of %d shares open the private ledger", c.Threshold, len(c.Cards))
	line("constitution", "%s", describeConstitution(c.Constitution))
	writeCode(w, &c.Code)
	r := c.Rules
	line("replacement", "an operator's next node takes the seat of one that is silent for %d s, %d times",
		r.SilentSeconds, r.Replacements)
	line("renewal", "certificates last %d days, and are renewed %d days before they expire",
		r.CertificateDays, r.RenewalDays)
	line("recovery", "after a power cut, the followers of more than half of the members open the service")
	line("authority", "one certificate for clients, across recoveries, for %d days", r.AuthorityDays)
	if c.IsLikeCCF {
		line("behaviour", "CCF's, in place of the safe defaults")
	}
	if r.Closed {
		line("strangers", "get only what a client needs to connect and to verify, over TLS 1.3")
	} else {
		line("strangers", "ANYBODY can read users, members, proposals, code and metrics, and copy the encrypted ledger")
	}
	if c.IsPostQuantum() {
		line("secrecy", "post-quantum: only hybrid keys get secrets, and CCF cannot recover the ledger")
	} else {
		line("secrecy", "NOT post-quantum, since a card has an RSA recovery key")
	}
	if c.Curve != "" {
		line("curve", "the ledger is signed with %s, which is faster and weaker than %s", c.Curve, defaultCurve)
	}
	if c.Builtin != "" {
		line("application", "%s, built in%s", c.Builtin, builtinDefaults[c.Builtin])
	}
	line("fingerprint", "%s", c.Fingerprint())
}

func describeConstitution(digest string) string {
	for _, text := range []string{constitution.Default(), constitution.Development()} {
		if founding.DigestOf(text) == digest {
			return constitution.Identify(text)
		}
	}
	return "SHA-256 " + digest + " (NOT this program's default: read the founder's node/constitution.js)"
}

func codeWarnings(code *founding.Code) (list []string) {
	if code.Platform == platform.Virtual {
		list = append(list, "the virtual platform protects nothing: each operator can read and change everything, also what is sealed")
	}
	if len(code.Flaws) > 0 {
		list = append(list, "weaker evidence is accepted: "+strings.Join(code.Flaws, ", "))
	}
	list = append(list, floorWarnings(code)...)
	if !code.CanSeal() {
		list = append(list, "this platform seals nothing: after a power cut members run `concordat recover approve`")
	}
	return list
}

const thresholdWarning = "with a threshold of 1, each member alone can read the private ledger"

func warnings(c *founding.Charter) []string {
	list := codeWarnings(&c.Code)
	if c.Threshold == 1 && len(c.Cards) > 1 {
		list = append(list, thresholdWarning)
	}
	n := len(c.Cards)
	numbers := organisation.Numbers{Members: n, Shares: n, Threshold: c.Threshold}
	return withLostKeyCost(list, numbers)
}

func withLostKeyCost(warnings []string, n organisation.Numbers) []string {
	if cost := n.LostKeyCost(); cost != "" {
		return append(warnings, cost)
	}
	return warnings
}

// floorWarnings compares the floor of an invitation with the one of this program.
func floorWarnings(code *founding.Code) (list []string) {
	rows, _ := code.Minimums().Rows() // the charter is valid
	if code.IsSNP() && len(rows) == 0 {
		return []string{"this invitation has no floor for AMD's firmware, so the founder's host may be able to read the service's keys: ask for a new one, or look for OLD FIRMWARE in `concordat attest verify`"}
	}
	for _, cpuid := range slices.Sorted(maps.Keys(rows)) {
		row := rows[cpuid]
		flaws := append(snpfloor.Flaws(cpuid, row), snpfloor.UnfixedLater(cpuid, row)...)
		if len(flaws) > 0 {
			list = append(list, fmt.Sprintf("a host with processor %s may be able to read or change its node: %s",
				cpuid, strings.Join(flaws, ", ")))
		}
	}
	return list
}

// writeNextCommands names the ports too, unless at is nil.
func writeNextCommands(w io.Writer, code *founding.Code, at *founding.Addresses) {
	if at != nil {
		writeAddresses(w, at)
	}
	fmt.Fprintf(w, "\nnext, in this folder, now and after every boot:\n  %s\n"+
		"your follower votes in your name for the opening with these rules, once all members and nodes are there\n", bootCommands(code))
}

func writeAddresses(w io.Writer, at *founding.Addresses) {
	fmt.Fprintf(w, "your node must be reachable at %s, and for other nodes at %s\n", at.RPC, at.Peer)
	if names := at.OtherNames(); len(names) > 0 {
		fmt.Fprintf(w, "its certificate also has %s\n", strings.Join(names, " and "))
	}
}
