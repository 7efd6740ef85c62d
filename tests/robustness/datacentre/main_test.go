//go:build integration

package datacentre

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/wan/wantest"
)

func TestMain(m *testing.M) {
	wantest.Isolate()
	service.Main(m)
}

// The app keeps one value for each key.
var app = map[string]string{
	"app.json": `{"endpoints": {
	"/values/{key}": {"put": {"js_module": "m.js", "js_function": "put", "mode": "readwrite",
		"forwarding_required": "always", "authn_policies": ["no_auth"], "openapi": {}}},
	"/values": {"get": {"js_module": "m.js", "js_function": "list", "mode": "readonly",
		"forwarding_required": "never", "authn_policies": ["no_auth"], "openapi": {}}}}}`,
	"src/m.js": `
export function put(request) {
  ccf.kv["values"].set(ccf.strToBuf(request.params.key), request.body.arrayBuffer());
  return {};
}
export function list() {
  const body = [];
  ccf.kv["values"].forEach((_, key) => body.push(ccf.bufToStr(key)));
  return { body };
}`,
}

// consortium is a service with that app.
type consortium struct {
	t         *testing.T
	all       []*orgs.Org
	committed []string // the keys that were reported as that
}

func found(t *testing.T, options ...orgs.Option) *consortium {
	t.Helper()
	c := &consortium{t: t, all: orgs.Found(t, options...)}
	c.pass("new set_js_app --app " + fixture.Tree(t, t.TempDir(), app))
	return c
}

// pass has a majority vote for a proposal.
func (c *consortium) pass(command string) {
	c.t.Helper()
	const accept = " --accept NodesWithoutVote"
	id := strings.TrimSpace(c.all[0].Run("concordat gov " + command + " --vote --output id" + accept).
		Exits(0).Out)
	for _, o := range c.all[1 : len(c.all)/2+1] {
		o.Run("concordat gov vote " + id + accept + " --url https://" + c.all[0].Address).Exits(0)
	}
}

// write commits a new key at an organisation's node, as soon as that serves.
func (c *consortium) write(o *orgs.Org) {
	c.t.Helper()
	node, key := o.Client(), fmt.Sprint(len(c.committed))
	service.RetryUntil(c.t, "a write at the node of "+o.Name, func() error {
		path := "/app/values/" + key
		_, err := service.SendCommitted(c.t.Context(), node, http.MethodPut, path, "v")
		return err
	})
	c.committed = append(c.committed, key)
}

// checkValues demands of a node every write that was reported as committed, and a whole ledger.
func (c *consortium) checkValues(o *orgs.Org) {
	c.t.Helper()
	c.write(o)
	var stored []string
	fixture.Check(c.t, o.Client().GetJSON(c.t.Context(), "/app/values", &stored))
	slices.Sort(stored)
	fixture.SlicesEqual(c.t, stored, slices.Sorted(slices.Values(c.committed)), o.Name)
	service.RetryUntil(c.t, "the disk of "+o.Name+" has the whole ledger", func() error {
		r := o.Run("concordat ledger verify node/ledger --service-cert ca_cert.pem")
		if r.Code != 0 {
			return errors.New(r.Out + r.Errs)
		}
		return nil
	})
}

// awaitStatus waits until the output of `status` has a text.
func awaitStatus(t *testing.T, o *orgs.Org, text string) {
	t.Helper()
	service.RetryUntil(t, "status says "+text, func() error {
		if r := o.Run("concordat status"); !strings.Contains(r.Out, text) {
			return fmt.Errorf("it says: %s%s", r.Out, r.Errs)
		}
		return nil
	})
}

// launchAfter runs a line of the shell before each process, in a mount namespace of its own.
func launchAfter(line string) func(*exec.Cmd) error {
	return func(cmd *exec.Cmd) (err error) {
		cmd.Args = append([]string{"unshare", "-m", "bash", "-c", line + ` && exec "$@"`, "-"},
			cmd.Args...)
		if cmd.Path, err = exec.LookPath("unshare"); err != nil {
			return err
		}
		return cmd.Start()
	}
}
