package history

import (
	"maps"
	"slices"

	"concordat/governance/motion"
	"concordat/governance/tables"
	"concordat/ledger/jsondoc"
)

var platforms = map[tables.QuoteFormat]string{
	tables.QuoteVirtual: "virtual", tables.QuoteSNP: "SEV-SNP", tables.QuoteSGX: "SGX",
	tables.QuoteTDX: "TDX",
}

// aboutNode returns the words that follow a node's id, as voters saw them: its operator, address,
// platform and code. The operator has a name if a member or user has the same certificate.
func (x *entry) aboutNode(n *tables.NodeInfo) string {
	node := motion.Node{
		Operator: n.Operator, Addresses: addresses(n), Platform: platforms[n.QuoteInfo.Format],
		Code: n.CodeDigest,
	}
	var virtual tables.VirtualQuote // all virtual nodes have one measurement
	if n.QuoteInfo.Format == tables.QuoteVirtual &&
		jsondoc.Unmarshal(n.QuoteInfo.Quote, &virtual) == nil {
		node.Code = virtual.HostData
	}
	user, _ := x.old(tables.UsersCerts, n.Operator)
	directory := motion.Directory{
		Members: map[string]string{n.Operator: x.name(n.Operator)},
		Users:   map[string]string{n.Operator: certName(user)},
		Nodes:   map[string]motion.Node{"": node},
	}
	return directory.About("")
}

// maxAddresses is the number of a node's addresses that a line has room for.
const maxAddresses = 3

// addresses returns where clients reach a node. Rows of old releases have no interfaces.
func addresses(n *tables.NodeInfo) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(n.RPCInterfaces)) {
		var i tables.Interface
		if jsondoc.Unmarshal(n.RPCInterfaces[name], &i) == nil && i.PublishedAddress != "" &&
			len(list) < maxAddresses {
			list = append(list, i.PublishedAddress)
		}
	}
	if len(list) == 0 && n.PubHost != "" {
		return []string{n.PubHost + ":" + n.PubPort}
	}
	return list
}

// theOne puts the words about a node at the end of a line.
func theOne(about string) string { return pick(about == "", "", ": the one"+about) }
