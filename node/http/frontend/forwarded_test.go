package frontend

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"concordat/ledger/fixture"
	"concordat/ledger/refusal"
	"concordat/node/http/server"
)

func requests() []*ForwardedRequest {
	return []*ForwardedRequest{
		{Method: "GET", Target: "/", Peer: []byte{}, Body: []byte{}},
		{
			View: 7, Budget: 3 * time.Second, Peer: []byte{0x30, 1}, Method: "POST",
			Target: "/app/log?x=%20",
			Fields: []server.Field{
				{Name: "content-type", Value: "application/json"}, {Name: "x-empty"},
			}, Body: []byte(`{"id":1}`),
		},
	}
}

func responses() []*ForwardedResponse {
	return []*ForwardedResponse{
		{Status: 200, Length: -1, Body: []byte{}},
		{Status: 500, Close: true, Length: -1, Fields: []server.Field{{Name: "content-type", Value: "text/plain"}}, Body: []byte("no")},
		{Status: 200, Length: 1 << 40, Body: []byte{}},
	}
}

func TestForwardedRoundTrip(t *testing.T) {
	for _, r := range requests() {
		b := fixture.Must(r.Marshal())(t)
		if got, err := parseRequest(b); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, r)
		}
		cutAndExtended(t, b, func(b []byte) error { _, err := parseRequest(b); return err })
	}
	for _, r := range responses() {
		b := fixture.Must(r.Marshal())(t)
		if got, err := ParseForwardedResponse(b); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("got %+v, %v\nwant %+v", got, err, r)
		}
		cutAndExtended(t, b, func(b []byte) error {
			_, err := ParseForwardedResponse(b)
			return err
		})
	}
}

func cutAndExtended(t *testing.T, b []byte, parse func([]byte) error) {
	t.Helper()
	for n := range b {
		if parse(b[:n]) == nil {
			t.Errorf("%d of %d bytes were taken", n, len(b))
		}
	}
	if parse(append(slices.Clone(b), 0)) == nil {
		t.Error("a byte too many was taken")
	}
	if other := slices.Clone(b); true {
		other[0] = wireVersion + 1
		if parse(other) == nil {
			t.Error("another version was taken")
		}
	}
}

// Checks that a message never costs more memory than it has bytes, and that nothing is encoded that
// would not be decoded.
func TestForwardedLimits(t *testing.T) {
	r := &ForwardedRequest{Method: "GET", Fields: make([]server.Field, maxFields)}
	b := fixture.Must(r.Marshal())(t)
	if _, err := parseRequest(b); err != nil {
		t.Errorf("%d headers: %v", maxFields, err)
	}
	r.Fields = append(r.Fields, server.Field{})
	if _, err := r.Marshal(); !errors.Is(err, refusal.ErrTooLargeToForward) {
		t.Errorf("a header too many: %v", err)
	}
	huge := appendBytes(append([]byte{wireVersion}, make([]byte, 12)...), "")
	huge = appendBytes(appendBytes(huge, "GET"), "/")
	huge = append(huge, 0xff, 3, 0, 0) // 1023 headers, and then nothing
	if n := testing.AllocsPerRun(10, func() {
		if _, err := parseRequest(huge); err == nil {
			t.Error("headers that are not there were taken")
		}
	}); n > 10 {
		t.Errorf("%v allocations for a message that announces more than it has", n)
	}
	long := &ForwardedRequest{Method: string(bytes.Repeat([]byte("A"), maxMethod+1))}
	if _, err := long.Marshal(); !errors.Is(err, refusal.ErrTooLargeToForward) {
		t.Errorf("a long method: %v", err)
	}
	if _, err := (&ForwardedResponse{Status: -1}).Marshal(); err == nil {
		t.Error("an impossible status was encoded")
	}
}

// Bytes are either refused or the only encoding of the request they decode to.
func FuzzForwardedRequest(f *testing.F) {
	for _, r := range requests() {
		b := fixture.Must(r.Marshal())(f)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := parseRequest(b)
		if err != nil || r.Budget.Milliseconds() > 1<<31 {
			return
		}
		if again, err := r.Marshal(); err != nil || !bytes.Equal(again, b) {
			t.Fatalf("%x\nbecame %x, %v", b, again, err)
		}
	})
}

// Checks the same for answers.
func FuzzForwardedResponse(f *testing.F) {
	for _, r := range responses() {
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
