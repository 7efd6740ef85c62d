package tables

import (
	"bytes"
	"encoding/asn1"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
)

// mayDiffer lists the fields of a row in which a node may differ from the one whose seat it takes
// without a vote. Members saw the whole row of that one, so all other fields must be equal, also
// those that are added later. A field with a function is compared as that returns it.
// docs/spec/node.md has the same list.
var mayDiffer = map[string]func(*NodeInfo) any{
	// Each process has keys of its own, and evidence about them.
	"cert": nil, "encryption_pub_key": nil, "public_key": nil,
	"certificate_signing_request": requestedNames,
	"quote_info":                  func(n *NodeInfo) any { return n.QuoteInfo.Format },
	// The rule compares the code with that of a living node.
	"code_digest": nil,
	// The service writes these.
	"ledger_secret_seqno": nil, "retired_committed": nil, "status": nil,
	// The system may choose ports, and only published addresses concern others.
	"node_to_node_interface": func(n *NodeInfo) any {
		return publishedInterface(n.NodeToNodeInterface)
	},
	"rpc_interfaces": publishedRPC,
	// These repeat parts of the interfaces.
	"nodehost": nil, "nodeport": nil, "pubhost": nil, "pubport": nil, "rpchost": nil,
	"rpcport": nil,
}

// Differences returns the names of the fields, in order, that keep a node from taking the seat of
// another one without a vote.
func (n *NodeInfo) Differences(old *NodeInfo) (fields []string, err error) {
	is, err := n.comparableFields()
	if err != nil {
		return nil, err
	}
	was, err := old.comparableFields()
	if err != nil {
		return nil, err
	}
	all := maps.Clone(is)
	maps.Copy(all, was)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if is[name] != was[name] {
			fields = append(fields, name)
		}
	}
	return fields, nil
}

// comparableFields returns the fields of a row that must be equal, as canonical JSON.
func (n *NodeInfo) comparableFields() (map[string]string, error) {
	text, err := jsondoc.Marshal(n)
	if err != nil {
		return nil, err
	}
	row, err := jsondoc.Parse(text)
	if err != nil {
		return nil, err
	}
	fields := map[string]string{}
	for _, m := range row.Members() {
		if _, listed := mayDiffer[m.Name]; !listed && !m.Value.IsNull() {
			fields[m.Name] = string(m.Value.Canonical().Append(nil))
		}
	}
	for name, part := range mayDiffer {
		if part == nil {
			continue
		}
		if text, err = json.Marshal(part(n)); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		fields[name] = string(text)
	}
	return fields, nil
}

// publishedInterface returns an interface with the host that others connect to in place of its
// addresses.
func publishedInterface(raw jsondoc.Opaque) []string {
	i, err := jsondoc.Parse(raw)
	if err != nil || i.Kind() != jsondoc.Object {
		return []string{string(raw)}
	}
	settings := slices.DeleteFunc(slices.Clone(i.Members()), func(m jsondoc.Member) bool {
		return m.Name == "bind_address" || m.Name == "published_address"
	})
	return []string{
		publishedHost(raw), string(jsondoc.NewObject(settings...).Canonical().Append(nil)),
	}
}

func publishedRPC(n *NodeInfo) any {
	all := map[string][]string{}
	for name, raw := range n.RPCInterfaces {
		all[name] = publishedInterface(raw)
	}
	return all
}

var oidSubjectAltName = asn1.ObjectIdentifier{2, 5, 29, 17}

// requestedNames returns the subject and the extensions that a node wants in its certificate. For a
// request that cannot be read it returns the whole text.
func requestedNames(n *NodeInfo) any {
	csr, err := keys.ParseCSR([]byte(n.CertificateSigningRequest))
	if err != nil {
		return n.CertificateSigningRequest
	}
	names := map[string][][]byte{"subject": {csr.RawSubject}}
	for _, e := range csr.Extensions {
		values := [][]byte{e.Value}
		if e.Id.Equal(oidSubjectAltName) {
			values = sortedNames(e.Value)
		}
		names[e.Id.String()] = append(names[e.Id.String()], values...)
	}
	return names
}

// sortedNames splits a list of alternative names, whose order means nothing.
func sortedNames(der []byte) (names [][]byte) {
	var list []asn1.RawValue
	if rest, err := asn1.Unmarshal(der, &list); err != nil || len(rest) > 0 {
		return [][]byte{der}
	}
	for _, name := range list {
		names = append(names, name.FullBytes)
	}
	slices.SortFunc(names, bytes.Compare)
	return names
}
