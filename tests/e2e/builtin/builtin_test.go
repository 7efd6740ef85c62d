//go:build integration

// Package builtin tests how members switch built-in applications on and off.
package builtin

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/app"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// withGreeterEnv makes the product offer the applications of this file in place of its own.
const withGreeterEnv = "WITH_GREETER"

func TestMain(m *testing.M) {
	service.Main(m, func() {
		if os.Getenv(withGreeterEnv) != "" {
			app.Offer("concordat", greeter, app.Builtin{Name: "notary", NamesReceipts: true})
		}
	})
}

// greeting is what the greeter knows.
type greeting struct {
	Word, Node, Cert string
	Keys             []string
	Members, Nodes   int
	HasConstitution  bool
	Parsed           int64 // how often this process has parsed settings
}

var parsed atomic.Int64

var greeter = app.Builtin{
	Name: "greeter",
	ParseSettings: func(text []byte) (any, error) {
		parsed.Add(1)
		var s struct{ Word string }
		if json.Unmarshal(text, &s) != nil || s.Word == "" {
			return nil, errors.New("a word is missing")
		}
		return s.Word, nil
	},
	Build: func(a *app.App) error {
		a.Index("greetings")
		app.JSON(a, "GET", "/greeting", greet, app.Auth(app.NoAuth), app.ReadOnly())
		return nil
	},
}

func greet(c *app.Ctx, _ struct{}) (*greeting, error) {
	serviceKeys, keysErr := c.ServiceKeys()
	cert, certErr := c.ServiceCertificate()
	constitution, constitutionErr := c.Constitution()
	members, membersErr := c.Members()
	nodes, nodesErr := c.Nodes()
	g := &greeting{
		Word: c.Settings().(string), Node: c.NodeID(), Cert: cert, Parsed: parsed.Load(),
		Members: len(members), Nodes: len(nodes),
		HasConstitution: strings.Contains(constitution, "set_builtin_app"),
	}
	for _, key := range serviceKeys {
		g.Keys = append(g.Keys, key.ID)
	}
	return g, errors.Join(keysErr, certErr, constitutionErr, membersErr, nodesErr)
}

func switchOn(name string, settings service.Args) drill.Action {
	return drill.Action{Name: "set_builtin_app", Args: service.Args{"name": name, "settings": settings}}
}

func sayWord(word string) drill.Action { return switchOn("greeter", service.Args{"word": word}) }

func waitGreeting(t *testing.T, n *drill.Node, word string) (g greeting) {
	t.Helper()
	service.Wait(t, n.Dir+" says "+word, func() bool {
		return n.Get("/app/greeting", &g) == nil && g.Word == word
	})
	return g
}

// mentions reports whether a node's document has a word.
func mentions(t *testing.T, n *drill.Node, path, word string) bool {
	t.Helper()
	var document json.RawMessage
	fixture.Check(t, n.Get(path, &document))
	return strings.Contains(string(document), word)
}

func waitIndexed(t *testing.T, n *drill.Node, want bool) {
	t.Helper()
	service.Wait(t, fmt.Sprint("the index exists: ", want), func() bool {
		return mentions(t, n, "/node/index/strategies", "greetings") == want
	})
}

// takeSnapshot returns a folder that has nothing but a new snapshot.
func takeSnapshot(t *testing.T, s *drill.Service, n *drill.Node) string {
	t.Helper()
	list := func() []string {
		return fixture.Must(filepath.Glob(filepath.Join(n.Files().Snapshots, "*.committed")))(t)
	}
	before, dir := list(), t.TempDir()
	s.Pass(n, drill.Action{Name: "trigger_snapshot"})
	service.Wait(t, "a snapshot is committed", func() bool {
		isOld := func(file string) bool { return slices.Contains(before, file) }
		added := slices.DeleteFunc(list(), isOld)
		for _, file := range added {
			fixture.Write(t, filepath.Join(dir, filepath.Base(file)), fixture.File(t, file))
		}
		return len(added) > 0
	})
	return dir
}

func TestFromTheVoteThroughRecoveries(t *testing.T) {
	t.Setenv(withGreeterEnv, "yes")
	s := drill.New(t, service.Binary(t), t.TempDir(), drill.NewMembers(t, ""))
	n := s.Found()
	s.Pass(n, drill.App(), s.OpenAction())
	s.WaitOpen()

	removeScripts := drill.Action{Name: "remove_js_app"}
	for cause, actions := range map[string][]drill.Action{
		"never both: add remove_js_app":   {sayWord("hello")},
		"has only greeter and notary":     {removeScripts, switchOn("ledger", nil)},
		"its settings: a word is missing": {removeScripts, sayWord("")},
		"need an issuer and a subject":    {removeScripts, switchOn("notary", nil)},
	} {
		fixture.Fails(t, s.TryPass(n, actions...), cause)
	}
	n.WaitError("/app/greeting", "Unknown path")
	waitIndexed(t, n, false)

	s.Pass(n, sayWord("hello"), removeScripts)
	waitIndexed(t, n, true) // before any request to the application
	g := waitGreeting(t, n, "hello")
	fixture.DeepEqual(t, waitGreeting(t, n, "hello"), greeting{
		Word: "hello", Node: g.Node, Cert: string(s.Cert), Keys: keyIDs(t, s), Members: 1, Nodes: 1,
		HasConstitution: true, Parsed: g.Parsed,
	})
	fixture.Equal(t, mentions(t, n, "/app/api", "/app/greeting"), true)
	fixture.Fails(t, s.TryPass(n, drill.App()), "never both: add remove_builtin_app")

	joined := s.Add(n, drill.NodeFiles{Snapshots: takeSnapshot(t, s, n)})
	fixture.Equal(t, waitGreeting(t, joined, "hello").Node, joined.ID)
	t.Setenv(withGreeterEnv, "")
	s.Add(n, drill.NodeFiles{}).WaitError("/app/greeting", "cannot run the built-in application")
	t.Setenv(withGreeterEnv, "yes")
	s.Pass(n, sayWord("welcome"))
	waitGreeting(t, joined, "welcome")

	for range 2 { // the second snapshot lacks the entry that endorsed the first key
		files := drill.NodeFiles{Snapshots: takeSnapshot(t, s, n)}
		for _, live := range s.Live() {
			live.Kill()
		}
		n = s.Recover(files)
		s.Reopen(n, s.Members[0])
		waitIndexed(t, n, true)
		fixture.SlicesEqual(t, waitGreeting(t, n, "welcome").Keys, keyIDs(t, s))
	}

	s.Pass(n, drill.Action{Name: "remove_builtin_app"}, drill.App())
	waitIndexed(t, n, false)
	n.WaitError("/app/greeting", "Unknown path")
	s.WriteValues(n, 1)
}

// keyIDs returns the ids of all keys that the service had, newest first.
func keyIDs(t *testing.T, s *drill.Service) (ids []string) {
	for _, cert := range slices.Backward(s.CertHistory) {
		ids = append(ids, keys.CertKeyID(fixture.Must(keys.ParseCertPEM(cert))(t)))
	}
	return ids
}
