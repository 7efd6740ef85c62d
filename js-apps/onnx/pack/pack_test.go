package pack

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/onnxtest"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
)

type message = onnxtest.Message

var weights = tensor.Vector[float32](9, 1, 2).Bytes()

// addModel returns a model that adds two weights, which have these further fields.
func addModel(fields message) []byte {
	m := onnxtest.Model{
		Inputs:  []onnxtest.Port{{Name: "x", Type: tensor.Float32}},
		Outputs: []onnxtest.Port{{Name: "y"}},
		Nodes:   []onnxtest.Node{{Op: "Add", In: "x w", Out: "y"}},
	}
	w := message{}.Int(1, 2).Int(2, 1).Bytes(8, []byte("w"))
	return m.File(m.Graph().Bytes(5, append(w, fields...)))
}

func externalFields(pairs ...string) (m message) {
	for i := 0; i < len(pairs); i += 2 {
		m = m.Bytes(externalData, message{}.Bytes(1, []byte(pairs[i])).Bytes(2, []byte(pairs[i+1])))
	}
	return m.Int(dataLocation, 1)
}

const pemKey = "-----BEGIN EC PRIVATE KEY-----"

// writeAndOpen writes a model into a folder with data, beside which there is more.
func writeAndOpen(t *testing.T, model []byte) (*File, error) {
	dir := filepath.Join(t.TempDir(), "models")
	fixture.Check(t, os.MkdirAll(filepath.Join(dir, "sub"), 0o700))
	for name, content := range map[string][]byte{
		"m.onnx": model, "sub/m.data": weights, "../outside": weights, ".hidden": weights,
		"key": []byte(pemKey), "explained": []byte(strings.Repeat("a line\n", 1000) + pemKey),
		"utf16": []byte("\xff\xfe" + strings.Join(strings.Split(pemKey, ""), "\x00") + "\x00"),
		"der":   append([]byte{0x30, 0x81, 0xa4, 2, 1, 1}, make([]byte, 0xa4-3)...),
	} {
		fixture.Check(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
	}
	fixture.Check(t, os.Symlink("../outside", filepath.Join(dir, "link")))
	fixture.Check(t, os.Symlink("../.hidden", filepath.Join(dir, "sub/link")))
	f, err := Open(filepath.Join(dir, "m.onnx"))
	if err == nil {
		t.Cleanup(func() { fixture.Check(t, f.Close()) })
	}
	return f, err
}

func TestExternalDataBecomesRawData(t *testing.T) {
	want := addModel(message{}.Bytes(rawData, weights[4:]))
	for _, model := range [][]byte{
		want, addModel(externalFields("location", "sub/m.data", "offset", "4")),
		addModel(externalFields("length", "8", "offset", "4", "location", "./sub/m.data")),
	} {
		f := fixture.Must(writeAndOpen(t, model))(t)
		fixture.Check(t, iotest.TestReader(f, want))
		fixture.Must(onnx.Load(t.Context(), f, f.Size(), onnx.Limits{}))(t)
	}
}

func TestOnlyWeightsInTheFolderArePacked(t *testing.T) {
	for location, want := range map[string]string{
		"../outside": "leaves the folder", "sub/../../outside": "leaves the folder",
		"/outside": "leaves the folder", "": "leaves the folder", ".hidden": "hidden",
		"link": "escapes", "sub": "no regular file", "gone": "external_data=False", "key": "PEM",
		"sub/link": "hidden", "explained": "PEM", "utf16": "PEM", "der": "DER",
	} {
		_, err := writeAndOpen(t, addModel(externalFields("location", location)))
		fixture.Fails(t, err, want, location)
	}
	for _, pair := range [][2]string{{"offset", "13"}, {"offset", "-1"}, {"length", "13"}, {"length", "x"}} {
		_, err := writeAndOpen(t,
			addModel(externalFields("location", "sub/m.data", pair[0], pair[1])))
		fixture.Fails(t, err, "is cut", pair)
	}
}

// Packing what is packed changes nothing.
func FuzzInline(f *testing.F) {
	f.Add(addModel(externalFields("location", "a", "offset", "4", "length", "8")))
	f.Add(addModel(nil)[:30])
	section := func(b []byte) *io.SectionReader {
		return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
	}
	data := func(string) (*io.SectionReader, error) { return section(weights), nil }
	f.Fuzz(func(t *testing.T, model []byte) {
		parts, err := inlineExternalData(section(model), data)
		if err != nil {
			return
		}
		once := fixture.Must(io.ReadAll(parts.concatenate()))(t)
		twice := fixture.Must(inlineExternalData(section(once), data))(t)
		fixture.SlicesEqual(t, fixture.Must(io.ReadAll(twice.concatenate()))(t), once)
	})
}
