package founding

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/merkle"
	"concordat/ledger/receipt"
	"concordat/node/client"
)

// previousapp.go finds in a ledger the app that ran before the present one.

// deployment is the app after a transaction.
type deployment struct {
	id                 ledger.TxID
	modules, endpoints map[string]string
}

// appSearch has the last two apps, and the Merkle tree of the entries that it has read.
type appSearch struct {
	previous, present deployment
	tree              merkle.Frontier
	// signed is the last signature, and root the root that it should have signed.
	signed ledger.TxID
	root   ledger.Digest
}

// FindPreviousApp returns the last app that differs from the present one, and the transaction that
// deployed it. A host can change its ledger files, so the service's receipt must confirm them.
func FindPreviousApp(ctx context.Context, service *client.Client, from source) (*bundle.Bundle,
	ledger.TxID, error) {
	var s appSearch
	s.tree.Append(ledger.Digest{}) // no entry has the seqno 0
	_, err := findEntry(ctx, from, func(e *ledger.Entry) (bool, error) {
		s.apply(e)
		return false, nil
	})
	if err == nil {
		err = s.verify(ctx, service)
	}
	if err != nil {
		return nil, s.previous.id, fmt.Errorf("reading the ledger: %w", err)
	}
	if s.previous.id.IsZero() {
		return nil, s.previous.id, errors.New("the ledger has no earlier app: name a folder")
	}
	b, err := s.previous.toBundle()
	return b, s.previous.id, err
}

func (s *appSearch) apply(e *ledger.Entry) {
	ws := e.Public.Writes
	if receipt.IsSignature(ws) {
		s.signed, s.root = e.ID(), s.tree.Root()
	}
	s.tree.Append(e.Leaf())
	modules, setsModules := ws.Map(tables.ModulesTable)
	endpoints, setsEndpoints := ws.Map(tables.EndpointsTable)
	if !setsModules && !setsEndpoints {
		return
	}
	old := s.present
	next := deployment{e.ID(), withChanges(old.modules, modules),
		withChanges(old.endpoints, endpoints)}
	if maps.Equal(old.modules, next.modules) && maps.Equal(old.endpoints, next.endpoints) {
		return
	}
	if s.present = next; len(old.endpoints) > 0 {
		s.previous = old
	}
}

func withChanges(rows map[string]string, changes ledger.MapWrites) map[string]string {
	next := map[string]string{}
	maps.Copy(next, rows)
	for _, key := range changes.Removes {
		delete(next, string(key))
	}
	for _, w := range changes.Writes {
		next[string(w.Key)] = string(w.Value)
	}
	return next
}

// verify compares the entries with the root that the service has signed. The receipt comes from the
// node's program over TLS, so its signature would add nothing.
func (s *appSearch) verify(ctx context.Context, service *client.Client) error {
	text, err := service.Receipt(ctx, s.signed)
	if err != nil {
		return err
	}
	r, err := receipt.ParseEither(text)
	if err != nil {
		return err
	}
	if r.Root() != s.root || s.present.id.Seqno >= s.signed.Seqno {
		return errors.New("the node's files are not what the service has signed: ask another node with --url")
	}
	return nil
}

// toBundle undoes what set_js_app has done to a bundle.
func (d *deployment) toBundle() (_ *bundle.Bundle, err error) {
	b, paths := new(bundle.Bundle), map[string]map[string]json.RawMessage{}
	for _, key := range slices.Sorted(maps.Keys(d.modules)) {
		b.Modules = append(b.Modules,
			bundle.Module{Name: strings.TrimPrefix(key, "/"), Module: d.modules[key]})
	}
	for key, row := range d.endpoints {
		endpoint, err := jsondoc.Parse([]byte(row))
		if err != nil {
			return nil, fmt.Errorf("the endpoint %q of transaction %s: %w", key, d.id, err)
		}
		members := endpoint.Members()
		for i, m := range members {
			if name, _ := m.Value.Str(); m.Name == "js_module" {
				members[i].Value = jsondoc.NewString(strings.TrimPrefix(name, "/"))
			}
		}
		verb, path, _ := strings.Cut(key, " ")
		if paths[path] == nil {
			paths[path] = map[string]json.RawMessage{}
		}
		paths[path][strings.ToLower(verb)] = jsondoc.NewObject(members...).Append(nil)
	}
	b.Metadata, err = jsondoc.MarshalInOrder(map[string]any{"endpoints": paths})
	return b, err
}
