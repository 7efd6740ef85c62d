//go:build integration

package recovery

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/ledger"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func hybridMember(t *testing.T, role string) *drill.Member {
	m := drill.NewMembers(t, role)[0]
	m.Encryption = fixture.Must(keys.GenerateHybridKey())(t)
	m.EncryptionPEM = fixture.Must(m.Encryption.PEM())(t)
	m.EncryptionPublic = fixture.Must(m.Encryption.PublicPEM())(t)
	return m
}

func admission(m *drill.Member) drill.Action {
	return drill.Action{Name: "set_member", Args: map[string]any{
		"cert": string(m.Cert), "encryption_pub_key": string(m.EncryptionPublic), "recovery_role": m.Role,
	}}
}

func admit(s *drill.Service, via *drill.Node, m *drill.Member) {
	s.Helper()
	s.Pass(via, admission(m))
	s.Members = append(s.Members, m)
	s.Activate(via)
}

// liveAndRecover goes through a join, a rekey and a recovery, with writes between them.
func liveAndRecover(s *drill.Service, n *drill.Node) *drill.Node {
	s.Helper()
	s.WriteValues(n, 3)
	s.Add(n, drill.NodeFiles{})
	s.Pass(n, drill.Action{Name: "trigger_ledger_rekey"}, drill.Action{Name: "trigger_snapshot"})
	s.WriteValues(n, 3)
	s.KillAll()
	n = s.Recover(drill.NodeFiles{Ledger: n.Files().Ledger})
	s.Add(n, drill.NodeFiles{})
	s.Reopen(n, s.Members[:2]...)
	s.WriteValues(n, 3)
	readEverywhere(s)
	return n
}

func patientElections(config map[string]any) {
	config["consensus"] = map[string]any{"message_timeout": "150ms", "election_timeout": "10s"}
}

func fetchPostQuantumFrom(t *testing.T, n *drill.Node) ledger.Seqno {
	var info client.ServiceInfo
	fixture.Check(t, n.Get("/gov/service/info?api-version=2024-07-01", &info))
	return info.PostQuantumFrom
}

// The two services differ only in the vote. Both have members with hybrid keys by then.
func TestAThiefWhoBreaksRSA(t *testing.T) {
	for _, votes := range []bool{false, true} {
		t.Run(fmt.Sprint("rule=", votes), func(t *testing.T) {
			s := newConsortium(t, 2, "", "")
			s.Adjust = patientElections
			n := openService(s, 1)
			s.WriteValues(n, 3)
			former := slices.Clone(s.Members)
			admit(s, n, hybridMember(t, "Participant"))
			admit(s, n, hybridMember(t, "Participant"))
			for _, m := range former {
				s.Pass(n, drill.Action{Name: "remove_member", Args: map[string]any{"member_id": m.ID}})
			}
			s.Members = s.Members[len(former):]
			if votes {
				s.Pass(n, drill.Action{Name: "set_post_quantum"})
			}
			from := fetchPostQuantumFrom(t, n)
			admit(s, n, hybridMember(t, "Owner"))
			n = liveAndRecover(s, liveAndRecover(s, n))
			// Until a rekey, the secret of a recovered service is dealt to members only.
			s.Pass(n, drill.Action{Name: "trigger_ledger_rekey"})
			fixture.Equal(t, fetchPostQuantumFrom(t, n), from)
			s.KillAll()

			th := newThief(t, s)
			opened, closed := th.attack()
			fixture.Equal(t, len(th.rsaKeys), len(former)+len(s.Nodes), "keys that he has")
			_, verified := service.Run(t, "ledger", "verify", n.Files().Ledger,
				"--service-cert", s.CertFile())
			fixture.Equal(t, strings.Contains(verified, fmt.Sprint("post-quantum from seqno ", from, " on")),
				votes, verified)
			if len(opened) == 0 || votes != (len(closed) > 0) ||
				votes && (slices.Max(opened) >= from || slices.Min(closed) < from) {
				t.Errorf("protected from %d: he opens %v, and not %v", from, opened, closed)
			}
		})
	}
}

func negotiatedGroup(t *testing.T, n *drill.Node) tls.CurveID {
	address := strings.TrimPrefix(fixture.Must(n.URL())(t), "https://")
	conn := fixture.Must(tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}))(t)
	defer conn.Close()
	return conn.ConnectionState().CurveID
}

func TestNoHostBreaksTheRule(t *testing.T) {
	members := []*drill.Member{hybridMember(t, ""), hybridMember(t, "")}
	members[1].Name = "member1"
	s := drill.New(t, service.Binary(t), t.TempDir(), members)
	s.Threshold, s.Adjust = 2, func(config map[string]any) {
		for _, i := range service.Interfaces(config) {
			i.(map[string]any)["hybrid_key_exchange"] = false
		}
	}
	first := openService(s, 1)
	fixture.Equal(t, fetchPostQuantumFrom(t, first), 1)
	fixture.Equal(t, negotiatedGroup(t, first), tls.X25519MLKEM768)
	first.WaitLog("hybrid_key_exchange is false, which has no effect")
	fixture.Fails(t, s.TryPass(first, admission(drill.NewMembers(t, "Participant")[0])),
		"must be a hybrid key")
	s.WriteValues(first, 3)
	s.KillAll()
	opened, closed := newThief(t, s).attack()
	if len(opened) > 0 || len(closed) == 0 {
		t.Errorf("he opens %v, and not %v", opened, closed)
	}

	n := s.Recover(first.Files())
	s.Reopen(n, members...)
	s.CheckLatestValues(n)
}

func TestCommandsTakeAHybridKeyWithAPassphrase(t *testing.T) {
	m := hybridMember(t, "")
	s := drill.New(t, service.Binary(t), t.TempDir(), []*drill.Member{m})
	dead := killedService(s, 3)
	prefix, phrase := s.File(m.Name), fixture.Save(t, "phrase", "open sesame\n")
	key := prefix + "_enc_privk.pem"
	run := func(wantCode int, want string, args ...string) {
		t.Helper()
		code, out := service.Run(t, append(args, "--passphrase-file", phrase)...)
		fixture.Equal(t, code, wantCode, out)
		fixture.Contains(t, out, want)
	}
	fixture.Write(t, prefix+"_privk.pem", m.Key)
	run(0, "wrote", "encrypt-key", fixture.Save(t, "plain.pem", m.EncryptionPEM), key)

	verify := []string{"ledger", "verify", dead.Files().Ledger, "--service-cert", s.CertFile()}
	_, out := service.Run(t, append(verify, "--recovery-key", key, "--passphrase-file", phrase,
		"--output", "json")...)
	var audited struct {
		Opened int `json:"private_entries_opened"`
		From   int `json:"post_quantum_from"`
	}
	fixture.Decode(t, []byte(out), &audited)
	fixture.Equal(t, audited.Opened > 0 && audited.From == 1, true, out)
	report := s.File("report.html")
	run(0, "post-quantum from seqno 1 on", append(verify, "--allow", "virtual", "--report", report)...)
	fixture.Contains(t, fixture.File(t, report), "Post-quantum secrecy", "from seqno 1 on")

	backup := t.TempDir()
	fixture.Check(t, os.CopyFS(filepath.Join(backup, "ledger"), os.DirFS(dead.Files().Ledger)))
	run(0, "", "recover", "rehearse", backup, "--service-cert", s.CertFile(), "--member", prefix)

	n := s.Recover(dead.Files())
	s.VoteToOpen(n)
	submit := []string{
		"recover", "submit-share", "--url", fixture.Must(n.URL())(t), "--service-cert", s.CertFile(),
		"--accept", "SilentNodes",
		"--member-cert", prefix + "_cert.pem", "--member-key", prefix + "_privk.pem", "--recovery-key",
	}
	const refused = 4
	run(refused, "sealed for another key",
		append(submit, fixture.Save(t, "other.pem", hybridMember(t, "").EncryptionPEM))...)
	run(refused, "this is an RSA key",
		append(submit, fixture.Save(t, "rsa.pem", drill.NewMembers(t, "")[0].EncryptionPEM))...)
	run(0, "no more shares are needed", append(submit, key)...)
	s.WaitOpen()
	s.CheckLatestValues(n)
}
