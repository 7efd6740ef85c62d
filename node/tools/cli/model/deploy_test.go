package model

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

// slowFile takes longer than a load may.
type slowFile struct{ *bytes.Reader }

func (f slowFile) ReadAt(p []byte, at int64) (int, error) {
	time.Sleep(onnx.LoadTimeout + time.Second)
	return f.Reader.ReadAt(p, at)
}

func TestLoadTimesOutAsOnANode(t *testing.T) {
	file := bytes.NewReader((&onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32}},
		Outputs: []onnxtest.Port{{Name: "y"}},
		Nodes:   []onnxtest.Node{{Op: "Abs", In: "x", Out: "y"}},
	}).Bytes())
	synctest.Test(t, func(t *testing.T) {
		fixture.Must(loadBounded(t.Context(), file, file.Size(), ""))(t)
		_, err := loadBounded(t.Context(), slowFile{file}, file.Size(), "")
		fixture.Contains(t, fmt.Sprint(err), "did not load within the 5m0s")
	})
}
