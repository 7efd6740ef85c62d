package app

import (
	"errors"

	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/node/history/index"
)

// Index asks the node to index the transactions that write to these maps of the application.
// Map.Writes and Ctx.Writes use the index. The node builds it from the ledger when it starts, in
// the background.
func (a *App) Index(maps ...string) {
	if err := checkIndexable(a.host.Index, maps); err != nil {
		a.errs = append(a.errs, err)
	} else if err := a.host.Index.Watch("the application that is compiled in",
		maps...); err != nil {
		a.errs = append(a.errs, err)
	}
}

func checkIndexable(x *index.Index, maps []string) error {
	for _, name := range maps {
		if err := bundle.ValidateIndexedMap(name); err != nil {
			return err
		}
	}
	if x == nil {
		return errors.New("this node keeps no index")
	}
	return nil
}

// Index does the same as App.Index while the node runs. This node alone indexes these maps until it
// stops. They replace the earlier maps of the same name. Without maps the name is removed. GET
// /node/index/strategies lists the name.
func (c *Ctx) Index(name string, maps ...string) error {
	if err := checkIndexable(c.host.Index, maps); err != nil {
		return err
	}
	return c.host.Index.Install(name, maps...)
}

// ErrNotIndexed is the error for a map that neither App.Index nor Ctx.Index named.
var ErrNotIndexed = index.ErrNotWatched

// Writes lists the committed transactions first to last that wrote or removed a key. The list is
// complete up to through. When that is less than last, the index lags or the list is long: ask
// again from through+1 on. A handler that has no result yet answers with Ctx.NotYet.
func (c *Ctx) Writes(mapName string, key []byte, first, last ledger.Seqno) (seqnos []ledger.Seqno,
	through ledger.Seqno, err error) {
	a, err := c.host.Index.Find(mapName, key, first, last)
	if err != nil {
		return nil, 0, errf("%w", err)
	}
	return a.Seqnos, a.Through, nil
}

// Writes does the same as Ctx.Writes for a key of the map, which App.Index or Ctx.Index must have
// named.
func (m Map[K, V]) Writes(c *Ctx, key K, first, last ledger.Seqno) (seqnos []ledger.Seqno,
	through ledger.Seqno, err error) {
	k, err := m.key.Encode(key)
	if err != nil {
		return nil, 0, errf("map %q: key: %w", m.name, err)
	}
	return c.Writes(m.name, k, first, last)
}
