package models

import (
	"crypto/rand"
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"concordat/js-apps/onnx/protocol"
	"concordat/js-apps/onnx/tensor"
	"concordat/node/serve/http/frontend"
	"concordat/tests/fixture"
)

// runAppHandler runs a handler of an application once, and once more for each conflict. It returns
// the records of its transaction.
func runAppHandler(t *testing.T, conflicts int,
	handler func(infer inferFunc)) (list []inferenceRecord) {
	l, s := newConflictingLedger(t, conflicts), &Service{Store: &echoRunner{}, Random: rand.Reader}
	l.post(t, "/app/ask", "", frontend.Actor{Name: "app", Endpoints: []frontend.Endpoint{{
		Verb: "POST", Path: "/ask", Handler: func(c *frontend.Context) error {
			handler(func(r *protocol.Request) (*protocol.Answer, error) {
				return s.Infer(c.Ctx, c, "m", r)
			})
			return nil
		},
	}}})
	rows, _ := l.writes.Map(RecordsTable)
	for _, w := range rows.Writes {
		fixture.Check(t, json.Unmarshal(w.Value, &list))
	}
	return list
}

type inferFunc func(*protocol.Request) (*protocol.Answer, error)

func TestAHandlerThatChangesItsOutputsChangesNoLaterResponse(t *testing.T) {
	list := runAppHandler(t, 1, func(infer inferFunc) {
		r := &protocol.Request{Inputs: protocol.Tensors{"x": tensor.Vector[int32](1)}}
		a := fixture.Must(infer(r))(t)
		fixture.Equal(t, tensor.Data[int32](a.Outputs["x"])[0], 1)
		tensor.Data[int32](a.Outputs["x"])[0]++
	})
	a := fixture.Must(protocol.ParseAnswer(list[0].Answer, ""))(t)
	fixture.Equal(t, a.Outputs.Digest(), fixture.Must(protocol.ParseClaims(a.Claims))(t).Output)
}

func TestAHandlerCannotRecordARequestThatReplayWouldRefuse(t *testing.T) {
	list := runAppHandler(t, 0, func(infer inferFunc) {
		for _, outputs := range [][]protocol.Output{{{Name: "x"}, {Name: "x"}}, {{}}} {
			_, err := infer(&protocol.Request{
				Inputs: protocol.Tensors{"x": tensor.Vector[int32](1)}, Outputs: outputs,
			})
			fixture.Fails(t, err, "400 InvalidInput: want at most")
		}
	})
	fixture.Equal(t, len(list), 0)
}

func TestTheMemoryForRecordsGrowsOnlyWithTheirSize(t *testing.T) {
	const each = 8 << 10 // bytes of a request, and of an answer
	r := &protocol.Request{Inputs: protocol.Tensors{"x": tensor.Vector(strings.Repeat("a", each))}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	list := runAppHandler(t, 0, func(infer inferFunc) {
		for range maxInferences {
			fixture.Must(infer(r))(t)
		}
	})
	runtime.ReadMemStats(&after)
	fixture.Equal(t, len(list), maxInferences)
	if times := (after.TotalAlloc - before.TotalAlloc) / (2 * each * maxInferences); times > 40 {
		t.Errorf("the request allocated %d times the size of its records", times)
	}
}
