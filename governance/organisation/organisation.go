// Package organisation says which member, operator and nodes belong together.
//
// The record of an organisation is in the data of its member: its name, and the id of its
// operator's certificate. So every constitution can write it, and every release serves it. All else
// follows from the rows that have one of the two ids. The package is pure.
package organisation

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"strings"

	"concordat/ledger/base/escape"
	"concordat/ledger/base/jsondoc"
)

// The fields of a member's data that make up a record.
const (
	NameField     = "name"
	OperatorField = "operator_id"
	// OperatorCertField is optional. With it, an organisation needs to keep only its private keys.
	OperatorCertField = "operator_cert"
)

// Organisation is a member with all that belongs to it.
type Organisation struct {
	// Name is safe to print. It may be "" without a record.
	Name     string `json:"name"`
	MemberID string `json:"member_id"`
	// OperatorID is "" if the organisation runs no node, or has no record.
	OperatorID string `json:"operator_id,omitempty"`
	// OperatorCert is the certificate of that id in PEM, "" if the record lacks it.
	OperatorCert string `json:"operator_cert,omitempty"`
	Recorded     bool   `json:"recorded"`
	Active       bool   `json:"active"`
	// RecoveryKey is PEM, or "" for a member who gets no share.
	RecoveryKey string `json:"recovery_key,omitempty"`
	Nodes       []Node `json:"nodes,omitempty"`
	// Reserved: a seat waits for its first node.
	Reserved bool `json:"reserved,omitempty"`
}

// Node is a node of an organisation's operator. Status is Pending, Trusted or Retired.
type Node struct {
	ID     string `json:"id"`
	Status string `json:"status"`
}

const (
	maxNameLength = 40
	alphanumerics = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
)

func hasOnly(text, characters string) bool { return strings.Trim(text, characters) == "" }

func isID(text string) bool {
	return len(text) == 2*sha256.Size && hasOnly(text, "0123456789abcdef")
}

// IsName reports whether a name is safe in a file's name, a certificate and a terminal.
func IsName(name string) bool {
	return name != "" && len(name) <= maxNameLength &&
		hasOnly(name[:1], alphanumerics) && hasOnly(name, alphanumerics+"._-")
}

var similarCharacters = strings.NewReplacer(".", "", "_", "", "-", "", "0", "o", "1", "l", "i", "l")

// Skeleton is the same for names that are easily confused, as in organisations.js.
func Skeleton(name string) string {
	return strings.ReplaceAll(similarCharacters.Replace(strings.ToLower(name)), "rn", "m")
}

// FromMember reads the record in a member's data, which may be any text.
func FromMember(id string, data []byte) Organisation {
	o := Organisation{MemberID: id}
	fields, _ := jsondoc.Parse(data) // what is no JSON has no fields
	name, _ := fields.Get(NameField).Str()
	if !IsName(name) {
		return o
	}
	o.Name = name
	operator, ok := fields.Get(OperatorField).Str()
	if ok && (operator == "" || isID(operator)) {
		o.OperatorID, o.Recorded = operator, true
	}
	text, _ := fields.Get(OperatorCertField).Str()
	block, _ := pem.Decode([]byte(text))
	if block != nil && fmt.Sprintf("%x", sha256.Sum256(block.Bytes)) == o.OperatorID &&
		text == string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: block.Bytes})) {
		o.OperatorCert = text
	}
	return o
}

// OtherData returns a member's data without its record, nil if nothing is left.
func OtherData(data []byte) []byte {
	o := FromMember("", data)
	if !o.Recorded {
		return data
	}
	fields, _ := jsondoc.Parse(data) // it has a record
	var others []jsondoc.Member
	for _, m := range fields.Members() {
		isCert := m.Name == OperatorCertField && o.OperatorCert != ""
		if m.Name != NameField && m.Name != OperatorField && !isCert {
			others = append(others, m)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return jsondoc.NewObject(others...).Append(nil)
}

// List has an organisation for each member. CCF's actions can give two members the same name or
// operator, so a lookup returns nil unless exactly one matches.
type List []Organisation

func (l List) findOnly(matches func(*Organisation) bool) (found *Organisation) {
	for i := range l {
		if !matches(&l[i]) {
			continue
		}
		if found != nil {
			return nil
		}
		found = &l[i]
	}
	return found
}

// ByName returns the organisation with a name, in any case.
func (l List) ByName(name string) *Organisation {
	if !IsName(name) {
		return nil
	}
	return l.findOnly(func(o *Organisation) bool { return strings.EqualFold(o.Name, name) })
}

// ByMember returns the organisation of a member.
func (l List) ByMember(id string) *Organisation {
	return l.findOnly(func(o *Organisation) bool { return o.MemberID == id })
}

// ByOperator returns the organisation of an operator.
func (l List) ByOperator(id string) *Organisation {
	return l.findOnly(func(o *Organisation) bool { return id != "" && o.OperatorID == id })
}

// ByNode returns the organisation whose operator runs a node.
func (l List) ByNode(id string) *Organisation {
	return l.findOnly(func(o *Organisation) bool {
		for _, n := range o.Nodes {
			if n.ID == id {
				return true
			}
		}
		return false
	})
}

// AddNode gives a node to the organisation of its operator, if there is one.
func (l List) AddNode(operatorID string, n Node) {
	if o := l.ByOperator(operatorID); o != nil {
		o.Nodes = append(o.Nodes, n)
	}
}

// Reserve notes the operators for whom a seat is reserved.
func (l List) Reserve(operatorIDs []string) {
	for _, id := range operatorIDs {
		if o := l.ByOperator(id); o != nil {
			o.Reserved = true
		}
	}
}

// MemberLabel returns "bob", or "member 1a2b3c4d" if the member has no name of its own.
func (l List) MemberLabel(id string) string { return l.label(l.ByMember(id), "", "member", id) }

// OperatorLabel returns "bob's operator", or "operator 1a2b3c4d".
func (l List) OperatorLabel(id string) string {
	return l.label(l.ByOperator(id), "'s operator", "operator", id)
}

// NodeLabel returns "bob's node", or "node 1a2b3c4d".
func (l List) NodeLabel(id string) string { return l.label(l.ByNode(id), "'s node", "node", id) }

func (l List) label(o *Organisation, suffix, kind, id string) string {
	if o == nil || l.ByName(o.Name) == nil {
		return escape.Line(fmt.Sprintf("%s %.8s", kind, id))
	}
	return o.Name + suffix
}
