package follow

import (
	"maps"
	"slices"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/node/tools/follow/internal/running"
)

// newSearch returns a search for the followed service and those of its authority, at the sources
// and at the trusted nodes of the copy.
func (f *Follower) newSearch() *running.Search {
	s := new(running.Search)
	s.AddCerts(f.view.Load().trustedCert())
	for _, source := range f.listSources() {
		if node, ok := source.Source.(running.Prober); ok {
			s.Nodes = append(s.Nodes, node)
		}
	}
	f.State(func(tx *kv.Tx) {
		row, _, _ := tables.Authority.Get(tx) // the audit reports a bad row
		s.AddCerts([]byte(row.Trusted(time.Now())))
		s.AddURLs(trustedNodeURLs(tx)...)
		s.Retired = slices.Collect(maps.Keys(retiredNodes(tx)))
	})
	return s
}

// trustedNodeURLs returns the published addresses of the trusted nodes, sorted.
func trustedNodeURLs(tx *kv.Tx) (urls []string) {
	tables.Nodes.EachReadable(tx, func(_ string, row tables.NodeInfo) {
		for _, text := range row.RPCInterfaces {
			var i tables.Interface
			err := jsondoc.Unmarshal(text, &i)
			if err == nil && row.Status == tables.NodeTrusted && i.PublishedAddress != "" {
				urls = append(urls, "https://"+i.PublishedAddress)
			}
		}
	})
	slices.Sort(urls)
	return urls
}
