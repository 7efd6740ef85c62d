package endpoints

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"concordat/governance/tables"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/kv"
	"concordat/ledger/padding"
	"concordat/node/serve/endpoints/native"
	"concordat/node/serve/endpoints/operator"
	"concordat/node/serve/http/frontend"
)

// builtinSwitch is a frontend.Dynamic that serves the built-in application which members switched
// on, and otherwise the embedded routes. A request reads the members' row in its own transaction,
// so it conflicts with a vote and runs again, and a rollback needs no care.
type builtinSwitch struct {
	frontend.Dynamic
	offered native.Builtins
	host    native.Host

	// voted is set once the table was written. Until then, requests do not read it.
	voted   atomic.Bool
	changed chan struct{} // wakes run
	// cached is the application of the row that was read last. mu is held to replace it.
	cached atomic.Pointer[builtinInstance]
	mu     sync.Mutex
}

// builtinInstance is what one row stands for. It never changes.
type builtinInstance struct {
	version builtinVersion // of the table; zero if unknown
	row     []byte         // nil: nothing is switched on
	name    string
	app     *native.App // nil without a row, and with err
	routes  *frontend.Routes
	err     error
}

// builtinVersion has the view, since an election can put another write at the same seqno.
type builtinVersion struct {
	view    ledger.View
	changed ledger.Seqno
}

// offer prepares the switch, before the first request.
func (b *builtinSwitch) offer(offered native.Builtins, host native.Host,
	otherwise frontend.Dynamic) {
	b.Dynamic, b.offered, b.host, b.changed = otherwise, offered, host, make(chan struct{}, 1)
	b.cached.Store(&builtinInstance{})
}

// Routes implements frontend.Dynamic.
func (b *builtinSwitch) Routes(c *frontend.Context) (*frontend.Routes, error) {
	if b.voted.Load() {
		if i := b.load(c.Tx()); i.row != nil {
			return i.routes, i.err
		}
	}
	return b.Dynamic.Routes(c)
}

// serveOpenAPI answers with the document of the app actor, as the built-in application extends it.
func (b *builtinSwitch) serveOpenAPI(c *frontend.Context) error {
	a, _ := c.Frontend.Actor(c.Actor)
	if b.voted.Load() {
		if i := b.load(c.Tx()); i.app != nil {
			a.Info, a.Endpoints = i.app.Info, slices.Concat(a.Endpoints, i.routes.Endpoints())
		}
	}
	doc, err := operator.BuildOpenAPI(c, a)
	if err != nil {
		return err
	}
	return c.JSON(doc)
}

// load returns the application that tx sees.
func (b *builtinSwitch) load(tx *kv.Tx) *builtinInstance {
	m := tx.Map(tables.BuiltinAppTable)
	var version builtinVersion
	if changed, known := m.Modified(); known {
		version = builtinVersion{tx.SnapshotID().View, changed}
	}
	if i := b.cached.Load(); version == i.version && version != (builtinVersion{}) {
		return i
	}
	row, _ := m.Get(tables.Z8)
	b.mu.Lock()
	defer b.mu.Unlock()
	next := *b.cached.Load()
	if !bytes.Equal(row, next.row) {
		next = b.replace(&next, bytes.Clone(row))
		b.wake() // tx may be older than the newest vote, whose index has to stay
	}
	next.version = version
	b.cached.Store(&next)
	return &next
}

// replace builds the application of a row. The index stays if only the settings change.
func (b *builtinSwitch) replace(old *builtinInstance, row []byte) builtinInstance {
	next := builtinInstance{row: row}
	var voted tables.BuiltinApp
	if row != nil {
		next.err = jsondoc.Unmarshal(row, &voted)
		next.name = voted.Name
	}
	if old.app != nil && old.name != next.name {
		next.err = errors.Join(next.err, b.host.Index.Watch(native.IndexOwner))
	}
	if row != nil && next.err == nil {
		next.app, next.err = b.build(voted)
	}
	if next.err != nil {
		next.app, next.err = nil, fmt.Errorf("this node cannot run the built-in application %.64q "+
			"that members switched on: %w: ask another node, and replace this one", next.name, next.err)
		b.host.Log.Error(next.err.Error())
	} else if next.app != nil {
		next.routes = frontend.NewRoutes("app", next.app.Endpoints)
	}
	return next
}

func (b *builtinSwitch) build(voted tables.BuiltinApp) (*native.App, error) {
	offered, err := b.offered.Find(voted.Name)
	if err != nil {
		return nil, err
	}
	host := b.host
	var sizes padding.Sizes
	if host.Settings, sizes, err = parseSettings(offered, voted.Settings); err != nil {
		return nil, err
	}
	app, err := offered.Build(host)
	if err != nil {
		return nil, err
	}
	for i := range app.Endpoints {
		app.Endpoints[i].Padding = app.Endpoints[i].Padding.Max(sizes)
	}
	return app, nil
}

// parseSettings takes out the setting that all applications have, and lets one parse the others.
func parseSettings(app *native.Builtin, text []byte) (any, padding.Sizes, error) {
	sizes, err := padding.Read(text)
	if err != nil {
		return nil, sizes, err
	}
	doc, _ := jsondoc.Parse(text) // the application refuses a text that is not JSON
	if _, found := doc.Lookup(padding.Property); found {
		text = jsondoc.NewObject(slices.DeleteFunc(doc.Members(),
			func(m jsondoc.Member) bool { return m.Name == padding.Property })...).Append(nil)
	}
	settings, err := app.ParseSettings(text)
	return settings, sizes, err
}

// validate is governance.Engine.ValidateBuiltin.
func (b *builtinSwitch) validate(voted tables.BuiltinApp) error {
	offered, err := b.offered.Find(voted.Name)
	if err != nil {
		return err
	}
	if issuer, subject := b.host.COSE(); offered.NamesReceipts && (issuer == "" || subject == "") {
		return errors.New("its receipts need an issuer and a subject, which this service lacks: " +
			"found a service with command.start.cose_signatures")
	}
	settings, _, err := parseSettings(offered, voted.Settings)
	if err == nil && offered.LoadScripts != nil {
		err = offered.LoadScripts(settings)
	}
	if err != nil {
		return fmt.Errorf("its settings: %w", err)
	}
	return nil
}

func (b *builtinSwitch) registerHooks(state *kv.Store) {
	state.OnApply(tables.BuiltinAppTable, func(ledger.TxID, ledger.MapWrites) { b.notifyVoted() })
	state.OnRollback(func(ledger.Seqno) { b.wake() })
}

func (b *builtinSwitch) onSnapshotLoaded(tx *kv.Tx) {
	if tx.Map(tables.BuiltinAppTable).Has(tables.Z8) {
		b.notifyVoted()
	}
}

func (b *builtinSwitch) notifyVoted() {
	b.voted.Store(true)
	b.wake()
}

// wake never blocks.
func (b *builtinSwitch) wake() {
	select {
	case b.changed <- struct{}{}:
	default: // an earlier call is still unhandled
	}
}

// run loads the newest row after each change until ctx ends, so that an index begins and ends with
// the vote, and not with the next request.
func (b *builtinSwitch) run(ctx context.Context, begin func() *kv.Tx) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.changed:
		}
		if b.voted.Load() {
			tx := begin()
			b.load(tx)
			tx.Release()
		}
	}
}
