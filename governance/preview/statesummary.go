package preview

import (
	"concordat/governance/organisation"
	"concordat/governance/tables"
	"concordat/ledger/kv"
)

// stateSummary is the state that checks compare before and after.
type stateSummary struct {
	members      map[string]tables.MemberInfo
	active       []string // members, in byte order
	keys         map[string]bool
	participants int
	owners       int
	users        int
	endpoints    []string // of the application, in byte order
	nodes        map[string]tables.NodeInfo
	trusted      []string
	certs        map[string]string // endorsed, by node
	service      tables.ServiceInfo
	config       tables.ServiceConfig
	constitution string
	measurements map[string]int // rows, by table

	organisations organisation.List
	former        organisation.FormerList
	rule          *tables.ReplacementRule // nil for none
	waiting       []string                // operators of vacant and reserved seats
}

// measurementTables are the tables that must have a row before nodes of their platform can join.
var measurementTables = []string{
	tables.NodesVirtualMeasurements, tables.NodesVirtualHostData, tables.NodesSNPMeasurements,
	tables.NodesSNPHostData, tables.NodesSNPUVM, tables.NodesCodeIDs,
}

// readStateSummary reads the state that tx sees, with its own writes. A member, node or
// configuration that cannot be read counts as absent, as in votes. So members can also preview the
// proposal that corrects it.
func readStateSummary(tx *kv.Tx) (*stateSummary, error) {
	s := &stateSummary{
		members: map[string]tables.MemberInfo{}, keys: map[string]bool{},
		nodes: map[string]tables.NodeInfo{}, certs: map[string]string{},
		users:        len(tables.UserCerts.Keys(tx)),
		endpoints:    tables.Bytes{Name: tables.EndpointsTable}.Keys(tx),
		measurements: map[string]int{},
	}
	s.readMembers(tx)
	s.readOrganisations(tx)
	tables.Nodes.EachReadable(tx, func(id string, n tables.NodeInfo) {
		s.nodes[id] = n
		if n.Status == tables.NodeTrusted {
			s.trusted = append(s.trusted, id)
		}
	})
	tables.EndorsedCerts.Each(tx, func(id string, pem []byte) bool {
		s.certs[id] = string(pem)
		return true
	})
	for _, name := range measurementTables {
		s.measurements[name] = tx.Map(name).Size()
	}
	return s, s.readServiceRows(tx)
}

func (s *stateSummary) readMembers(tx *kv.Tx) {
	tables.Members.EachReadable(tx, func(id string, m tables.MemberInfo) {
		s.members[id] = m
		s.keys[id] = tables.MemberKeys.Has(tx, id)
		if m.Status != tables.MemberActive {
			return
		}
		s.active = append(s.active, id)
		switch role := m.EffectiveRole(s.keys[id]); {
		case !s.keys[id]:
		case role == tables.Participant:
			s.participants++
		case role == tables.Owner:
			s.owners++
		}
	})
}

func (s *stateSummary) readServiceRows(tx *kv.Tx) (err error) {
	if s.service, _, err = tables.Service.Get(tx); err != nil {
		return err
	}
	if c, _, err := tables.Config.Get(tx); err == nil {
		s.config = c
	}
	s.constitution, _, err = tables.ConstitutionText.Get(tx)
	return err
}
