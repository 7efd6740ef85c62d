package tensor

import (
	"math"
	"slices"
	"testing"

	"concordat/tests/fixture"
)

func TestShapesCannotOverflow(t *testing.T) {
	for _, s := range []Shape{
		{1 << 32, 1 << 32}, {math.MaxInt64, 2}, {0, 1 << 16, 1 << 16},
		slices.Repeat(Shape{1}, MaxRank+1),
	} {
		_, err := s.Len()
		fixture.Fails(t, err, ErrTooLarge, s)
	}
	_, err := Shape{-1, -1}.Len()
	fixture.Fails(t, err, "negative")
	fixture.Equal(t, fixture.Must(Shape{MaxLen, 0}.Len())(t), 0)
	fixture.Equal(t, fixture.Must(Shape{}.Len())(t), 1)
}

func TestTypeShapeAndElementsAgree(t *testing.T) {
	refused := func(_ *Tensor, err error) error { return err }
	for says, err := range map[string]error{
		"4 elements, not 3":    refused(New(Shape{2, 2}, []int8{1, 2, 3})),
		"3 elements, not 2":    refused(Vector("a", "b").Reshape(Shape{3})),
		"takes 4 bytes, not 3": refused(FromBytes(Float32, nil, []byte{1, 2, 3})),
		"the byte 0 or 1":      refused(FromBytes(Bool, Shape{1}, []byte{2})),
		"no fixed size":        refused(FromBytes(String, nil, make([]byte, 16))),
		"does not fit":         refused(Over(Int32, Shape{3}, make([]uint64, 1))),
		"type 10":              refused(Zeros(10, nil)),
	} {
		fixture.Fails(t, err, says)
	}
}

func TestElementsAreSeenOnlyAsWhatTheyAre(t *testing.T) {
	numbers := fixture.Must(FromBytes(Int16, Shape{2}, []byte{1, 2, 0xff, 0xff}))(t)
	fixture.Equal(t, numbers.Equal(Vector[int16](0x201, -1)), true)
	fixture.Equal(t, Bits[uint16](numbers)[1], 0xffff)
	fixture.Equal(t, Data[uint16](numbers) == nil && Bits[int32](numbers) == nil, true)
	fixture.Equal(t, Vector("a").Bytes() == nil && Bits[uint64](Vector("a")) == nil, true)
	fixture.Equal(t, numbers.String(), "int16 [2]")
}
