//go:build integration

package powercut

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"concordat/ledger/base/retry"
	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/revision"
	"concordat/tests/service"
)

// The previous release founds a service and deploys its own template of a library app. A user
// writes through the client library while all nodes move to this program, and back.
func TestNoWriteFailsInAnUpgradeOrOnTheWayBack(t *testing.T) {
	t.Parallel()
	c, released := &consortium{T: t, orgs: newOrgs(t)}, previousRelease(t)
	for _, o := range c.orgs {
		o.Program = released
	}
	orgs.Found(t, orgs.By(c.orgs...), orgs.WithUp())
	user := c.deployLibraryApp()
	user.start()

	c.orgs[1].Program = "" // Bob proposes with this program, and Carol votes with the previous one
	c.voteUpgrade("")
	c.moveUnderLoad(user, "")
	c.waitPrints("concordat status", "on trial until")
	c.moveUnderLoad(user, released)
	for _, o := range c.orgs {
		o.Run("concordat call /node/version").Exits(0).Prints("-concordat-" + revision.Newest().Version)
	}
	c.waitPrints("concordat status", "3 of 3 alive")
	user.checkNotes()
}

// moveUnderLoad has one operator after the other run `concordat up` of a program. "" is this one.
func (c *consortium) moveUnderLoad(user *noteWriter, program string) {
	for _, o := range c.orgs {
		o.Node.Signal(os.Interrupt)
		o.Node.WaitExit()
		o.Program = program
		o.StartUp()
		o.Node.WaitOutput("this node is part of the service")
		c.waitPrints("concordat status", "3 of 3 alive, 1 failure left")
		user.awaitWrites()
		c.Logf("the node of %s has moved, after %d writes", o.Name, user.count.Load())
	}
}

// noteWriter is a user of the template's app, who knows the addresses of all nodes.
type noteWriter struct {
	t       *testing.T
	service *client.Client
	stop    func()
	written sync.Map // the paths of the notes
	count   atomic.Int64
}

func (c *consortium) deployLibraryApp() *noteWriter {
	alice := c.orgs[0]
	for _, line := range []string{
		"app new notes --library", "keygen --name dave",
		"gov new set_js_app --app notes --add-to proposal.json",
		"gov new set_user --cert dave_cert.pem --add-to proposal.json",
	} {
		alice.Run("concordat " + line).Exits(0)
	}
	id := alice.Run("concordat gov propose proposal.json --vote --output id").Exits(0).Out
	c.orgs[1].Run("concordat gov vote " + strings.TrimSpace(id)).Exits(0).Prints("Accepted")
	var urls []string
	for _, o := range c.orgs {
		urls = append(urls, "https://"+o.Address)
		c.poll("the node of "+o.Name+" has the app", func() error {
			r := alice.Run(`concordat call /app/notes/0 --as dave -X PUT -d '{"text": "a"}' --url https://` + o.Address)
			if r.Code != 0 {
				return fmt.Errorf("%s%s", r.Out, r.Errs)
			}
			return nil
		})
	}
	dave := fixture.Must(client.Connect(urls, alice.Path("ca_cert.pem"),
		client.Certificate(alice.Path("dave_cert.pem"), alice.Path("dave_privk.pem"))))(c)
	c.Cleanup(dave.Close)
	return &noteWriter{t: c.T, service: dave}
}

const noteWriters = 2

func (w *noteWriter) start() {
	w.stop = fixture.Background(w.t, func(ctx context.Context) {
		var writers sync.WaitGroup
		for i := range noteWriters {
			writers.Go(func() { w.write(ctx, i) })
		}
		writers.Wait()
	})
	w.awaitWrites()
}

func (w *noteWriter) write(ctx context.Context, writer int) {
	for n := 0; retry.Sleep(ctx, writeInterval()) == nil; n++ {
		path := fmt.Sprintf("/app/notes/w%dn%d", writer, n)
		_, err := w.service.Submit(ctx, http.MethodPut, path, map[string]string{"text": path})
		if err == nil {
			w.written.Store(path, true)
			w.count.Add(1)
		} else if ctx.Err() == nil {
			w.t.Errorf("the write of %s failed: %v", path, err)
		}
	}
}

// awaitWrites waits for more writes than are under way.
func (w *noteWriter) awaitWrites() {
	w.t.Helper()
	before := w.count.Load()
	service.Wait(w.t, "further writes commit", func() bool { return w.count.Load() > before+noteWriters })
}

// checkNotes ends the load, and demands each note that was written.
func (w *noteWriter) checkNotes() {
	w.stop()
	for path := range w.written.Range {
		var note struct{ Text string }
		fixture.Check(w.t, w.service.GetJSON(w.t.Context(), path.(string), &note))
		fixture.Equal(w.t, note.Text, path.(string))
	}
	w.t.Logf("all %d notes are there", w.count.Load())
}
