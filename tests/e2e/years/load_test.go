//go:build integration

package years

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"concordat/ledger/base/retry"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

const writeInterval = time.Second

// load is a user who writes notes at every node, each note once.
type load struct {
	t        *testing.T
	identity *tls.Certificate
	// account is the id of the user's first certificate.
	account string
	writers []*writer
	stop    func()

	sent      atomic.Int64
	committed sync.Map // the paths of the notes that a node reported committed
}

type writer struct {
	*client.Client
	name    string
	commits atomic.Int64
	failure atomic.Value // the last one, as text
}

// signIn takes effect at the next start.
func (l *load) signIn(prefix string) {
	pair := fixture.Must(tls.LoadX509KeyPair(prefix+"_cert.pem", prefix+"_privk.pem"))(l.t)
	l.identity = &pair
	if l.account == "" {
		l.account = keys.CertID(pair.Certificate[0])
	}
}

// start replaces the writers with one for each node.
func (l *load) start(members []*orgs.Org, trusted []byte) {
	l.stop()
	l.writers = nil
	for _, o := range members {
		node := fixture.Must(client.New(client.Options{
			URL: "https://" + o.Address, ServiceCert: trusted, Identity: l.identity,
		}))(l.t)
		l.t.Cleanup(node.Close)
		l.writers = append(l.writers, &writer{Client: node, name: o.Name})
	}
	l.stop = fixture.Background(l.t, func(ctx context.Context) {
		var all sync.WaitGroup
		for _, w := range l.writers {
			all.Go(func() { l.write(ctx, w) })
		}
		all.Wait()
	})
}

func (l *load) write(ctx context.Context, w *writer) {
	for ctx.Err() == nil {
		path := fmt.Sprint("/app/notes/n", l.sent.Add(1))
		body := fmt.Sprintf(`{"text": %q}`, path)
		_, err := service.SendCommitted(ctx, w.Client, http.MethodPut, path, body)
		if err == nil {
			l.committed.Store(path, true)
			w.commits.Add(1)
		} else {
			w.failure.Store(err.Error()) // the note may be there or not
		}
		_ = retry.Sleep(ctx, writeInterval) // the loop checks ctx
	}
}

// awaitCommits waits until each writer has had a commit.
func (l *load) awaitCommits() {
	l.t.Helper()
	for _, w := range l.writers {
		service.RetryUntil(l.t, "a write commits at the node of "+w.name, func() error {
			if w.commits.Load() == 0 {
				return fmt.Errorf("the last failure is %v", w.failure.Load())
			}
			return nil
		})
	}
}

// checkAll ends the load. It demands each committed note, under the user's one account, from the
// nodes in turn.
func (l *load) checkAll() {
	l.stop()
	count := 0
	for key := range l.committed.Range {
		path, w := key.(string), l.writers[count%len(l.writers)]
		var note struct{ Text, Author string }
		service.RetryUntil(l.t, "the node of "+w.name+" has "+path, func() error {
			return w.GetJSON(l.t.Context(), path, &note)
		})
		if note.Text != path || note.Author != l.account {
			l.t.Fatalf("%s is %+v, and was written by %s", path, note, l.account)
		}
		count++
	}
	l.t.Logf("all %d committed notes are there, of %d sent", count, l.sent.Load())
}
