package organisation_test

import (
	"strings"
	"testing"

	"concordat/governance/organisation"
	"concordat/tests/fixture"
)

var operator = strings.Repeat("1", 64)

func record(name string) []byte {
	return []byte(`{"name":"` + name + `","operator_id":"` + operator + `"}`)
}

func TestWhatIsARecord(t *testing.T) {
	for data, recorded := range map[string]bool{
		string(record("bob")): true, `{"name":"bob","operator_id":""}`: true,
		`{"name":"bob"}`: false, `{"name":"bob","operator_id":"7"}`: false, `"bob"`: false, ``: false,
		string(record(`bob\n`)): false, string(record(`b\u043eb`)): false,
	} {
		fixture.Equal(t, organisation.FromMember("m", []byte(data)).Recorded, recorded, data)
		fixture.Equal(t, string(organisation.OtherData([]byte(data))) != data, recorded, data)
	}
}

func TestACertificateOfAnotherOperatorIsOtherData(t *testing.T) {
	cert := `"operator_cert":"-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"`
	data := record(`bob",` + cert + `,"city":"Oslo`)
	fixture.Equal(t, organisation.FromMember("m", data).OperatorCert, "")
	fixture.Equal(t, string(organisation.OtherData(data)), `{`+cert+`,"city":"Oslo"}`)
}

func TestOnlyAUniqueNameIsALabel(t *testing.T) {
	list := organisation.List{organisation.FromMember("m", record("bob"))}
	list.AddNode(operator, organisation.Node{ID: "n"})
	labels := func() string {
		return list.MemberLabel("m") + ", " + list.OperatorLabel(operator) + ", " + list.NodeLabel("n")
	}
	fixture.Equal(t, labels(), "bob, bob's operator, bob's node")
	list = append(list, organisation.FromMember("other", record("Bob")))
	fixture.Equal(t, labels(), "member m, operator 11111111, node n")
}

func FuzzRecord(f *testing.F) {
	f.Add(record("bob"))
	f.Fuzz(func(t *testing.T, data []byte) {
		o := organisation.FromMember("m", data)
		fixture.Equal(t, o.Name == "" && !o.Recorded || organisation.IsName(o.Name), true)
		fixture.Equal(t, organisation.FromMember("m", organisation.OtherData(data)).Recorded, false)
	})
}
