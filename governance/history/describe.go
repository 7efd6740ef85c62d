package history

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/firmware"
)

var platforms = map[tables.QuoteFormat]string{
	tables.QuoteVirtual: "virtual", tables.QuoteSNP: "SEV-SNP", tables.QuoteSGX: "SGX",
	tables.QuoteTDX: "TDX", tables.QuoteAzureSNP: "SEV-SNP on Azure",
}

// describeNode returns the words that follow a node's id: its operator, address, platform and code.
// The operator has a name if a member or user has the same certificate.
func (x *entryCheck) describeNode(n *tables.NodeInfo) (about string) {
	if n.Operator != "" {
		user, _ := x.rowBefore(tables.UsersCerts, n.Operator)
		about = " of operator " + formatPerson(cmp.Or(x.memberCertName(n.Operator), certName(user)),
			n.Operator)
	}
	if list := clientAddresses(n); len(list) > 0 {
		about += " at " + strings.Join(list, " and ")
	}
	code := n.CodeDigest
	var virtual tables.VirtualQuote // all virtual nodes have one measurement
	if n.QuoteInfo.Format == tables.QuoteVirtual &&
		jsondoc.Unmarshal(n.QuoteInfo.Quote, &virtual) == nil {
		code = virtual.HostData
	}
	platform := cmp.Or(platforms[n.QuoteInfo.Format], "unknown platform")
	if n.QuoteInfo.Format == tables.QuoteSNP && firmware.IsAllThatIsMeasured(n.QuoteInfo.Quote) {
		platform = firmware.Platform
	}
	return about + " (" + platform + ifElse(code == "", "", ", code "+shortIDWithEllipsis(code)) +
		")"
}

// formatAddress returns what a node says of itself, short, and in quotes if it is more than one
// word.
func formatAddress(text string) string {
	if text = truncateKey(text); strings.Contains(text, " ") {
		return strconv.Quote(text)
	}
	return text
}

// maxAddresses is the number of a node's addresses that a line lists at most.
const maxAddresses = 2

// clientAddresses returns where clients reach a node. Rows of old releases have no interfaces.
func clientAddresses(n *tables.NodeInfo) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(n.RPCInterfaces)) {
		var i tables.Interface
		if jsondoc.Unmarshal(n.RPCInterfaces[name], &i) == nil && i.PublishedAddress != "" &&
			len(list) < maxAddresses {
			list = append(list, formatAddress(i.PublishedAddress))
		}
	}
	if len(list) == 0 && n.PubHost != "" {
		return []string{formatAddress(n.PubHost + ":" + n.PubPort)}
	}
	return list
}
