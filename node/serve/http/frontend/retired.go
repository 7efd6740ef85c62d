package frontend

// HeaderRetired marks the refusal of a retired node, so that a client goes on to another at once.
const HeaderRetired = "x-concordat-retired"

func (f *Frontend) isRetired() bool { return f.cfg.Topology != nil && f.cfg.Topology.IsRetired() }

// RefuseIfRetired returns the refusal of a retired node, and nil on any other. Clients of all
// releases repeat a request with that code at their next address. The connection ends, so that a
// load balancer chooses again.
func (c *Context) RefuseIfRetired() error {
	if !c.Frontend.isRetired() {
		return nil
	}
	e := Unavailable(CodePrimaryNotFound,
		"This node is retired, and its state is old: ask another node of the service.")
	e.Header, e.Close = append(e.Header, headerField(HeaderRetired, "true")), true
	return droppedRun{e}
}
