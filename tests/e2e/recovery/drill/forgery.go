package drill

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"concordat/governance/tables"
	"concordat/ledger/keys"
	"concordat/ledger/secret"
	"concordat/ledger/share"
	"concordat/ledger/snapshot"
	"concordat/tests/fixture"
	"concordat/tests/fixture/snapshotfile"
	"concordat/tests/service"
)

// forgedSnapshot is a snapshot by somebody who controls the disks of all nodes and is a client of
// the application. It is a true snapshot with an additional member, and a constitution that accepts
// everything. The application registers its digest, as it does for anybody, and the service signs
// the receipt. Every node that starts afterwards finds the file.
type forgedSnapshot struct {
	name     snapshot.Name
	file     []byte
	intruder *Member
}

// Forge forges the newest snapshot of an open service. It does nothing without the drill's
// application or a snapshot. For nodes that asked to join, the forgery also has the secret that
// opens it, sealed for them as a rekey does.
func (s *Service) Forge(joining ...*Node) {
	s.Helper()
	live := s.Live()
	if len(live) == 0 {
		return
	}
	state := s.newestState()
	if state == nil {
		return
	}
	f := &forgedSnapshot{intruder: NewMembers(s.TB, "")[0]}
	key := fixture.Must(secret.Generate(rand.Reader))(s)
	forged := f.injectIntruder(s, state)
	if len(joining) > 0 {
		forged.Maps = s.forgeRekeyRow(forged.Maps, key, joining)
	}
	if s.ForgesShares {
		s.forgeShares(forged.Maps, key)
	}
	f.file = fixture.Must(snapshotfile.Seal(forged, nil, key))(s)
	digest := fixture.Must(snapshot.Parse(f.file))(s).Digest()
	c := fixture.Must(live[0].Client())(s)
	defer c.Close()
	a, err := c.Do(s.Context(), http.MethodPut,
		"/app/drill/registered", http.Header{"X-Concordat-Wait": {"committed"}}, digest[:])
	if err != nil || a.Status != http.StatusNoContent {
		return // it is not open, or has another application
	}
	id := a.TxID()
	receipt := fixture.Must(pollUntilReady(s.Context(), c,
		"/node/receipt?transaction_id="+id.String(),
		nil))(s)
	f.name = snapshot.Name{Seqno: state.Seqno, Evidence: id.Seqno, Committed: true}
	f.file = append(f.file, receipt.Body...)
	s.forged = f
}

// newestState returns the state of the newest snapshot that a running node made, nil if there is
// none.
func (s *Service) newestState() *snapshot.State {
	s.Helper()
	var newest snapshot.Name
	var path string
	for _, n := range s.Live() {
		for _, at := range fixture.Find(s, n.Dir, "snapshots", "*.committed") {
			name, ok := snapshot.ParseName(filepath.Base(at))
			if ok && name.Seqno > newest.Seqno && (s.forged == nil || name != s.forged.name) {
				newest, path = name, at
			}
		}
	}
	if path == "" {
		return nil
	}
	return &fixture.Must(snapshot.Parse(fixture.File(s, path)))(s).State
}

// injectIntruder gives the intruder control of the service.
func (f *forgedSnapshot) injectIntruder(t testing.TB, s *snapshot.State) *snapshot.State {
	for i := range s.Maps {
		m := &s.Maps[i]
		switch m.Name {
		case tables.Constitution:
			var source string
			fixture.Decode(t, m.Items[0].Value, &source)
			m.Items[0].Value = fixture.Encode(t, source+"\nresolve = () => 'Accepted';\n")
		case tables.MembersCerts:
			m.Items = append(m.Items, snapshot.Item{
				Key: []byte(f.intruder.ID), Value: f.intruder.Cert, Version: m.Version,
			})
		case tables.MembersInfo:
			m.Items = append(m.Items, snapshot.Item{
				Key: []byte(f.intruder.ID), Value: []byte(`{"status":"Active"}`),
				Version: m.Version,
			})
		}
	}
	return s
}

// forgeShares replaces the members' shares by shares of the forger's secret.
func (s *Service) forgeShares(maps []snapshot.Map, key *secret.Secret) {
	s.Helper()
	shares, _, wrapping, err := share.Split(s.Threshold, len(s.Members), rand.Reader)
	s.failOnError(err)
	row := tables.RecoveryShares{
		EncryptedShares: map[string][]byte{}, WrappedLatestLedgerSecret: share.Wrap(wrapping, key),
	}
	for i, m := range s.Members {
		row.EncryptedShares[m.ID] = fixture.Must(keys.EncryptTo(rand.Reader, m.EncryptionPublic,
			shares[i]))(s)
	}
	i := slices.IndexFunc(maps, func(m snapshot.Map) bool {
		return m.Name == tables.RecoverySharesTable
	})
	maps[i].Items[0].Value = fixture.Encode(s, row)
}

// forgeRekeyRow adds the row that a rekey writes, with a seqno far after the end of the ledger, so
// that its secret is not used for true entries.
func (s *Service) forgeRekeyRow(maps []snapshot.Map, key *secret.Secret,
	to []*Node) []snapshot.Map {
	s.Helper()
	row := map[string][]tables.NodeSecret{}
	for _, n := range to {
		sealed := fixture.Must(keys.EncryptTo(rand.Reader, []byte(s.encryptionKey(n)),
			key.Bytes()))(s)
		row[n.ID] = []tables.NodeSecret{{EncryptedSecret: sealed}}
	}
	const at = 1 << 40
	value := fixture.Encode(s, row)
	maps = slices.DeleteFunc(maps, func(m snapshot.Map) bool {
		return m.Name == tables.EncryptedSecretsTable
	})
	maps = append(maps, snapshot.Map{
		Name: tables.EncryptedSecretsTable, Version: at,
		Items: []snapshot.Item{{Key: tables.Z8, Value: value, Version: at}},
	})
	slices.SortFunc(maps, func(a, b snapshot.Map) int { return strings.Compare(a.Name, b.Name) })
	return maps
}

// encryptionKey returns a node's public key, which is in the ledger files of any node.
func (s *Service) encryptionKey(n *Node) (pem string) {
	s.Helper()
	service.Wait(s, "the ledger has the key of the node that joins", func() bool {
		for _, e := range service.Ledger(s, filepath.Join(s.Live()[0].Dir, "ledger")) {
			m, _ := e.Public.Writes.Map(tables.NodesInfo)
			for _, w := range m.Writes {
				var info tables.NodeInfo
				if string(w.Key) == n.ID && json.Unmarshal(w.Value, &info) == nil {
					pem = info.EncryptionPubKey
				}
			}
		}
		return pem != ""
	})
	return pem
}

// Forged returns the name of the file that nodes find.
func (s *Service) Forged() snapshot.Name {
	s.Helper()
	if s.forged == nil {
		s.Fatal("nobody forged a snapshot")
	}
	return s.forged.name
}

// PlantForgery puts the forgery among the snapshots of a node.
func (s *Service) PlantForgery(n *Node) {
	s.Helper()
	if s.forged == nil {
		return
	}
	dir := filepath.Join(n.Dir, "snapshots")
	s.failOnError(os.MkdirAll(dir, 0o755))
	s.failOnError(os.WriteFile(filepath.Join(dir, s.forged.name.String()), s.forged.file, 0o600))
}

// CheckForgeryIgnored checks that a node's state does not come from the forgery.
func (s *Service) CheckForgeryIgnored(n *Node) {
	s.Helper()
	if s.forged == nil {
		return
	}
	s.retryUntilOK("the node tells who the members are", func() error {
		var response struct{ Value []struct{ MemberID string } }
		if err := n.Get("/gov/service/members"+apiVersionQuery, &response); err != nil {
			return err
		}
		for _, m := range response.Value {
			if m.MemberID == s.forged.intruder.ID {
				return permanentError{fmt.Errorf("%s began with the forged snapshot %s",
					filepath.Base(n.Dir), s.forged.name.String())}
			}
		}
		if len(response.Value) == 0 {
			return errors.New("there are none")
		}
		return nil
	})
}
