package protocol

import (
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/base/jsondoc"
)

// maxElementWidth is the length of the longest element of each type in JSON.
var maxElementWidth = map[tensor.Type]int64{
	tensor.Float32: 15, tensor.Float64: 24, tensor.Bool: 5,
	tensor.Int8: 4, tensor.Int16: 6, tensor.Int32: 11, tensor.Int64: 20,
	tensor.Uint8: 3, tensor.Uint16: 5, tensor.Uint32: 10, tensor.Uint64: 20,
}

// minTextBlock is the length up to which PaddedSize tells no strings apart.
const minTextBlock = 32

// PaddedSize returns a length that Request.JSON and Answer.MarshalJSON do not exceed together. It
// follows from names and shapes, and not from numbers. Of a string it shows only how many blocks it
// fills. A block has the size of longestText, so all labels and categories of a model fill one.
func PaddedSize(r *Request, a *Answer, longestText int) int64 {
	const frame = 256 // the names of members, and punctuation
	size := int64(frame)
	for _, text := range []string{
		r.Claims, r.Transaction, a.Model, a.Version, a.ID, a.Claims, a.Transaction,
	} {
		size += quotedSize(text)
	}
	for _, o := range r.Outputs {
		size += quotedSize(o.Name) + int64(len(`{"name":},`))
	}
	block := int64(max(longestText, minTextBlock))
	return size + r.Inputs.paddedSize(block) + a.Outputs.paddedSize(block)
}

func (ts Tensors) paddedSize(block int64) (size int64) {
	for name, t := range ts {
		size += int64(len(appendHead(nil, name, t.Type(), t.Shape())) + len(`,"data":[]},`))
		size += int64(t.Len()) * (maxElementWidth[t.Type()] + 1)
		for _, text := range tensor.Data[string](t) {
			blocks := (max(int64(len(text)), 1) + block - 1) / block
			size += max(2*blocks*block+2, quotedSize(text)) // twice, for escapes
		}
	}
	return size
}

func quotedSize(text string) int64 {
	var buf [128]byte
	return int64(len(jsondoc.AppendString(buf[:0], text)))
}
