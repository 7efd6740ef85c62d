package testrun

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"concordat/js-apps/api"
	"concordat/js-apps/bundle"
	"concordat/ledger"
	"concordat/ledger/kv"
	"concordat/node/tools/develop/testbed"
)

// bridge lets harness.js use a service. Each function gets one bridgeArgs in JSON.
type bridge struct {
	ctx    context.Context
	config testbed.Config
	// service is the test's own, or that of a scenario of comparison.
	service, own *testbed.Service
	comparison   *testbed.Comparison
	callers      []*testbed.Caller  // the first is anonymous
	homes        []*testbed.Service // of each caller
	// readBundle reads another version of the application.
	readBundle func(path string) (*bundle.Bundle, error)
}

// bridgeArgs has the arguments of all functions. Each reads its own.
type bridgeArgs struct {
	Caller     int // an index of bridge.callers
	Name       string
	Data       json.RawMessage
	Claims     map[string]any
	Request    testbed.Request
	Millis     int64
	Key, Value []byte

	Organisation string
	Observer     testbed.Observer
}

// newBridge starts the service of a test. Unless it fails, the caller must call close.
func newBridge(ctx context.Context, c testbed.Config,
	read func(string) (*bundle.Bundle, error)) (*bridge, error) {
	s, err := testbed.Start(ctx, c)
	return &bridge{
		ctx: ctx, config: c, service: s, own: s, readBundle: read,
		callers: []*testbed.Caller{{}}, homes: []*testbed.Service{nil},
	}, err
}

func (b *bridge) now() time.Time { return b.service.Now() }

func (b *bridge) globals() api.Globals {
	functions := map[string]api.Native{}
	for name, f := range map[string]func(bridgeArgs) (any, error){
		"user": func(a bridgeArgs) (any, error) {
			return b.addCaller(b.service.User(a.Name, a.Data))
		},
		"member": func(a bridgeArgs) (any, error) {
			return b.addCaller(b.service.Member(a.Name, a.Data))
		},
		"token": func(a bridgeArgs) (any, error) {
			return b.addCaller(b.service.Token(a.Claims))
		},
		"events": func(a bridgeArgs) (any, error) {
			return b.service.Events(b.callers[a.Caller])
		},
		"setTime": func(a bridgeArgs) (any, error) {
			return b.service.SetTime(time.UnixMilli(a.Millis))
		},
		"call":            b.call,
		"get":             b.getRow,
		"set":             b.setRow,
		"deploy":          b.deploy,
		"beginComparison": b.beginComparison,
		"beginScenario":   b.beginScenario,
		"endScenario":     b.endScenario,
		"nextScenario":    func(bridgeArgs) (any, error) { return b.comparison.Next(), nil },
		"verdict":         func(bridgeArgs) (any, error) { return b.comparison.Verdict(), nil },
		"expectNoHandler": func(bridgeArgs) (any, error) {
			b.service.ExpectNoHandler()
			return nil, nil
		},
		"orgCaller": func(a bridgeArgs) (any, error) {
			return b.addCaller(b.service.OrgCaller(a.Organisation, a.Name))
		},
	} {
		functions[name] = func(_ *kv.Tx, texts []string) (any, error) {
			var a bridgeArgs
			err := json.Unmarshal([]byte(strings.Join(texts, "")), &a)
			if err != nil || a.Caller < 0 || a.Caller >= len(b.callers) {
				return nil, errors.New(name + " got a value of a wrong type: see types/test.d.ts")
			}
			if a.Caller > 0 && b.homes[a.Caller] != b.service {
				return nil, errors.New("this caller is of another service: register callers inside each scenario")
			}
			return f(a)
		}
	}
	return api.Globals{"testBridge": {Functions: functions}}
}

func (b *bridge) addCaller(c *testbed.Caller, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	b.callers, b.homes = append(b.callers, c), append(b.homes, b.service)
	return []any{len(b.callers) - 1, c}, nil
}

func (b *bridge) call(a bridgeArgs) (any, error) {
	r, err := b.service.Call(b.callers[a.Caller], a.Request)
	if err != nil {
		return nil, err
	}
	result := map[string]any{"status": r.Status, "headers": r.Headers, "body": r.Body}
	if r.Claims != (ledger.Digest{}) {
		result["claims"] = hex.EncodeToString(r.Claims[:])
	}
	return result, nil
}

func (b *bridge) deploy(a bridgeArgs) (any, error) {
	next, err := b.readBundle(a.Name)
	if err != nil {
		return nil, err
	}
	return b.service.Deploy(testbed.Config{Bundle: next, Sizes: b.config.Sizes})
}

func (b *bridge) getRow(a bridgeArgs) (value any, err error) {
	err = b.service.Update(func(tx *kv.Tx) error {
		if row, ok := tx.Map(a.Name).Get(a.Key); ok {
			value = append([]byte{}, row...)
		}
		return nil
	})
	return value, err
}

func (b *bridge) setRow(a bridgeArgs) (any, error) {
	if a.Name == "" || strings.HasPrefix(strings.TrimPrefix(a.Name, "public:"), "ccf.internal.") {
		return nil, errors.New("a test may write the tables of the app and of governance only")
	}
	return nil, b.service.Update(func(tx *kv.Tx) error {
		tx.Map(a.Name).Put(a.Key, a.Value)
		return nil
	})
}
