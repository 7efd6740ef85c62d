package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"concordat/js-apps/api"
	"concordat/tests/fixture"
)

// fakeModels answers as the name of the model says.
type fakeModels struct{ calls *int }

func (m fakeModels) Infer(ctx context.Context, name string, request []byte) ([]byte, error) {
	*m.calls++
	switch name {
	case "wrong":
		return nil, api.BadRequestError{Err: errors.New("want x")}
	case "text":
		return json.Marshal(string(request))
	case "busy":
		return nil, errors.New("busy")
	case "slow":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return request, nil
}

func TestModelsOfAnEndpoint(t *testing.T) {
	apps := api.NewTestApps(t)
	models, key := fakeModels{new(int)}, "k"
	for _, reuse := range []*string{nil, &key} {
		for expr, want := range map[string]string{
			`concordat.models.infer("echo", {inputs: [1]})`:                        `{"inputs":[1]}`,
			`Object.keys(concordat).join()`:                                        "models,erasure,events,jobs,kv,node,now,schedule,paddedJson",
			`concordat.models.infer("wrong", {})`:                                  "TypeError: Failed to infer: want x",
			`concordat.models.infer("busy", {})`:                                   "InternalError: Failed to infer: busy",
			`concordat.models.infer("echo")`:                                       "TypeError: Passed 1 arguments, but expected 2",
			`concordat.models.infer("echo", {toJSON() { throw new Error("no") }})`: "Error: no",
		} {
			fixture.Equal(t, run(t, apps, "lookup", expr, &api.Host{Models: models}, reuse), want, expr)
		}
		for want, h := range map[string]*api.Host{
			"index,erasure,events,jobs,kv,node,now,schedule,paddedJson": {Index: fakeIndex{}}, "index,models,erasure,events,jobs,kv,node,now,schedule,paddedJson": {
				Index: fakeIndex{}, Models: models,
			},
		} {
			fixture.Equal(t, run(t, apps, "lookup", "Object.keys(concordat).join()", h, reuse), want)
		}
		fixture.Equal(t, run(t, apps, "kind", "", &api.Host{}, reuse), "undefined")
	}
}

func callWithModels(t *testing.T, apps *api.Apps, s script, o api.Options, m fakeModels) string {
	tx := api.EmptyTx(t)
	out := fixture.Must(apps.Call(t.Context(), api.F, s, o,
		&api.Request{}, &api.Host{Tx: tx, Models: m}))(t)
	if out.Error != nil {
		return out.Error.HTTPMessage
	}
	return string(out.Body)
}

func TestInferenceMakesModuleImpure(t *testing.T) {
	apps := api.NewTestApps(t)
	m := fakeModels{new(int)}
	for range 3 {
		fixture.Equal(t, callWithModels(t, apps, `const a = concordat.models.infer("echo", "a")
			export const f = () => ({body: a})`, api.DefaultOptions(), m), "a")
	}
	fixture.Equal(t, *m.calls, 3)
}

func TestInferencesEndWithTheTimeOfTheScript(t *testing.T) {
	apps := api.NewTestApps(t)
	o, m := api.DefaultOptions(), fakeModels{new(int)}
	o.Time = time.Second
	got := callWithModels(t, apps, `export function f() {
		let said
		for (let i = 0; i < 5; i++) try { concordat.models.infer("slow", {}) } catch (e) { said = e.message }
		return {body: said}
	}`, o, m)
	fixture.Equal(t, got, "Failed to infer: the script's time is over")
	fixture.Equal(t, *m.calls, 1)
}

func TestNumbersThatAreNotFiniteReachTheModel(t *testing.T) {
	apps, host := api.NewTestApps(t), &api.Host{Models: fakeModels{new(int)}}
	for _, data := range []string{
		`[NaN]`, `[0.1,-Infinity,Infinity,1e+21,4294967296]`, `[[[[1,NaN]]]]`, `[null,"a,null"]`,
	} {
		request := `{"inputs":[{"data":` + data + `}]}`
		got := run(t, apps, "lookup", `concordat.models.infer("text", `+request+`)`, host, nil)
		fixture.Equal(t, got, request)
	}
}
