package testcluster

import "concordat/tests/wan"

// siteOf returns a node's site, which is nil without Options.Sites. A new node goes to the site of
// the one that was last killed or is paused, because a seat belongs to a host. Otherwise it gets a
// new site.
func (c *Cluster) siteOf(node int) (*wan.Site, error) {
	if c.opts.Hosts != nil {
		return c.opts.Hosts[node].Site, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opts.Sites == nil || c.sites[node] != nil {
		return c.sites[node], nil
	}
	var err error
	if c.vacantSite == nil {
		c.sites[node], err = c.opts.Sites.Add(c.opts.Link)
	} else {
		c.sites[node], c.vacantSite = c.vacantSite, nil
	}
	return c.sites[node], err
}

// setVacant offers a node's site to the next new node, or takes the offer back.
func (c *Cluster) setVacant(node int, vacant bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if vacant {
		c.vacantSite = c.sites[node]
	} else if c.vacantSite == c.sites[node] {
		c.vacantSite = nil
	}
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
