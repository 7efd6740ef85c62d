package founding

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/attest/platform"
	"concordat/node/client/profile"
	"concordat/node/host/config"
	"concordat/tests/fixture"
)

func TestBadCharters(t *testing.T) {
	alice, bob, eve := people(t)
	add := func(change func(*Identity)) func(*Charter) {
		return func(c *Charter) { c.Cards = append(c.Cards, eve.changed(t, change)) }
	}
	for _, c := range []struct {
		want   string
		change func(*Charter)
	}{
		{"two cards have the name", func(c *Charter) { c.Cards = append(c.Cards, bob.Card) }},
		{"two cards have the name", add(func(id *Identity) { id.Name = "Bob" })},
		{"the same key", add(func(id *Identity) { id.RecoveryKey = bob.RecoveryKey })},
		{"the same key", add(func(id *Identity) { id.OperatorCert = bob.OperatorCert })},
		{"the same key", add(func(id *Identity) { id.OperatorCert = bob.MemberCert })},
		{"the same key", func(c *Charter) {
			c.Cards = append(c.Cards, bob.changed(t, func(id *Identity) {
				id.Name, id.RecoveryKey, id.OperatorCert = "rob", eve.RecoveryKey, eve.OperatorCert
			}))
		}},
		{"does not verify", func(c *Charter) { c.Cards[1].RecoveryKey = eve.RecoveryKey }},
		{"want at most 40 letters", add(func(id *Identity) { id.Name = "../eve" })},
		{"other text", add(func(id *Identity) { id.OperatorCert += "secret" })},
		{"other text", add(func(id *Identity) { id.RecoveryKey += "secret" })},
		{"founder", func(c *Charter) { c.Founder = "eve" }},
		{"threshold", func(c *Charter) { c.Threshold = 0 }},
		{"threshold", func(c *Charter) { c.Threshold = 3 }},
		{"HOST:PORT", func(c *Charter) { c.Address = "a.example/x?:8000" }},
		{"measurement", func(c *Charter) { c.Code.Platform = platform.SGX }},
		{"cannot be allowed", func(c *Charter) { c.Code.Flaws = []string{"debug"} }},
		{"out of range", func(c *Charter) { c.Rules.RenewalDays = 60 }},
	} {
		charter := newCharter(t)
		c.change(charter)
		signature := fixture.Must(sign(t.Context(), alice.member, typeCharter, charter))(t)
		_, err := ParseInvitation((&Invitation{*charter, signature}).Marshal())
		fixture.Fails(t, err, c.want)
	}
}

func TestOnlyTheFounderSignsAnInvitation(t *testing.T) {
	alice, bob, _ := people(t)
	inv := fixture.Must(signCharter(t.Context(), *newCharter(t), alice.member))(t)
	fixture.DeepEqual(t, fixture.Must(ParseInvitation(inv.Marshal()))(t), inv)
	byBob := fixture.Must(signCharter(t.Context(), inv.Charter, bob.member))(t)
	fixture.Fails(t, fixture.Err(ParseInvitation(byBob.Marshal())), errAltered)
	inv.Signature = fixture.Must(sign(t.Context(), alice.member, typeCard, inv.Charter))(t)
	fixture.Fails(t, fixture.Err(ParseInvitation(inv.Marshal())), errAltered)

	shouted := strings.ToUpper(strings.ReplaceAll(inv.Fingerprint(), "-", " "))
	fixture.Equal(t, SameFingerprint(shouted, inv.Fingerprint()), true)
	inv.Threshold--
	fixture.Equal(t, SameFingerprint(shouted, inv.Fingerprint()), false)
}

// All that parses is what was signed.
func FuzzCard(f *testing.F) {
	alice, _, _ := people(f)
	f.Add(alice.Marshal())
	f.Add(bytes.Replace(alice.Marshal(), []byte("alice"), []byte("alica"), 1))
	f.Add([]byte(`{"card":null}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if c, err := ParseCard(text); err == nil {
			fixture.Equal(t, c.Name, "alice")
			fixture.DeepEqual(t, fixture.Must(ParseCard(c.Marshal()))(t), c)
		}
	})
}

func FuzzInvitation(f *testing.F) {
	alice, _, _ := people(f)
	inv := fixture.Must(signCharter(context.Background(), *newCharter(f), alice.member))(f)
	f.Add(inv.Marshal())
	f.Add(bytes.Replace(inv.Marshal(), []byte(":8000"), []byte(":8001"), 1))
	f.Add([]byte(`{"charter":{"cards":[{}]}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if got, err := ParseInvitation(text); err == nil {
			got.Cards = inv.Cards // each process that fuzzes has keys of its own
			fixture.Equal(t, got.Fingerprint(), inv.Fingerprint())
		}
	})
}

func writeOperatorKey(t *testing.T, f *Folder) {
	key, _, err := generateIdentity("operator")
	fixture.Check(t, err)
	fixture.Write(t, f.path(operatorKeyFile), key)
}

// Earlier releases bound the published names.
func TestACommandIsRepeatedInAnEarlierFolder(t *testing.T) {
	alice, _, _ := people(t)
	f, c := &Folder{dir: t.TempDir(), Card: &alice.Card}, newCharter(t)
	writeOperatorKey(t, f)
	for _, files := range []func(Addresses) nodeFiles{
		func(at Addresses) nodeFiles { return founderFiles(c, at, "") },
		func(at Addresses) nodeFiles { return joinerFiles(c, at, c.Address, "") },
	} {
		write := func(rpc, bind string) error {
			return f.writeNode(files(fixture.Must(NewAddresses(rpc, "", bind))(t)))
		}
		fixture.Check(t, write("a.example:1", "a.example"))
		before := string(fixture.File(t, f.path(NodeConfigFile)))
		fixture.Check(t, write("a.example:1", ""))
		fixture.Fails(t, write("a.example:1", "0.0.0.0"), "other content")
		fixture.Fails(t, write("b.example:1", ""), "other content")
		fixture.Equal(t, string(fixture.File(t, f.path(NodeConfigFile))), before)
		fixture.Check(t, os.RemoveAll(f.path(NodeDir)))
	}
}

func TestAddresses(t *testing.T) {
	for args, want := range map[[3]string][4]string{
		{"a.example:8000"}:                             {"a.example:8000", "a.example:9000", "0.0.0.0:8000", "0.0.0.0:9000"},
		{"a:1", "10.0.0.5:1"}:                          {"a:1", "10.0.0.5:1", "a:1", "10.0.0.5:1"},
		{"LocalHost:1"}:                                {"LocalHost:1", "LocalHost:1001", "LocalHost:1", "LocalHost:1001"},
		{"10.0.0.5:1", "3com:2"}:                       {"10.0.0.5:1", "3com:2", "10.0.0.5:1", "0.0.0.0:2"},
		{"a.example:1", "", "10.0.0.5"}:                {"a.example:1", "a.example:1001", "10.0.0.5:1", "10.0.0.5:1001"},
		{"[::1]:8001", "", "::"}:                       {"[::1]:8001", "[::1]:9001", "[::]:8001", "[::]:9001"},
		{"a.example:443", "b.example:7", "0.0.0.0:80"}: {"a.example:443", "b.example:7", "0.0.0.0:80", "0.0.0.0:7"},
	} {
		a := fixture.Must(NewAddresses(args[0], args[1], args[2]))(t)
		fixture.Equal(t, [4]string{a.RPC, a.Peer, a.rpcBind, a.peerBind}, want)
	}
	for _, args := range [][3]string{
		{"a.example"}, {"a.example:0"}, {"0.0.0.0:8000"}, {"https://a.example:8000"},
		{"a.example:65000"}, {"a.example:1", "a.example:1"}, {"a.example:1", "", "a b"},
		{"127.0.0.256:1"}, {"10.0.0:1"}, {"a..b:1"}, {"a-.b:1"}, {"0x7f000001:1"},
		{strings.Repeat("a", 64) + ":1"}, {"a:1", "a..b:2"}, {"a:1", "", "10.0.0"},
		{"a:1", "b:1", "0.0.0.0"},
	} {
		if _, err := NewAddresses(args[0], args[1], args[2]); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}

// An enclave refuses paths that leave its folder, and has no key file to seal with.
func TestConfigurationForAnEnclave(t *testing.T) {
	c := newCharter(t)
	c.Code = Code{Platform: platform.SGX, Measurement: strings.Repeat("5f", 32)}
	at := fixture.Must(NewAddresses(c.Address, "", ""))(t)
	for _, files := range []nodeFiles{founderFiles(c, at, ""), joinerFiles(c, at, "b.example:1", "")} {
		n, ignored, err := config.Read(encodeFile(files.config))
		fixture.Check(t, err)
		fixture.Equal(t, len(ignored), 0)
		fixture.SlicesEqual(t, n.Warnings(), nil)
		fixture.NoError(t, config.Folder(t.TempDir()).Confine(n))
		fixture.Equal(t, n.Attestation.VirtualSealingKey, "")
		fixture.Equal(t, n.Output.Sealed, "node/sealed")
		fixture.Equal(t, n.Command.Recover.CertDays, 90)
	}
	fixture.NoError(t, c.validateConstitution(constitution.Default()))
}

func TestMemberInAVault(t *testing.T) {
	alice, _, _ := people(t)
	dir := t.TempDir()
	fixture.Must(InitMember(t.Context(), dir, "alice",
		&ExistingKey{Member: alice.member, Signer: "./sign"}))(t)
	moved := dir + "-moved"
	fixture.Check(t, os.Rename(dir, moved))
	store := profile.Store(t.TempDir())
	fixture.Fails(t, fixture.Err(OpenFolder(moved, store)), "concordat login")
	fixture.Check(t, store.Save(fixture.Must(profile.ReadFolder(moved))(t)))
	inv := fixture.Must(signCharter(t.Context(), *newCharter(t), alice.member))(t)
	fixture.Check(t, fixture.Must(OpenFolder(moved, store))(t).saveInvitation(inv))
	f := fixture.Must(OpenFolder(moved, store))(t) // it is still adopted
	fixture.Equal(t, f.Card.MemberID(), alice.member.ID)
	fixture.Equal(t, f.Profile.Signer, f.path("sign"))
	fixture.Equal(t, f.Profile.RecoveryKey, f.path(recoveryKeyFile))
	fixture.Equal(t, f.Profile.MemberKey != "" || f.exists(memberKeyFile), false)
}
