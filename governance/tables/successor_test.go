package tables

import (
	"crypto/rand"
	"reflect"
	"slices"
	"strings"
	"testing"

	"concordat/ledger/base/jsondoc"
	"concordat/ledger/keys"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

// fill gives a field a value that is not its zero.
func fill(t *testing.T, v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Slice:
		v.SetBytes([]byte(`{"a":1}`))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Map:
		v.Set(reflect.ValueOf(map[string]jsondoc.Opaque{"a": []byte(`{}`)}))
	case reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
	default:
		t.Fatalf("the test cannot fill a %s", v.Type())
	}
}

func TestEachFieldIsComparedOrListed(t *testing.T) {
	var names []string
	for i, field := range reflect.VisibleFields(reflect.TypeFor[NodeInfo]()) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		names = append(names, name)
		var empty, changed NodeInfo
		fill(t, reflect.ValueOf(&changed).Elem().Field(i))
		want := []string{name}
		if part, listed := mayDiffer[name]; listed && part == nil {
			want = nil
		}
		fixture.DeepEqual(t, fixture.Must(changed.Differences(&empty))(t), want, field.Name)
		fixture.DeepEqual(t, fixture.Must(empty.Differences(&changed))(t), want, field.Name)
	}
	_, table, _ := strings.Cut(string(fixture.File(t, fixture.Root(t), "docs", "spec", "node.md")),
		"| fields of the row | what may differ |")
	table, _, _ = strings.Cut(table, "\n\n")
	for name := range mayDiffer {
		fixture.Equal(t, slices.Contains(names, name), true, name, "is a field")
		fixture.Contains(t, table, "`"+name+"`")
	}
}

func request(t *testing.T, subject string, hosts ...string) string {
	var sans []keys.SAN
	for _, host := range hosts {
		sans = append(sans, keys.HostSAN(host))
	}
	return string(fixture.Must(keys.NodeCSR(rand.Reader, pki.Key(t), subject, sans))(t))
}

func TestPartsOfFieldsThatMayDiffer(t *testing.T) {
	const csr, rpc, peer = "certificate_signing_request", "rpc_interfaces", "node_to_node_interface"
	names := func(subject string, hosts ...string) func(*NodeInfo) {
		return func(n *NodeInfo) { n.CertificateSigningRequest = request(t, subject, hosts...) }
	}
	serves := func(name, settings string) func(*NodeInfo) {
		return func(n *NodeInfo) { n.RPCInterfaces[name] = jsondoc.Opaque("{" + settings + "}") }
	}
	const address = `"bind_address":"10.0.0.1:1","published_address":"a.example:1"`
	row := func() *NodeInfo {
		return &NodeInfo{
			CertificateSigningRequest: request(t, "CN=Node", "a.example", "10.0.0.1"),
			NodeToNodeInterface:       jsondoc.Opaque("{" + address + "}"),
			RPCInterfaces: map[string]jsondoc.Opaque{
				"main": jsondoc.Opaque(`{"app_protocol":"HTTP1",` + address + "}"),
			},
			QuoteInfo: QuoteInfo{Format: QuoteVirtual},
		}
	}
	for name, c := range map[string]struct {
		change func(*NodeInfo)
		want   string
	}{
		"another key":         {func(*NodeInfo) {}, ""},
		"the order of names":  {names("CN=Node", "10.0.0.1", "a.example"), ""},
		"one more name":       {names("CN=Node", "a.example", "10.0.0.1", "bank.example"), csr},
		"another subject":     {names("CN=Bank", "a.example", "10.0.0.1"), csr},
		"no request":          {func(n *NodeInfo) { n.CertificateSigningRequest = "" }, csr},
		"null for no data":    {func(n *NodeInfo) { n.NodeData = jsondoc.Opaque("null") }, ""},
		"other evidence":      {func(n *NodeInfo) { n.QuoteInfo.Quote = []byte("new") }, ""},
		"another platform":    {func(n *NodeInfo) { n.QuoteInfo.Format = QuoteSNP }, "quote_info"},
		"ports and binding":   {serves("main", `"published_address":"A.example:2","bind_address":"[::]:3","app_protocol":"HTTP1"`), ""},
		"another public host": {serves("main", `"published_address":"b.example:1","bind_address":"10.0.0.1:1","app_protocol":"HTTP1"`), rpc},
		"no TLS":              {serves("main", address+`,"app_protocol":"HTTP1","endorsement":{"authority":"Unsecured"}`), rpc},
		"one more interface":  {serves("side", address), rpc},
		"bound, and not published": {func(n *NodeInfo) {
			n.NodeToNodeInterface = jsondoc.Opaque(`{"bind_address":"10.0.0.1:1"}`)
		}, peer},
	} {
		n := row()
		c.change(n)
		fixture.Equal(t, strings.Join(fixture.Must(n.Differences(row()))(t), ","), c.want, name)
	}
}
