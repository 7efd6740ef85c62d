package protocol

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

func inputJSON(datatype, shape, data string) string {
	return fmt.Sprintf(`{"inputs":[{"name":"x","datatype":%q,"shape":%s,"data":%s}]}`,
		datatype, shape, data)
}

func mustParseRequest(t testing.TB, text string) *Request {
	t.Helper()
	return fixture.Must(ParseRequest([]byte(text), ""))(t)
}

func TestElementsOfEveryDatatype(t *testing.T) {
	nan, inf := float32(math.NaN()), float32(math.Inf(1))
	for text, want := range map[string]*tensor.Tensor{
		inputJSON("FP32", "[3]", "[1, -2.5e-1, 16777217]"): tensor.Vector[float32](1, -.25,
			1<<24),
		inputJSON("FP32", "[3]", `[NaN,"NaN",-Infinity]`):    tensor.Vector(nan, nan, -inf),
		inputJSON("FP32", "[1]", `[-0]`):                     tensor.Vector(float32(math.Copysign(0, -1))),
		inputJSON("FP64", "[]", "[0.1]"):                     tensor.Scalar(0.1),
		inputJSON("INT8", "[2]", "[-128,127]"):               tensor.Vector[int8](-128, 127),
		inputJSON("INT64", "[1]", "[9007199254740993]"):      tensor.Vector[int64](1<<53 + 1),
		inputJSON("UINT64", "[1]", "[18446744073709551615]"): tensor.Vector[uint64](math.MaxUint64),
		inputJSON("BOOL", "[2]", "[true,false]"):             tensor.Vector(true, false),
		inputJSON("BYTES", "[2]", `["\u00e4\"",""]`):         tensor.Vector(`ä"`, ""),
		inputJSON("UINT8", "[0]", "[]"):                      tensor.Vector[uint8](),
		inputJSON("INT32", "[2,2]", "[[1,2], [3,4]]"): fixture.Must(
			tensor.New(tensor.Shape{2, 2}, []int32{1, 2, 3, 4}))(t),
		`{"id":null,"inputs":[{"data":[7],"more":{"a":[]},"shape":[1],"datatype":"INT16","name":"x"}]}`: tensor.Vector[int16](7),
	} {
		if got := mustParseRequest(t, text).Inputs["x"]; !got.Equal(want) {
			t.Errorf("%s: %v %v", text, got, got.Bytes())
		}
	}
}

const binaryHead = `{"inputs":[{"name":"x","datatype":%q,"shape":%s,"parameters":{"binary_data_size":%d}}]}`

func TestWrongRequestsSayWhatWasExpected(t *testing.T) {
	for text, want := range map[string]string{
		``:                                               "want an object at byte 0",
		`{}`:                                             `want "inputs"`,
		`{"inputs":[]} x`:                                "want the end of the JSON",
		`{"inputs":[],"inputs":[]}`:                      `"inputs" comes twice`,
		`{"inputs":[],"Inputs":[]}`:                      `"Inputs" comes twice`,
		`{"inputs":[{"Data":[1]}]}`:                      `"Data" must be written in lower case`,
		`{"inputs":[{"name":"x"}]}`:                      "want name, datatype and shape",
		`{"inputs":[],"outputs":[{}]}`:                   "a name of its own",
		`{"x":` + strings.Repeat("[", 100):               "more than 64 levels",
		inputJSON("FP16", "[1]", "[1]"):                  "want one of FP32, FP64",
		inputJSON("FP32", "[-1]", "[1]"):                 "want a size",
		inputJSON("FP32", "[65536,65536]", "[1]"):        "too large",
		inputJSON("FP32", "[2]", "[1,2,3]"):              "has 3 items: the shape [2] needs 2",
		inputJSON("FP32", "[2,2]", "[[1,2,3],[4]]"):      "has 3 items: the shape [2,2] needs 2",
		inputJSON("FP32", "[1]", "[1e39]"):               "a number that fits",
		inputJSON("FP32", "[1]", "[null]"):               "a number that fits",
		inputJSON("FP32", "[1]", `["1"]`):                "a number that fits",
		inputJSON("FP32", "[1]", "[inf]"):                "a number that fits",
		inputJSON("FP32", "[1]", "[1,]"):                 "want a value",
		inputJSON("INT8", "[1]", "[128]"):                "a whole number that fits",
		inputJSON("UINT8", "[1]", "[-1]"):                "a whole number that fits",
		inputJSON("INT64", "[1]", "[1.5]"):               "a whole number that fits",
		inputJSON("BOOL", "[1]", "[1]"):                  "true or false",
		inputJSON("BYTES", "[1]", "[\"\xff\"]"):          "UTF-8",
		fmt.Sprintf(binaryHead, "FP32", "[1]", 4):        HeaderLength,
		`{"inputs":[],"parameters":{"receipt":"never"}}`: `must be "later"`,
		`{"inputs":[],"outputs":[{"name":"y","parameters":{"classification":2}}]}`: "not supported",
	} {
		_, err := ParseRequest([]byte(text), "")
		if !errors.Is(err, ErrRequest) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestWrongBinaryDataIsRefused(t *testing.T) {
	for _, c := range []struct {
		datatype, shape string
		size            int
		data, want      string
	}{
		{"FP32", "[2]", 4, "abcd", "takes 8 bytes, not 4"},
		{"FP32", "[1]", 4, "abcde", "1 bytes of binary data belong to no tensor"},
		{"FP32", "[1]", 4, "abc", "3 bytes are left"},
		{"BOOL", "[1]", 1, "\x02", "0 or 1"},
		{"BYTES", "[1]", 5, "\xff\xff\xff\xffa", "after its length"},
		{"BYTES", "[1]", 5, "\x01\x00\x00\x00\xff", "UTF-8"},
		{"BYTES", "[1]", 5, "\x00\x00\x00\x00a", "after its length"},
	} {
		head := fmt.Sprintf(binaryHead, c.datatype, c.shape, c.size)
		_, err := ParseRequest([]byte(head+c.data), strconv.Itoa(len(head)))
		fixture.Fails(t, err, c.want, c)
	}
	for _, length := range []string{"-1", "14", "x", "99999999999999999999"} {
		_, err := ParseRequest([]byte(`{"inputs":[]}`), length)
		fixture.Fails(t, err, "must be the length of the JSON", length)
	}
}

func TestShapesAllocateNothingThatTheMessageLacks(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, datatype := range []string{"FP64", "BYTES"} {
		head := fmt.Sprintf(binaryHead, datatype, "[2000000000]", 0)
		for text, length := range map[string]string{
			inputJSON(datatype, "[2000000000]", "[]"): "", head: strconv.Itoa(len(head)),
		} {
			_, err := ParseRequest([]byte(text), length)
			fixture.Fails(t, err, ErrRequest, text)
		}
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("%d bytes were allocated", n)
	}
}

// randomTensors returns a tensor of each type with any bits, among them those of NaNs.
func randomTensors(t testing.TB, r *rand.Rand) Tensors {
	ts := Tensors{"BYTES": tensor.Vector("", "ä\n\x00\"", strconv.Itoa(r.Int()))}
	for _, d := range datatypes[:len(datatypes)-1] {
		x := fixture.Must(tensor.Zeros(d.typ, tensor.Shape{r.IntN(4), 40}))(t)
		for i := range x.Bytes() {
			x.Bytes()[i] = []byte{0, 0x7f, 0x80, 0xff, byte(r.Int())}[r.IntN(5)]
			if d.typ == tensor.Bool {
				x.Bytes()[i] &= 1
			}
		}
		ts[d.name] = x
	}
	return ts
}

func TestJSONAndBinaryHaveOneDigest(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		ts := randomTensors(t, r)
		for _, binary := range []bool{false, true} {
			a := (&Request{ID: "7", Binary: binary}).Answer("m", "v", ts)
			a.Proof = Proof{`{"a":1}`, "2.7"}
			body, length := a.Body()
			body, length = WithReceipt(body, length, []byte(`{"cert":"}"}`))
			fixture.Equal(t, JSONLength(body), length)
			if json.Valid(body) == binary {
				t.Fatalf("binary %v: %s", binary, body)
			}
			back := fixture.Must(ParseAnswer(body, length))(t)
			fixture.Equal(t, back.Outputs.Digest(), ts.Digest(), "binary", binary)
			fixture.Equal(t, string(back.Receipt), `{"cert":"}"}`)
			fixture.Equal(t, back.Proof, a.Proof)
			fixture.Equal(t, back.Model+back.Version+back.ID, "mv7")
		}
	}
}

func TestOutputsHaveTheRequestedOrderAndForm(t *testing.T) {
	r := mustParseRequest(t, `{"inputs":[],"parameters":{"binary_data_output":true},
		"outputs":[{"name":"b","parameters":{"binary_data":false}},{"name":"a"}]}`)
	body, length := r.Answer("m", "v",
		Tensors{"a": tensor.Vector[uint8]('A'), "b": tensor.Scalar(true)}).Body()
	const head = `{"model_name":"m","model_version":"v","outputs":[` +
		`{"name":"b","datatype":"BOOL","shape":[],"data":[true]},` +
		`{"name":"a","datatype":"UINT8","shape":[1],"parameters":{"binary_data_size":1}}]}`
	fixture.Equal(t, string(body), head+"A")
	fixture.Equal(t, length, strconv.Itoa(len(head)))
}

func TestDigestsTellApartNamesTypesAndShapes(t *testing.T) {
	seen := map[string]bool{}
	for i, ts := range []Tensors{
		{}, {"x": tensor.Vector[int32](0)}, {"y": tensor.Vector[int32](0)},
		{"x": tensor.Vector[float32](0)}, {"x": tensor.Scalar[int32](0)}, {"x": tensor.Vector("")},
		{"x": tensor.Vector(float32(math.Copysign(0, -1)))},
		{"x": tensor.Vector("a", "b")}, {"x": tensor.Vector("ab", "")},
	} {
		if seen[ts.Digest()] {
			t.Errorf("%d has the digest of an earlier one", i)
		}
		seen[ts.Digest()] = true
	}
}

func TestReplayRefusesWhatDoesNotHold(t *testing.T) {
	r, outputs := mustParseRequest(t, inputJSON("INT8", "[1]", "[1]")), Tensors{
		"y": tensor.Scalar(true),
	}
	c := NewClaims("m", r.Inputs.Digest(), outputs.Digest(), Salt{1})
	fixture.Equal(t, fixture.Must(ParseClaims(c.String()))(t), c)
	run := func() (Tensors, error) { return outputs, nil }
	never := func() (Tensors, error) { t.Error("it was computed"); return outputs, nil }
	fixture.Check(t, c.Replay("m", r, run))
	fixture.Check(t, c.CheckCovers(r, r.Answer("name", "m", outputs)))

	other, forged := mustParseRequest(t, inputJSON("INT8", "[1]", "[2]")), Tensors{
		"y": tensor.Scalar(false),
	}
	fixture.Fails(t, c.Replay("n", r, never), ErrFalseClaims)
	fixture.Fails(t, c.Replay("m", other, never), ErrFalseClaims)
	fixture.Fails(t, NewClaims("m", c.Input, forged.Digest(), Salt{}).Replay("m", r, run),
		ErrFalseClaims)
	fixture.Fails(t, c.CheckCovers(r, r.Answer("name", "m", forged)), ErrFalseClaims)
	fixture.Fails(t, c.CheckCovers(r, r.Answer("name", "n", outputs)), ErrFalseClaims)
	fixture.Fails(t, c.CheckCovers(other, r.Answer("name", "m", outputs)), ErrFalseClaims)
	for _, text := range []string{"", c.String() + " ", strings.Replace(c.String(), "/1", "/2", 1)} {
		_, err := ParseClaims(text)
		fixture.Fails(t, err, "as the service wrote it", text)
	}
	c.Executor = "concordat-onnx/99"
	if err := c.Replay("m", r, never); err == nil || errors.Is(err, ErrFalseClaims) {
		t.Errorf("an unknown executor is neither true nor false: %v", err)
	}
}

// A request that is read is written as valid JSON with the same digest.
func FuzzRequest(f *testing.F) {
	f.Add([]byte(inputJSON("FP32", "[1,2]", `[[1e3,"NaN"]]`)), []byte{})
	f.Add([]byte(inputJSON("BYTES", "[1]", `["\ud800"]`)), []byte{})
	f.Add([]byte(`{"inputs":[],"outputs":[{"name":"y"}],"parameters":{"claims":"c"}}`), []byte{})
	f.Add(fmt.Appendf(nil, binaryHead, "BYTES", "[1]", 5), []byte("\x01\x00\x00\x00a"))
	f.Add(fmt.Appendf(nil, binaryHead, "FP32", "[1]", 4), []byte("\x01\x00\xc0\xff"))
	f.Fuzz(func(t *testing.T, head, data []byte) {
		body := append(head[:len(head):len(head)], data...)
		_, _ = ParseAnswer(body, JSONLength(body))
		r, err := ParseRequest(body, strconv.Itoa(len(head)))
		if err != nil {
			return
		}
		fixture.Check(t, r.Inputs.Check())
		if !json.Valid(r.JSON()) {
			t.Fatalf("%s", r.JSON())
		}
		fixture.Equal(t, mustParseRequest(t, string(r.JSON())).Inputs.Digest(), r.Inputs.Digest())
		back := fixture.Must(ParseRequest(r.Shortest()))(t)
		fixture.Equal(t, back.Inputs.Digest(), r.Inputs.Digest())
	})
}

// BenchmarkImage reads an image of 3 x 224 x 224 in both forms, and with encoding/json.
func BenchmarkImage(b *testing.B) {
	pixels := make([]float32, 3*224*224)
	for i := range pixels {
		pixels[i] = rand.Float32()
	}
	r := &Request{Inputs: Tensors{"x": tensor.Vector(pixels...)}}
	text, head := r.JSON(), fmt.Sprintf(binaryHead, "FP32", "[150528]", 4*len(pixels))
	binary := append([]byte(head), r.Inputs["x"].Bytes()...)
	for name, read := range map[string]func() error{
		"json":   func() error { _, err := ParseRequest(text, ""); return err },
		"binary": func() error { _, err := ParseRequest(binary, strconv.Itoa(len(head))); return err },
		"encoding-json": func() error {
			return json.Unmarshal(text, &struct{ Inputs []struct{ Data []float32 } }{})
		},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				fixture.Check(b, read())
			}
		})
	}
}

// A body that is made with cat has the line end of its JSON before the binary data.
func TestTheJSONOfASavedBodyMayEndWithWhiteSpace(t *testing.T) {
	const head = `{"inputs":[{"name":"x","datatype":"UINT8","shape":[2],` +
		`"parameters":{"binary_data_size":2}}]}`
	for _, end := range []string{"", "\n", "\r\n"} {
		body := []byte(head + end + "\n ")
		r := fixture.Must(ParseRequest(body, JSONLength(body)))(t)
		fixture.Equal(t, string(r.Inputs["x"].Bytes()), "\n ")
	}
	_, err := ParseRequest([]byte(head+"1"), JSONLength([]byte(head+"1")))
	fixture.Fails(t, err, "binary_data_size is 2")
}
