//go:build integration

package follow

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"concordat/governance/history/replay"
	"concordat/ledger"
	"concordat/ledger/chunk"
	"concordat/node/tools/develop/sandbox"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/feed"
	"concordat/node/tools/follow/macstore"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// foundService starts a service of one node, and an organisation that may open its private rows.
func foundService(t *testing.T) (*drill.Service, *drill.Node, *organisation) {
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, "", ""))
	s.Adjust = func(config map[string]any) { sandbox.ServeFiles(0, config) }
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()
	key := filepath.Join(t.TempDir(), "key.pem")
	fixture.Write(t, key, s.Members[0].EncryptionPEM)
	return s, n, newOrganisation(t, s.Cert, "--recovery-key", key)
}

func nodeURL(t *testing.T, n *drill.Node) string { return fixture.Must(n.URL())(t) }

// writeValues writes some values, and returns the last transaction.
func writeValues(s *drill.Service, n *drill.Node) ledger.TxID {
	s.WriteValues(n, 6)
	return s.Written()[len(s.Written())-1].ID
}

// The service is recovered from the folder of a killed follower. That follower keeps the old
// certificate, waits until members have opened the service, and goes on.
func TestARecoveryFromTheCopy(t *testing.T) {
	s, n, o := foundService(t)
	o.start(nodeURL(t, n))
	writeValues(s, n)
	s.Pass(n, drill.Action{Name: "trigger_ledger_rekey"})
	o.waitFeedThrough(writeValues(s, n))
	o.kill()
	s.KillAll()
	n = s.Recover(drill.NodeFiles{
		Ledger: o.file("copy/ledger"), Identity: fixture.File(t, o.file("copy/service_cert.pem")),
	})
	o.start(nodeURL(t, n))
	o.waitLog("members have not opened by vote")
	fixture.Equal(t, strings.Contains(string(fixture.File(t, o.file("feed"))), "began to recover"), false)
	s.ReopenWithAnyShares(n)
	s.CheckLatestValues(n)
	feed := o.waitFeedThrough(writeValues(s, n))
	lines := checkFeedComplete(t, feed)
	for _, w := range s.Written() {
		lines[w.ID.String()].expectRow(t, w.Table, w.Key, w.Value)
	}
	fixture.Equal(t, strings.Contains(feed, "an operator began to recover the service"), true)
	o.stop()
	fixture.Equal(t, string(fixture.File(t, o.file("copy/service_cert.pem"))), string(s.Cert))
	service.Verify(t, s.CertFile(), o.file("copy/ledger"))
}

// Members open a service that lacks the end of the ledger. The follower refuses it, also with the
// new certificate, until the organisation accepts the loss. Then consumers are told, and the lost
// transactions are kept.
func TestARecoveryThatLacksTheEnd(t *testing.T) {
	s, n, o := foundService(t)
	o.start(nodeURL(t, n))
	writeValues(s, n)
	old := filepath.Join(t.TempDir(), "ledger")
	n.CopyLedger(old)
	lost := writeValues(s, n)
	o.waitFeedThrough(lost)
	o.stop()
	s.KillAll()
	kept := fixture.Must(chunk.OpenDir(old))(t).Last()
	first := ledger.TxID{View: lost.View, Seqno: kept + 1}
	n = s.Recover(drill.NodeFiles{Ledger: old})
	s.ReopenWithAnyShares(n)
	end := writeValues(s, n)
	for _, cert := range [][]byte{s.Cert, s.CertHistory[0]} {
		fixture.Write(t, o.file("cert.pem"), cert)
		code, out := service.Run(t, append(o.args(nodeURL(t, n)), "--once")...)
		if code != 4 || !strings.Contains(out, fmt.Sprint("lacks the transactions ", first, " to ")) {
			t.Fatalf("exit code %d\n%s", code, out)
		}
	}
	acceptLoss(o, nodeURL(t, n), first.Seqno, end)
	o.start(nodeURL(t, n)) // it reads what the loss left
	feed := o.waitFeedThrough(writeValues(s, n))
	fixture.Equal(t, strings.Count(feed, `"kind":"loss"`), 1)
	fixture.Equal(t, checkFeedComplete(t, feed)[fmt.Sprint(lost.View, ".", kept)].FirstLost,
		first.String())
	o.stop()
	service.Verify(t, s.CertFile(), o.file("copy/ledger"))
	aside := fixture.Must(filepath.Glob(o.file("copy/aside/*")))(t)
	fixture.Equal(t, len(aside), 1)
	d := fixture.Must(chunk.OpenDir(aside[0]))(t)
	fixture.Equal(t, fixture.Must(d.Parse(first.Seqno))(t).ID(), first)
	fixture.Equal(t, fixture.Must(d.Parse(lost.Seqno))(t).ID(), lost)
}

// acceptLoss runs the organisation's follower in this process, with its feed, until it has a
// transaction of the service that lacks those from a seqno on.
func acceptLoss(o *organisation, url string, from ledger.Seqno, end ledger.TxID) {
	cert, scripts := fixture.File(o, o.file("cert.pem")), replay.New()
	defer scripts.Close()
	f := fixture.Must(follow.Open(o.Context(), follow.Options{
		Dir: o.file("copy"), ServiceCert: cert, Replay: scripts,
		MACKey:      fixture.Must(macstore.LoadKey(o.file("copy.key")))(o),
		Sources:     []follow.Source{fixture.Must(follow.NewNode(url, cert))(o)},
		AcceptsLoss: func(_ string, first ledger.Seqno) bool { return first == from },
	}))(o)
	ctx, stop := context.WithCancel(o.Context())
	var all sync.WaitGroup
	var ran, fed error
	all.Go(func() { ran = f.Run(ctx) })
	all.Go(func() { fed = f.Feeds().Append(ctx, o.file("feed"), feed.Request{}) })
	defer func() {
		stop()
		all.Wait()
		fixture.Fails(o, errors.Join(ran, f.Close()), nil)
		if fed != nil {
			fixture.Fails(o, fed, context.Canceled)
		}
	}()
	o.waitFeedThrough(end)
}
