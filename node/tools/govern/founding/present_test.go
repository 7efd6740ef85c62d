package founding

import (
	"testing"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/tests/fixture"
)

func TestALedgerTellsWhetherItsNodesWereTooOld(t *testing.T) {
	for version, want := range map[string]bool{
		"": true, "0.5.0": true, "0.6.1": true,
		features.OldestPeer: false, "0.10.0-dev": false, "1.0.0": false, "unnamed": false,
	} {
		node := new(tables.NodeInfo)
		if version != "" {
			node.CertificateSigningRequest = "\n" + features.DeclarationMark + " v" + version + " "
		}
		p := &Present{seats: tables.Seats{
			"trusted": {Node: node, Voting: true}, "vacant": {Node: new(tables.NodeInfo)},
		}}
		fixture.Equal(t, p.RanUnsupportedRelease(), want, version)
	}
}
