//go:build integration

package years

import (
	"os/exec"

	"concordat/tests/wan"
	"concordat/tests/wan/wantest"
)

// spreadOverSites gives each folder a site, if LINKS names a link. An organisation's commands run
// at the site of its present address. The load reaches each node without a link.
func (c *consortium) spreadOverSites() {
	network, link := wantest.Chosen(c)
	if network == nil {
		return
	}
	sites := map[string]*wan.Site{}
	for _, o := range c.folders {
		site := wantest.Add(c, network, link)
		o.Address = site.HostPort(8000)
		sites[o.Address] = site
		o.Launch = func(cmd *exec.Cmd) error { return sites[o.Address].Start(cmd) }
	}
	c.Cleanup(func() {
		if network.Sent() == 0 {
			c.Error("nothing passed the links")
		}
		c.Logf("the sites sent %.0f MB", float64(network.Sent())/1e6)
	})
}
