package js

import (
	"context"
	"fmt"
	"slices"

	"concordat/js-apps/api"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/serve/historical/index"
)

// indexView is concordat.index for one call, limited to the maps that the endpoint declared.
type indexView struct {
	index *index.Index
	maps  []string
}

// Find implements api.IndexView.
func (v indexView) Find(mapName string, key []byte, first, last ledger.Seqno,
	limit int) ([]ledger.Seqno, ledger.Seqno, error) {
	if err := v.checkDeclared(mapName); err != nil {
		return nil, 0, err
	}
	a, err := v.index.FindSome(mapName, key, first, last, limit)
	return a.Seqnos, a.Through, err
}

// FindLast implements api.IndexView.
func (v indexView) FindLast(mapName string, key []byte, last ledger.Seqno) (ledger.Seqno, bool,
	error) {
	if err := v.checkDeclared(mapName); err != nil {
		return 0, false, err
	}
	return v.index.FindLast(mapName, key, last)
}

func (v indexView) checkDeclared(mapName string) error {
	if slices.Contains(v.maps, mapName) {
		return nil
	}
	return fmt.Errorf("%s is not among the indexed_maps of this endpoint: declare it in app.json",
		mapName)
}

// newIndexView returns concordat.index for an endpoint; nil for one that declares no map.
func (a *App) newIndexView(m *endpointMetadata) api.IndexView {
	if m.indexed == nil || a.cfg.Index == nil {
		return nil
	}
	return indexView{a.cfg.Index, m.indexed}
}

// NotifyDeployed reports that another application was committed. It never blocks.
func (a *App) NotifyDeployed() {
	select {
	case a.deployed <- struct{}{}:
	default: // an earlier call is still unhandled
	}
}

// indexOwner names this application to the index.
const indexOwner = "the deployed application"

// SyncIndexedMaps makes the index watch the maps that the deployed application declares, after each
// deployment, until ctx ends.
func (a *App) SyncIndexedMaps(ctx context.Context, begin func() *kv.Tx) {
	for {
		tx := begin()
		maps := a.indexedMaps(tx)
		tx.Release()
		if err := a.cfg.Index.Watch(indexOwner, maps...); err != nil {
			a.cfg.Log.Error("the maps that the application declares in indexed_maps are not indexed", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-a.deployed:
		}
	}
}

// indexedMaps returns the maps of all endpoints together.
func (a *App) indexedMaps(tx *kv.Tx) (maps []string) {
	tx.Map(a.cfg.Tables.Endpoints).ForEach(func(k, v []byte) bool {
		if e, ok := a.parseEndpoint(string(k), v); ok && e.Broken == nil {
			maps = append(maps, e.Data.(*endpointMetadata).indexed...)
		}
		return true
	})
	slices.Sort(maps)
	return slices.Compact(maps)
}
