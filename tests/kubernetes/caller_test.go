//go:build integration

package kubernetes

import (
	"context"
	"fmt"
	"time"

	"concordat/tests/fixture"
)

// caller is Dave, who writes notes from a site's folder, and keeps what each call told him.
type caller struct {
	*site
	// committed has the numbers of the notes that he got a receipt for.
	committed []int
	calls     int
}

// deployApp votes in the manual's app, with Dave as its user.
func (g *group) deployApp() *caller {
	g.t.Helper()
	g.runBlocks(blocks(g.t, "DEPLOY.md", "## Deploy your app")...)
	return &caller{site: g.sites[0]}
}

// call writes a new note, which must be committed.
func (c *caller) call() {
	c.calls++
	out, err := c.try(fmt.Sprintf(`concordat call /app/notes/n%[1]d --as dave --method PUT \
		--data '{"text": "note %[1]d."}' --save-receipt receipt-%[1]d.json`, c.calls))
	if err != nil {
		c.t.Errorf("call %d at %s: %v: %s", c.calls, time.Now().Format(time.TimeOnly), err, out)
		return
	}
	c.committed = append(c.committed, c.calls)
}

// during calls every two seconds while something happens that no caller may notice.
func (c *caller) during(event func()) {
	stop := fixture.Background(c.t, func(ctx context.Context) {
		for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
			c.call()
		}
	})
	defer stop()
	event()
}

// check reads all notes, and asks whether the transaction of each receipt is in the ledger.
func (c *caller) check() {
	c.t.Helper()
	c.call()
	list := fmt.Sprint(c.committed)
	c.run(`for n in ` + list[1:len(list)-1] + `; do
		concordat call /app/notes/n$n --as dave | grep -F "note $n." >/dev/null || { echo "$n is lost"; false; }
		id=$(concordat receipt verify receipt-$n.json --service-cert ca_cert.pem | sed -n '1s/.* //p')
		concordat call "/node/tx?transaction_id=$id" --as dave | grep -w Committed >/dev/null ||
			{ echo "the transaction $id of note $n is not in the ledger"; false; }
	done`)
}
