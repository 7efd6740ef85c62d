package guard

import (
	"testing"

	"concordat/node/client"
	"concordat/tests/fixture"
)

func TestANodeWithSeveralAddressesIsNamedOnce(t *testing.T) {
	var nodes []client.NodeInfo
	fixture.Decode(t, []byte(`[
		{"rpcInterfaces":{"i":{"publishedAddress":"a:1"},"j":{"publishedAddress":"a:2"}}},
		{"rpcInterfaces":{"i":{"publishedAddress":"a:1"},"j":{"publishedAddress":"a:2"}}},
		{"rpcInterfaces":{"i":{"publishedAddress":"b:1"},"j":{"publishedAddress":"b:2"}}}]`), &nodes)
	fixture.SlicesEqual(t,
		nameSilent([]string{"https://a:1", "https://a:2", "https://b:2", "https://c:1"}, nodes),
		[]string{"the node at https://a:1 and https://a:2", "the node at https://c:1"})
}
