package node

import (
	"concordat/ledger"
	"concordat/node/host/conditions"
	"concordat/node/nodeapi"
	"concordat/node/serve/http/frontend"
)

// wireConditions gives the list of conditions its sources.
func (n *Node) wireConditions() {
	n.conditions.Sources = []conditions.Source{
		n.consensusConditions, n.scriptConditions, n.disks.Conditions, n.cluster.CallerConditions,
		n.endpoints.AppConditions, n.endpoints.TokenKeys.Conditions,
	}
	n.conditions.View = func() ledger.View {
		if r := n.currentReplica(); r != nil {
			return r.View()
		}
		return 0
	}
}

// consensusConditions has the reasons for which a node serves no user at all.
func (n *Node) consensusConditions() []nodeapi.Condition {
	if !n.isAppOpen() {
		return conditions.If(true, frontend.CodeFrontendNotOpen, "does not serve users yet",
			"wait until members have opened the service, and the node has caught up")
	}
	return conditions.If(!n.cluster.HasWorkingPrimary(), frontend.CodePrimaryNotFound,
		"knows no primary with a working quorum", "check the other nodes, and the links to them")
}

func (n *Node) scriptConditions() []nodeapi.Condition {
	return conditions.If(n.work.interpreterProbe.Age() > folderProbeInterval, "NoInterpreter",
		"cannot make a JavaScript interpreter",
		"have its operator raise its limits of address space, mappings and memory")
}
