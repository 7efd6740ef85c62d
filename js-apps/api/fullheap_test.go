package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"concordat/js-apps/runtime"
	"concordat/tests/fixture"
)

// Wherever the memory ends while a request is made, nothing of it stays, and no script gets a part
// of it.
func TestRequestInAFullHeap(t *testing.T) {
	long := strings.Repeat("x", 600) // the engine takes memory of its own for each such text
	cert := &Caller{Policy: "user_cert", ID: long, Data: []byte(`{"a":[1]}`), Cert: long}
	token := &Caller{Policy: "jwt", JWT: &JWT{KeyIssuer: long, Header: []byte(`{"a":[1]}`)}}
	for name, r := range map[string]*Request{
		"long texts":    {Query: long, RawQuery: long + "%20", Path: long, Caller: cert},
		"a long header": {Headers: []Header{{"__proto__", "a"}, {"a", long}}},
		"a long part":   {Params: []Param{{"a", long}}},
		"a token":       {Caller: token},
		"two policies":  {Caller: &Caller{AllOf: []*Caller{token, cert}}},
		"an envelope":   {Caller: &Caller{Policy: "cose", ID: "a", COSEContent: []byte(long)}},
	} {
		t.Run(name, func(t *testing.T) { fillHeap(t, r) })
	}
}

// The engine's table of shapes never shrinks. If the shape of an error made it grow, that would
// look like a leak.
func newInterpreterWithRoomForShapes(t *testing.T) *interpreter {
	it := newEmptyInterpreter(t)
	objects := []byte("[")
	for k := range 200 {
		objects = fmt.Appendf(objects, `{"%d":0},`, k)
	}
	l := runtime.Limits{HeapBytes: 1 << 20, StackBytes: 1 << 20, Time: time.Minute}
	fixture.Check(t, it.iso.Run(t.Context(), l, func() error {
		it.iso.Free(it.iso.ParseJSON(append(objects, "0]"...), "shapes"))
		return nil
	}))
	return it
}

func fillHeap(t *testing.T, r *Request) {
	it := newInterpreterWithRoomForShapes(t)
	// try returns what a script sees of a request for which there was some heap, "" for none, and
	// the size of the heap after it.
	var try func(freeHeap uint64) (seen string, size uint64)
	sizeAfterFirst := func() uint64 {
		it.close()
		it = newInterpreterWithRoomForShapes(t)
		_, size := try(1 << 20)
		return size
	}
	try = func(freeHeap uint64) (seen string, size uint64) {
		l := runtime.Limits{
			HeapBytes: it.iso.HeapBytes() + freeHeap, StackBytes: 1 << 20, Time: time.Minute,
		}
		err := it.iso.Run(context.Background(), l, func() error {
			obj := requestObject(it.iso, r)
			it.iso.ExtendLimits(time.Minute)
			if obj.IsException() {
				it.iso.DropException()
				return nil
			}
			text := it.iso.Stringify(obj)
			seen, _ = it.iso.Text(text)
			it.iso.Free(text)
			it.iso.Free(obj)
			return nil
		})
		if errors.Is(err, runtime.ErrOutOfHeap) { // nothing of it stays either
			return "", sizeAfterFirst()
		}
		fixture.Check(t, err)
		return seen, it.iso.HeapBytes()
	}
	all, before := try(1 << 20)
	// The engine takes memory in blocks, so the need depends on what the heap held before.
	failed, served := 0, 0
	for freeHeap := uint64(0); freeHeap < 16<<10; freeHeap += 16 {
		seen, after := try(freeHeap)
		switch {
		case seen == "":
			failed++
		case seen != all:
			t.Fatalf("with room for %d bytes a script sees %s", freeHeap, seen)
		default:
			served++
		}
		if after != before {
			t.Fatalf("with room for %d bytes the heap grew from %d to %d", freeHeap, before, after)
		}
	}
	if failed == 0 || served == 0 {
		t.Errorf("%d requests had no memory, and %d had enough", failed, served)
	}
}
