// flaggroups.go decides by a flag's name under which title help lists it, and how it shows the
// flag's value. So both are the same in all commands.

package cli

import (
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"concordat/node/tools/cli/cmdutil"
)

// flagGroups are the titles in the order of help, with the names of their flags. The first one has
// all other flags, which are a command's own.
var flagGroups = []struct{ title, names string }{
	{"Flags", ""},
	{"Connection and credentials", `as cert created-at finish key member-cert member-key memory
		operator-cert operator-key prepare profile reader-key s3-ca s3-endpoint s3-keys s3-profile
		s3-region s3-soft-delete s3-virtual-hosted service-cert signature signer token-file url`},
	{"Overrides for disasters", `accept-discrepancy accept-fork accept-keyring-loss accept-loss
		expired`},
	{"Flags of every command", "help output passphrase-file"},
}

// FlagGroup has the flags that help lists under one title.
type FlagGroup struct {
	Title string
	Flags []*pflag.Flag
}

// GroupFlags returns all groups in the order of help, with the visible flags of the sets. A group
// may be empty.
func GroupFlags(sets ...*pflag.FlagSet) []FlagGroup {
	groups := make([]FlagGroup, len(flagGroups))
	for i, group := range flagGroups {
		groups[i].Title = group.title
	}
	for _, set := range sets {
		set.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				group := &groups[groupIndexOf(f)]
				group.Flags = append(group.Flags, f)
			}
		})
	}
	return groups
}

func groupIndexOf(f *pflag.Flag) int {
	for i, group := range flagGroups {
		if hasWord(group.names, f.Name) && !cmdutil.IsActionArgument(f) {
			return i
		}
	}
	return 0
}

// placeholders has the names of the flags that take a text, by the word that stands for the text.
var placeholders = map[string]string{
	"ADDRESS": `address bind dns follower-address gateway listen metrics ntp old-address
		peer-address publish`,
	"COMMIT": `at-least`,
	"DIR": `archive cache constitution-dir dir export extract follower inputs into js-app-bundle
		keyring ledger models new-keys proofs root secret-dir snapshots staging workspace`,
	"DURATION": `config-timeout s3-soft-delete signature-delay`,
	"FILE": `add-to anchors ballot cert claims-file collateral config constitution enclave env-file
		evidence feed file finish firmware floor follower-key issuer-cert issuer-key jwt-issuer key known
		ledger-secret like listen-cert listen-clients listen-key listen-token
		member-cert member-key operator-cert operator-key passphrase-file pin
		prepare proof reader-key receipt recovery-key report s3-ca s3-keys save-claims save-receipt
		seal-key service-cert share signature snapshot token-file webhook-secret`,
	"HEX":       `claims-digest fingerprint host-data measurement new-code`,
	"HOST":      `balancer`,
	"ID":        `accept-fork mldsa-key new old with without`,
	"IP/LENGTH": `ip`,
	"JSON":      `overrides`,
	"KEY=VALUE": `set`,
	"NAME": `accept allow allow-revoked as builtin cluster-domain curve except executor for format
		grant kind label listen-users log-level member method name namespace platform profile release
		replaces require s3-profile s3-region table test-issuer-users`,
	"ORIGIN":   `cors`,
	"PATH":     `against app losses-in memory out`,
	"PLACE":    `backup repair-from roots source`,
	"POSITION": `from to`,
	"PROGRAM":  `issuer-signer program signer`,
	"SIZE":     `ram size`,
	"TEXT": `content-type data header issuer output reason revision row run subject title
		wait-for`,
	"TIME": `at created-at`,
	"TXID": `accept-discrepancy accept-loss after inspect reached transaction`,
	"URL":  `pccs s3-endpoint test-issuer url webhook`,
}

// placeholderOf returns the word that stands for a flag's value, or "" for a switch.
func placeholderOf(f *pflag.Flag) string {
	switch kind := f.Value.Type(); {
	case kind == "bool":
		return ""
	case cmdutil.IsActionArgument(f):
		return kind
	case kind == "duration":
		return "DURATION"
	case slices.Contains([]string{"int", "int64", "uint", "uint32", "float64"}, kind):
		return "N"
	}
	for placeholder, names := range placeholders {
		if hasWord(names, f.Name) {
			return placeholder
		}
	}
	return unknownPlaceholder
}

// unknownPlaceholder stands for the value of a flag that placeholders lacks.
const unknownPlaceholder = "VALUE"

func hasWord(text, word string) bool { return slices.Contains(strings.Fields(text), word) }
