//go:build planted

package api

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/ledger"
	"concordat/tests/fixture"
)

// castPlanted runs a ballot that returns an expression.
func castPlanted(t *testing.T, s *Scripts, r *Record, expression string) (Value, error) {
	ballot := Script{
		Name: "ballot", Source: "export const vote = () => " + expression, Export: "vote",
		ArgsDigest: &ledger.Digest{},
	}
	return s.Run(t.Context(), ballot, nil,
		&Host{Tx: EmptyTx(t), Access: GovRO, Record: r}, DefaultLimits)
}

func TestPlantedWritesOfABallotAreGoneForTheNext(t *testing.T) {
	s := NewTestScripts(t)
	const unused = "planted.heapStart() + 1e6"
	const read = "planted.read(" + unused + ")"
	fixture.Equal(t, fixture.Must(castPlanted(t, s, nil, "planted.write("+unused+", 7) ?? "+read))(t).Text, "7")
	fixture.Equal(t, fixture.Must(castPlanted(t, s, nil, read))(t).Text, "0")
}

// The ballot forges a reference to the engine's own Date, which the host has replaced.
func TestPlantedUseOfTheEnginesClockIsRecorded(t *testing.T) {
	s := NewTestScripts(t)
	fixture.Must(castPlanted(t, s, nil, "0"))(t)
	ballot := fmt.Sprintf(`{ const list = [{}];
		planted.write(planted.read(planted.addressOf(list) + 48), %d);
		globalThis.keep = list;
		return list[0] != Date && list[0].now() }`, s.mu.idle[0].it.iso.Retained(engineDateIndex).Fu.Fuint641)
	for _, now := range []int64{5001, 6002} { // a cached result would be the first
		r := &Record{Now: func() time.Time { return time.UnixMilli(now) }}
		fixture.Equal(t, fixture.Must(castPlanted(t, s, r, ballot))(t).Text, fmt.Sprint(now))
		fixture.Equal(t, *r.Inputs.Time, now)
	}
}

func TestPlantedPanicsKeepNothing(t *testing.T) {
	const forgeSlot = "planted.write(planted.addressOf(table) + 40, 999); try { table.size } catch {}"
	s := NewTestScripts(t)
	_, err := castPlanted(t, s, nil, `{ const table = ccf.kv["public:ccf.gov.t"];`+forgeSlot+"return true }")
	fixture.Fails(t, err, "crashed")
	fixture.Equal(t, len(s.mu.idle)+len(s.mu.results[0]), 0)

	apps, reused := NewTestApps(t), F
	reused.ReuseKey = new("key")
	app := Sources{F.Module: `let calls = 0;
		export function f(request) {
			const table = ccf.kv.t.set(ccf.strToBuf("k"), ccf.strToBuf("" + ++calls));
			ccf.rpc.setApplyWrites(true);
			if (request.query) { ` + forgeSlot + ` }
			return { body: calls };
		}`}
	call := func(query string) *Response {
		return fixture.Must(apps.Call(t.Context(), reused, app,
			DefaultOptions(), &Request{Query: query},
			&Host{Tx: EmptyTx(t)}))(t)
	}
	fixture.Equal(t, *call("forge").Error, Failure{HTTPMessage: messageCrashed, DropWrites: true})
	fixture.Equal(t, string(call("").Body), "1")
}

// Host functions read buffers in place while they make their results.
func TestPlantedMovesChangeNoResponse(t *testing.T) {
	apps := NewTestApps(t)
	app := Sources{F.Module: `export function f(request) {
		planted.moveAlways();
		const key = ccf.crypto.digest("SHA-256", request.body.arrayBuffer());
		ccf.kv.t.set(key, ccf.jsonCompatibleToBuf(request.body.json()));
		let body;
		ccf.kv.t.forEach((value) => { body = ccf.bufToJsonCompatible(ccf.strToBuf(ccf.bufToStr(value))) });
		return { body };
	}`}
	body := "[" + strings.Repeat(`{"text":"`+strings.Repeat("é", 900)+`"},`, 40) + "1.5]"
	for range 2 {
		out := fixture.Must(apps.Call(t.Context(), F, app,
			DefaultOptions(), &Request{Body: []byte(body)},
			&Host{Tx: EmptyTx(t)}))(t)
		fixture.Equal(t, string(out.Body), body, out.Error)
	}
}

// The web globals pass only texts. Another argument can warn again while it is converted.
func TestPlantedWarningsStayBounded(t *testing.T) {
	k := slices.IndexFunc(webFunctions, func(f hostFunction) bool {
		return f.name.String() == "ignore"
	})
	lines := 0
	callBody(t, "const warn = "+forged(webFunctions[k].id)+`;
		const many = () => { for (let k = 0; k < 99; k++) warn(k) };
		warn({ toString: many }); many(); return {}`, &Host{
		Tx: EmptyTx(t), WebGlobals: true, WarnsOfIgnored: true, OmitRequestLines: true,
		Log: func(slog.Level, string, string) { lines++ },
	})
	fixture.Equal(t, lines, maxIgnored)
}
