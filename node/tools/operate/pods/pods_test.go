package pods

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"concordat/ledger/keys"
	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
)

func TestNamesThatKubernetesWouldRefuse(t *testing.T) {
	fixture.Check(t, Release{"ledger", "7", "cluster.local"}.Validate())
	for _, r := range []Release{
		{"ledger", "", "cluster.local"}, {"ledger", "a\nb: c", "cluster.local"},
		{"7up", "a", "cluster.local"}, {"Ledger", "a", "cluster.local"},
		{"ledger", "a", "a,b"}, {"ledger", "a", "a b"},
	} {
		fixture.Equal(t, r.Validate() != nil, true, r)
	}
}

func TestValuesHavePublishedAndBoundPorts(t *testing.T) {
	at := fixture.Must(founding.NewAddresses("a.example:443", "[2001:db8::1]:9000", "0.0.0.0:8000"))(t)
	text := Release{"ledger", "123", "cluster.local"}.RenderValues("no", "1e3", platform.SGX, at)
	values := fixture.Must(json.Marshal(fixture.Must(config.ReadDocument(text))(t)))(t)
	fixture.Equal(t, string(values), `{"organisation":{"host":"a.example","name":"no",`+
		`"namespace":"123","peerHost":"2001:db8::1","peerPort":9000,"port":443,"release":"ledger",`+
		`"secret":"ledger"},"platform":"SGX","podAnnotations":{"concordat/keys":"1e3"},`+
		`"ports":{"node":9000,"rpc":8000}}`)
}

func TestEachKeyOfAPodChangesTheDigest(t *testing.T) {
	digests := map[string]bool{}
	for _, keys := range []string{"mof", "Mof", "mOf", "moF"} {
		var card founding.Card
		card.MemberCert, card.OperatorCert = keys[:1], keys[1:2]
		digests[founding.DigestKeys(&card, founding.Files{"key": []byte(keys[2:])})] = true
	}
	fixture.Equal(t, len(digests), 4)
}

func TestAPartStaysInItsVolumeAndItsBound(t *testing.T) {
	for _, files := range []founding.Files{
		{"../x": nil}, {"/x": nil}, {"node/../../x": nil},
		{"a": make([]byte, maxUnpackedBytes), "b": {0}},
	} {
		_, err := unpack(fixture.Must(pack(files))(t))
		fixture.Equal(t, err != nil, true)
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(fixture.Must(pack(founding.Files{"node/config.json": []byte("{}")}))(f))
	f.Fuzz(func(t *testing.T, packed []byte) {
		if files, err := unpack(packed); err == nil {
			fixture.Equal(t, len(fixture.Must(unpack(fixture.Must(pack(files))(t)))(t)), len(files))
		}
	})
}

func nodePart() founding.Files {
	return founding.Files{founding.NodeConfigFile: []byte(`{
		"network": {"node_to_node_interface": {"bind_address": "127.0.0.1:9000"},
			"rpc_interfaces": {"main": {"bind_address": "127.0.0.1:8000"}}},
		"command": {"type": "Auto"}, "ledger": {"directory": "node/ledger", "sync": "none"}}`)}
}

func TestOverridesAreMergedAndChecked(t *testing.T) {
	v := Volume(t.TempDir())
	fill := func(overrides string) (*config.Node, error) {
		return v.FillNode(nodePart(), fixture.Must(config.ReadDocument([]byte(overrides)))(t))
	}
	c := fixture.Must(fill(`{"ledger": {"sync": null, "chunk_size": "1MB"}}`))(t)
	fixture.Equal(t, c.Ledger.Directory, "node/ledger")
	fixture.Equal(t, c.Ledger.Sync, config.Default().Ledger.Sync)
	fixture.Equal(t, c.Ledger.ChunkSize.Bytes, 1<<20)
	c = fixture.Must(fill(`{}`))(t)
	fixture.Equal(t, c.Ledger.ChunkSize, config.Default().Ledger.ChunkSize, "an override has ended")
	_, err := fill(`{"ledger": {"chunk_sise": "1MB"}}`)
	fixture.Contains(t, err.Error(), "chunk_sise")
}

func TestTheSecretNeitherGivesNorEndsAnInstruction(t *testing.T) {
	v, part := Volume(t.TempDir()), nodePart()
	part["node/instruction"] = []byte("found\n")
	fixture.Must(v.FillNode(part, nil))(t)
	fixture.Equal(t, fixture.Must(v.AwaitsFounding())(t), true)
	fixture.Write(t, v.path("node/instruction"), []byte("found\n"))
	fixture.Must(v.FillNode(nodePart(), nil))(t)
	fixture.Equal(t, fixture.Must(v.AwaitsFounding())(t), false)
}

func TestAVolumeDealsWithEachRequestOnce(t *testing.T) {
	v, part := Volume(t.TempDir()), nodePart()
	for _, now := range []time.Time{time.Unix(1000, 0), time.Unix(2000, 0)} {
		RequestRecovery(part, nil, now)
		fixture.Must(v.FillNode(part, nil))(t)
		fixture.Equal(t, fixture.Must(v.NewRequest(part))(t).Equal(now), true)
		fixture.Check(t, v.EndRequest(part))
		fixture.Equal(t, fixture.Must(v.NewRequest(part))(t).IsZero(), true)
	}
}

func TestAFollowerKeepsWhatItHasLearntAndTakesANewKey(t *testing.T) {
	const opened = `{"urls": ["https://a:1"]}`
	v := Volume(t.TempDir())
	fixture.Check(t, v.FillProfile(founding.Files{
		profile.FolderFile: []byte(opened), "ca_cert.pem": []byte("kept current"),
		"follower_privk.pem.new": []byte("old"),
	}))
	fixture.Check(t, os.Chmod(v.path(profile.FolderFile), 0o660))
	fixture.Check(t, v.FillProfile(founding.Files{
		profile.FolderFile: []byte(`{"invitation": "accepted.json"}`), "ca_cert.pem": []byte("stale"),
		"follower_privk.pem": []byte("new"),
	}))
	fixture.Equal(t, fixture.Must(profile.ReadFolder(string(v)))(t).Invitation, "")
	fixture.Equal(t, string(fixture.File(t, v.path("ca_cert.pem"))), "kept current")
	fixture.Equal(t, string(fixture.File(t, v.path("follower_privk.pem"))), "new")
	fixture.Equal(t, v.has("follower_privk.pem.new"), false)
}

func TestANodeTakesOnlyANewerServiceFromTheSecret(t *testing.T) {
	v, part := Volume(t.TempDir()), nodePart()
	first := pki.Service(t, keys.ValidForDays(time.Now().Add(-time.Hour), 1)).PEM
	second := pki.Service(t, keys.ValidForDays(time.Now(), 1)).PEM
	for _, step := range [][2][]byte{{first, first}, {second, second}, {first, second}} {
		part[founding.NodeTrustFile] = step[0]
		fixture.Must(v.FillNode(part, nil))(t)
		fixture.Equal(t, string(fixture.File(t, v.path(founding.NodeTrustFile))), string(step[1]))
	}
}
