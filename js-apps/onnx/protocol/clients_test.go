package protocol

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

func TestNullIsNaNOnlyInTheFloatsOfAClient(t *testing.T) {
	r := fixture.Must(ParseClientRequest([]byte(inputJSON("FP64", "[2]", "[null,Infinity]")),
		""))(t)
	x := tensor.Data[float64](r.Inputs["x"])
	fixture.Equal(t, math.IsNaN(x[0]) && math.IsInf(x[1], 1), true)
	_, err := ParseClientRequest([]byte(inputJSON("INT64", "[1]", "[null]")), "")
	fixture.Fails(t, err, "a whole number")
	_, err = ParseAnswer([]byte(strings.Replace(inputJSON("FP32", "[1]", "[null]"), "inputs", "outputs", 1)), "")
	fixture.Fails(t, err, "a number that fits")
}

func TestAResponseHasNoMemberThatOnlyOtherReadersSee(t *testing.T) {
	const good = `{"outputs":[{"name":"y","datatype":"INT8","shape":[],"data":[0]}],"parameters":{}}`
	fixture.Must(ParseAnswer([]byte(good), ""))(t)
	for _, change := range [][2]string{
		{`"data":[0]`, `"data":[0],"Data":[1]`}, {`"shape":[]`, `"ſhape":[1],"shape":[]`},
		{`"parameters":{}`, `"parameters":{},"OUTPUTS":[]`}, {`{}`, `{"Transaction_ID":"2.3"}`},
	} {
		_, err := ParseAnswer([]byte(strings.Replace(good, change[0], change[1], 1)), "")
		fixture.Fails(t, err, "the member", change)
	}
}

func TestARawRequestTakesItsShapeFromTheModel(t *testing.T) {
	port := func(typ tensor.Type, shape ...int) []onnx.Port {
		return []onnx.Port{{Name: "x", Type: typ, Shape: shape}}
	}
	r := fixture.Must(ParseRawRequest(make([]byte, 24), port(tensor.Float32, -1, 2)))(t)
	fixture.Equal(t, r.Inputs["x"].String(), "float32 [3,2]")
	fixture.Equal(t, r.Binary, true)
	r = fixture.Must(ParseRawRequest([]byte("text"), port(tensor.String, -1)))(t)
	fixture.Equal(t, r.Inputs["x"].Equal(tensor.Vector("text")), true)
	for _, ports := range [][]onnx.Port{
		nil, port(tensor.Float32, -1, 2), port(tensor.Int8, -1, -1), port(tensor.Int8),
		port(tensor.Int8, -1, 0), port(tensor.String, 1),
	} {
		_, err := ParseRawRequest([]byte("\xff23"), ports)
		fixture.Fails(t, err, ErrRequest, ports)
	}
}

func TestThePaddedSizeHoldsAllValuesAndFollowsNone(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	sizes := func(x *tensor.Tensor) (padded, actual int64) {
		r := &Request{ID: "id", Inputs: Tensors{"x": x}, Outputs: []Output{{Name: "y"}}}
		a := r.Answer("m", "digest", Tensors{"y": x})
		return PaddedSize(r, a, 100), int64(len(r.JSON()) + len(fixture.Must(a.MarshalJSON())(t)))
	}
	for _, d := range datatypes {
		x := fixture.Must(tensor.Zeros(d.typ, tensor.Shape{2000}))(t)
		want, _ := sizes(x)
		switch d.typ {
		case tensor.String:
			for i := range x.Len() {
				tensor.Data[string](x)[i] = strings.Repeat(`"`, i%101)
			}
		case tensor.Bool:
			tensor.Data[bool](x)[0] = true
		default:
			random.Read(x.Bytes())
		}
		padded, actual := sizes(x)
		if padded != want || actual > padded {
			t.Errorf("%s takes %d bytes, and is padded to %d; zeros to %d", d.name, actual, padded, want)
		}
	}
}
