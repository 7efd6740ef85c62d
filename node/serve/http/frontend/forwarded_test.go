package frontend

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"concordat/ledger/refusal"
	"concordat/node/serve/http/server"
	"concordat/tests/fixture"
)

func sampleRequests() []*ForwardedRequest {
	return []*ForwardedRequest{
		{Method: "GET", Target: "/", Peer: []byte{}, Body: []byte{}},
		{
			View: 7, Timeout: 3 * time.Second, Peer: []byte{0x30, 1}, Method: "POST",
			Target: "/app/log?x=%20",
			Fields: []server.Field{
				{Name: "content-type", Value: "application/json"}, {Name: "x-empty"},
			}, Body: []byte(`{"id":1}`),
		},
	}
}

func sampleResponses() []*ForwardedResponse {
	return []*ForwardedResponse{
		{Status: 200, Length: -1, Body: []byte{}},
		{Status: 500, Close: true, Length: -1, Fields: []server.Field{{Name: "content-type", Value: "text/plain"}}, Body: []byte("no")},
		{Status: 200, Length: 1 << 40, Body: []byte{}},
	}
}

func TestForwardedRoundTrip(t *testing.T) {
	for _, r := range sampleRequests() {
		b := fixture.Must(r.Marshal())(t)
		fixture.DeepEqual(t, fixture.Must(parseForwardedRequest(b))(t), r)
		cutAndExtended(t, b, parseForwardedRequest)
	}
	for _, r := range sampleResponses() {
		b := fixture.Must(r.Marshal())(t)
		fixture.DeepEqual(t, fixture.Must(ParseForwardedResponse(b))(t), r)
		cutAndExtended(t, b, ParseForwardedResponse)
	}
}

func cutAndExtended[T any](t *testing.T, b []byte, parse func([]byte) (T, error)) {
	t.Helper()
	for n := range b {
		fixture.Fails(t, fixture.Err(parse(b[:n])), fixture.AnyError, n, "of", len(b), "bytes")
	}
	for name, other := range map[string][]byte{
		"a byte too many": append(slices.Clone(b), 0),
		"another version": append([]byte{wireVersion + 1}, b[1:]...),
	} {
		fixture.Fails(t, fixture.Err(parse(other)), fixture.AnyError, name)
	}
}

// Checks that a message never costs more memory than it has bytes, and that nothing is encoded that
// would not be decoded.
func TestForwardedLimits(t *testing.T) {
	r := &ForwardedRequest{Method: "GET", Fields: make([]server.Field, maxFields)}
	b := fixture.Must(r.Marshal())(t)
	fixture.NoError(t, fixture.Err(parseForwardedRequest(b)), maxFields, "headers")
	r.Fields = append(r.Fields, server.Field{})
	fixture.Fails(t, fixture.Err(r.Marshal()), refusal.ErrTooLargeToForward, "a header too many")
	huge := appendBytes(append([]byte{wireVersion}, make([]byte, 12)...), "")
	huge = appendBytes(appendBytes(huge, "GET"), "/")
	huge = append(huge, 0xff, 3, 0, 0) // 1023 headers, and then nothing
	if n := testing.AllocsPerRun(10, func() {
		if _, err := parseForwardedRequest(huge); err == nil {
			t.Error("headers that are not there were taken")
		}
	}); n > 10 {
		t.Errorf("%v allocations for a message that announces more than it has", n)
	}
	long := &ForwardedRequest{Method: string(bytes.Repeat([]byte("A"), maxMethod+1))}
	fixture.Fails(t, fixture.Err(long.Marshal()), refusal.ErrTooLargeToForward, "a long method")
	if _, err := (&ForwardedResponse{Status: -1}).Marshal(); err == nil {
		t.Error("an impossible status was encoded")
	}
}

// Bytes are either refused or the only encoding of the request they decode to.
func FuzzForwardedRequest(f *testing.F) {
	for _, r := range sampleRequests() {
		b := fixture.Must(r.Marshal())(f)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parseForwardedRequest(b)
		if err != nil || r.Timeout.Milliseconds() > 1<<31 {
			return
		}
		if again, err := r.Marshal(); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("%x\nbecame %x, %v", b, again, err)
		}
	})
}

// Checks the same for responses.
func FuzzForwardedResponse(f *testing.F) {
	for _, r := range sampleResponses() {
		b := fixture.Must(r.Marshal())(f)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseForwardedResponse(b)
		if err != nil {
			return
		}
		if again, err := r.Marshal(); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("%x\nbecame %x, %v", b, again, err)
		}
	})
}
