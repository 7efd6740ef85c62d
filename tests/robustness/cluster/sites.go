package cluster

import "concordat/tests/wan"

// siteOf returns a node's site, and makes it at the first call. It is nil without Options.Sites.
func (c *Cluster) siteOf(node int) (*wan.Site, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opts.Sites == nil || c.sites[node] != nil {
		return c.sites[node], nil
	}
	site, err := c.opts.Sites.Add(c.opts.Link)
	c.sites[node] = site
	return site, err
}

// moveToSite lets a node listen at the address of its site, in place of loopback.
func moveToSite(config map[string]any, site *wan.Site) {
	network := config["network"].(map[string]any)
	network["node_to_node_interface"].(map[string]any)["bind_address"] = site.HostPort(0)
	for _, i := range network["rpc_interfaces"].(map[string]any) {
		i.(map[string]any)["bind_address"] = site.HostPort(0)
	}
	certificate := config["node_certificate"].(map[string]any)
	certificate["subject_alt_names"] = []string{"iPAddress:" + site.Addr.String()}
}
