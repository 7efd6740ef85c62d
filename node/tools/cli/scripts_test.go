package cli

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
	"concordat/node/client"
	"concordat/node/tools/govern/constitutions"
	"concordat/tests/fixture"
)

// A caller that does not know of the rule cannot run or compile a source of others either.
func TestARestrictedEngineRefusesCodeOfOthers(t *testing.T) {
	defer runtime.Restrict(IsOwnScript)()
	scripts, store := api.NewScripts(), kv.NewMemory()
	defer store.Close()
	defer scripts.Close()
	tx := store.Begin()
	defer tx.Release()
	run := func(source string) error {
		script := api.Script{Name: "s", Source: source, Export: "vote"}
		return fixture.Err(scripts.Run(t.Context(), script, nil,
			&api.Host{Tx: tx, Access: api.GovRO}, api.DefaultLimits))
	}
	const foreign = "globalThis.x = 1;"
	own := constitution.Default()
	for i, source := range []string{
		foreign, client.BallotYes + foreign, foreign + client.BallotYes,
		"export function vote(a = (globalThis.x = 1)) { return true; }",
		strings.Replace(client.AcceptingLoss(client.BallotYes, 7), "\n", "\u2028"+foreign+"\n", 1),
		own + "\n" + foreign, foreign + "\n" + own,
		strings.Replace(own, "export function resolve", foreign+"export function resolve", 1),
		constitution.Join(slices.Insert(constitution.Files(), 5, constitution.File{Text: foreign})),
	} {
		fixture.Fails(t, run(source), runtime.ErrForeign, i)
		_, err := api.Compile(t.Context(), map[string][]byte{"/m.js": []byte(source)}, api.Limits{})
		fixture.Fails(t, err, runtime.ErrForeign, i)
	}
	fixture.Check(t, run(client.BallotNo))
	fixture.Check(t, run(client.AcceptingLoss(client.BallotYes, 7)))
	loaded := constitutions.Load(own + "\n \n") // a text that no other test has loaded
	fixture.Equal(t, loaded.Fault == nil && slices.Contains(loaded.Actions, "set_user"), true)
	fixture.Must(constitutions.Upgrade(own+"\n \n", true))(t)
	fixture.Fails(t, fixture.Err(constitutions.Upgrade(own+"\n"+foreign, false)), runtime.ErrForeign)
}

func TestOnlyNodesAndAuthorsLiftTheRestriction(t *testing.T) {
	var lifted []string
	var visit func(*cobra.Command) // hidden commands too
	visit = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			visit(sub)
		}
		defer runtime.Restrict(IsOwnScript)()
		if liftRestriction(c); !runtime.Refuses("1") {
			lifted = append(lifted, strings.TrimPrefix(c.CommandPath(), "concordat "))
		}
	}
	visit(Commands())
	slices.Sort(lifted)
	fixture.Equal(t, fmt.Sprintf("%q", lifted), `["app new" "app proposal" "app test" "app update" `+
		`"dev" "dev join" "dev node" "init service" "node"]`)
}
