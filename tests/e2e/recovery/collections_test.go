//go:build integration

package recovery

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
	"testing"

	"concordat/ledger"
	"concordat/ledger/snapshot"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// The built-in ledger lists a new collection, and says what an old one has lost.
func TestCollectionsAfterARecoveryFromASnapshotAlone(t *testing.T) {
	s := newConsortium(t, 1, "")
	n, m := s.Found(), s.Members[0]
	s.Pass(n, drill.Action{Name: "set_builtin_app", Args: service.Args{
		"name": "ledger", "settings": service.Args{"administrators": []string{m.ID}},
	}}, s.OpenAction())
	s.WaitOpen()
	identity := []tls.Certificate{fixture.Must(tls.X509KeyPair(m.Cert, m.Key))(t)}
	send := func(method, path, body string) (r *service.Reply) {
		c, url := service.HTTP(t, s.Cert, identity), fixture.Must(n.URL())(t)
		service.Wait(t, path, func() bool {
			r = service.Send(t, c, method, url+"/app/transactions"+path, nil, body)
			return r.Status != 503 && r.Str("state") != "Loading"
		})
		return r
	}
	write := func(collection string) ledger.TxID {
		query := "?waitForCommit=true&collectionId=" + collection
		return send("POST", query, `{"contents":"hello"}`).Must(200).TxID()
	}
	old := write("old")
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	service.Wait(t, "a snapshot has the collection", func() bool {
		for _, path := range fixture.Find(t, n.Files().Snapshots, "*.committed") {
			if name, _ := snapshot.ParseName(filepath.Base(path)); name.Seqno > old.Seqno {
				return true
			}
		}
		return false
	})
	n.Kill()
	n = s.Recover(drill.NodeFiles{Snapshots: filepath.Dir(extractNewestSnapshot(t, n))})
	s.Reopen(n, m)

	id := write("new")
	send("GET", "?collectionId=new", "").Must(200).Contains("hello")
	for _, path := range []string{"", "/" + id.String()} {
		send("GET", path+"?collectionId=old", "").Refused(404, "TransactionInvalid", "Ask from")
	}
	query := fmt.Sprint("?collectionId=old&fromTransactionId=", write("old"))
	send("GET", query, "").Must(200).Contains("hello")
}
