// Package constitutions reads, loads and completes a team's own constitution, such as one written
// for CCF. It learns the actions of a constitution by running it, since a name in the text may be
// in a comment, or after a line that throws.
package constitutions

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"concordat/governance/action"
	"concordat/governance/constitution"
	"concordat/js-apps/api"
	"concordat/js-apps/runtime"
	"concordat/ledger/kv"
)

// Loaded is what a constitution has once its top level has run.
type Loaded struct {
	// Actions are their names, sorted. With a Fault they are those that were defined before it.
	Actions []string
	// Fault is nil if the text loads to its end, and exports validate, resolve and apply.
	Fault *Fault

	// notRun has the text if this process may not run it. All other fields are then zero.
	notRun string

	probed
	// bindsResolve: a later line can put another function in place of the exported resolve.
	bindsResolve bool
}

// probed is the answer of probeSuffix.
type probed struct {
	// HasMap: the actions are in a Map named actions, as in CCF, so that more can be added.
	HasMap bool
	Names  []string
	// Deleted are the actions that the text takes out of that Map.
	Deleted []string
	// Undeclared are the names of sharedNames that the text lacks.
	Undeclared []string
}

// Has reports whether the constitution has an action. It says yes if that depends on the tables of
// a service, or if a text that was not run has the name. The service then gives the answer.
func (l *Loaded) Has(name string) bool {
	return slices.Contains(l.Actions, name) || l.Fault != nil && l.Fault.readsTables ||
		strings.Contains(l.notRun, name)
}

// IsOwn reports whether a source has only what this program or a release has shipped: a default
// constitution, alone or as Load runs it.
func IsOwn(source string) bool {
	return constitution.IsDefault(
		strings.TrimSuffix(strings.TrimPrefix(source, probePrefix), probeSuffix))
}

// maxRemembered bounds the results that Load keeps. A command asks about a few texts many times.
const maxRemembered = 8

var remembered struct {
	sync.Mutex
	byText map[string]*Loaded
}

// Load runs the top level of a constitution on empty tables, within the limits of governance. The
// result must not be changed.
func Load(text string) *Loaded {
	remembered.Lock()
	l := remembered.byText[text]
	remembered.Unlock()
	if l != nil {
		return l
	}
	if runtime.Refuses(text) {
		return &Loaded{notRun: text}
	}
	l = load(text)
	remembered.Lock()
	defer remembered.Unlock()
	if remembered.byText == nil || len(remembered.byText) >= maxRemembered {
		remembered.byText = map[string]*Loaded{}
	}
	remembered.byText[text] = l
	return l
}

// loader runs scripts on empty tables.
type loader struct {
	scripts     *api.Scripts
	tx          *kv.Tx
	readsTables bool
}

func load(text string) *Loaded {
	store := kv.NewMemory()
	defer store.Close()
	r := &loader{scripts: api.NewScripts(), tx: store.Begin()}
	defer r.tx.Release()
	defer r.scripts.Close()
	l := &Loaded{Fault: r.findFault(text)}
	if l.Fault != nil && l.Fault.isEndless {
		return l
	}
	var known []any
	for _, a := range action.Actions() {
		known = append(known, a.Name)
	}
	source := probePrefix + text + probeSuffix
	v, err := r.run(api.Script{Source: source, Export: "concordatProbe"}, known)
	if err == nil {
		err = json.Unmarshal([]byte(v.Text), &l.probed)
	}
	if err != nil && l.Fault == nil {
		l.Fault = newFault(err, r.readsTables)
	}
	l.Actions = slices.Sorted(slices.Values(l.Names))
	v, err = r.run(api.Script{Source: source, Export: "resolve"}, "{}", "", []any{}, "")
	l.bindsResolve = err == nil && v.Text == probeDecision
	return l
}

func (r *loader) findFault(text string) *Fault {
	for _, export := range []string{"validate", "resolve", "apply"} {
		script := api.Script{Source: text, Export: export, LoadOnly: true, MustLoadWhole: true}
		if _, err := r.run(script); err != nil {
			return newFault(err, r.readsTables)
		}
	}
	return nil
}

// moduleName is what the engine's messages call the text.
const moduleName = "constitution"

func (r *loader) run(script api.Script, args ...any) (api.Value, error) {
	script.Name = moduleName
	return r.scripts.Run(context.Background(), script, args, &api.Host{
		Tx: r.tx, Access: api.GovRO, Log: func(slog.Level, string, string) {},
		OnTableAccess: func(string, string, []byte) { r.readsTables = true },
	}, api.DefaultLimits)
}

// IsFault reports whether an error is that of a constitution that does not load.
func IsFault(err error) bool {
	_, is := errors.AsType[*Fault](err)
	return is
}

// probePrefix notes what the text deletes from any Map, and which Maps hold actions. A minifier
// gives those another name.
const probePrefix = `const concordatDeletions = [], concordatMaps = new Set();
{
  const { set, delete: remove } = Map.prototype;
  Map.prototype.set = function (key, value) {
    if (key === "set_constitution") concordatMaps.add(this);
    return set.call(this, key, value);
  };
  Map.prototype.delete = function (key) {
    concordatDeletions.push([this, key]);
    return remove.call(this, key);
  };
}
`

const probeDecision = "decided by the probe"

// probeSuffix exports a function, which exists even if the text throws. A constitution without such
// a Map has those of the known actions that it validates otherwise than one that it cannot know.
const probeSuffix = `
;try { resolve = () => "` + probeDecision + `"; } catch {}
export function concordatProbe(known) {
  const attempt = (f) => { try { return f(); } catch (e) { return String(e); } };
  const judge = (name) => String(attempt(() =>
    JSON.stringify(validate(JSON.stringify({ actions: [{ name, args: {} }] }))))).replaceAll(name, "");
  const types = {
    Action: () => typeof Action,
    getSingletonKvKey: () => typeof getSingletonKvKey,
    invalidateOtherOpenProposals: () => typeof invalidateOtherOpenProposals,
    checkNone: () => typeof checkNone,
    checkType: () => typeof checkType,
  };
  const hasMap = attempt(() => actions instanceof Map) === true;
  const texts = (list) => list.filter((name) => typeof name === "string");
  const keys = (hasMap ? [actions] : [...concordatMaps]).flatMap((map) => [...map.keys()]);
  const judged = hasMap ? [] : known.filter((name) => judge(name) !== judge("concordat_probe"));
  return JSON.stringify({
    hasMap,
    names: judged.length > 0 ? judged : texts([...new Set(keys)]),
    deleted: texts(concordatDeletions.filter(([map]) => hasMap && map === actions).map(([, key]) => key)),
    undeclared: Object.keys(types).filter((name) => attempt(types[name]) === "undefined"),
  });
}
`
