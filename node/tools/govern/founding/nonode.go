package founding

// RunsNoNode reports whether the record of an organisation says so.
func (p *Present) RunsNoNode(id Identity) bool {
	o := p.Organisations.ByMember(id.MemberID())
	return o != nil && o.Recorded && o.OperatorID == ""
}
