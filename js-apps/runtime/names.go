package runtime

import (
	"bytes"

	lib "modernc.org/libquickjs"
)

// The plain engine hashes without a key, so a JSON text can have names that all fall into one
// bucket: of the atoms, of an object's properties, or of the shapes. Parsing it would take the
// square of its size. So a text with many names is tried first. Its objects are made without their
// values, and the buckets that they use are counted. The rewritten engine needs none of this.

const (
	// maxUncheckedNames cost some milliseconds if they all collide.
	maxUncheckedNames = 2048
	// minNameBytes is the least that a member takes of a text: `"":0,`.
	minNameBytes = 5
	// A text may cost baseProbes, and probesPerByte. Names that were not chosen to collide cost
	// less, except many thousands of indices that are all multiples of a large power of two.
	baseProbes    = 1 << 26
	probesPerByte = 32
	// pointerProbe is the cost of an atom or a shape, which lie apart. A property costs 1.
	pointerProbe = 32
)

const collidingNames = "too many names in this JSON text have the same hash"

// needsNameCheck reports whether a text of this size must be tried first. Scripts with a limit of
// steps go without, since the trial's allocations would make the builds count differently.
func (i *Isolate) needsNameCheck(textBytes int) bool {
	return Form() == PlainForm && i.run.maxSteps == 0 && textBytes > maxUncheckedNames*minNameBytes
}

// withCheckedNames returns what parse makes of a JSON text. It throws a RangeError instead if the
// text's names would make that take more than linear time.
func (i *Isolate) withCheckedNames(text []byte, parse func() Value) Value {
	if !i.needsNameCheck(len(text)) || bytes.Count(text, []byte(":")) <= maxUncheckedNames {
		return parse()
	}
	t := nameTrial{i: i, probesLeft: baseProbes + probesPerByte*len(text)}
	ok := t.scan(text)
	for _, obj := range t.objects {
		i.Free(obj)
	}
	result := Exception
	if ok {
		result = parse()
	}
	for _, atom := range t.atoms {
		lib.XJS_FreeAtom(i.tls, i.ctx, atom)
	}
	return result
}

// nameTrial makes the objects of one text.
type nameTrial struct {
	i          *Isolate
	probesLeft int
	open       []Value // the objects that have begun; Undefined until one has a name
	objects    []Value // all, so that their shapes stay
	// atoms stay until the text is parsed: their numbers decide the other buckets.
	atoms []lib.TJSAtom
}

// scan reads as far as the engine's parser could. After false an exception is pending.
func (t *nameTrial) scan(text []byte) bool {
	for k := 0; k < len(text) && len(t.open) <= maxFrames; k++ {
		switch text[k] {
		case '{':
			t.open = append(t.open, Undefined)
		case '}':
			t.open = t.open[:max(len(t.open)-1, 0)]
		case '"':
			token := text[k : k+quotedLen(text[k:])]
			k += len(token) - 1
			rest := bytes.TrimLeft(text[k+1:], " \t\r\n")
			isName := len(t.open) > 0 && len(rest) > 0 && rest[0] == ':'
			if isName && !t.addName(token) {
				return false
			}
		}
	}
	return true
}

// quotedLen returns the length of the JSON string with which a text begins.
func quotedLen(text []byte) int {
	for k := 1; k < len(text); k++ {
		switch text[k] {
		case '\\':
			k++
		case '"':
			return k + 1
		}
	}
	return len(text)
}

// addName gives the innermost object a property. After false an exception is pending.
func (t *nameTrial) addName(token []byte) bool {
	i, obj := t.i, &t.open[len(t.open)-1]
	name := t.decodeName(token)
	if name.IsException() { // the parser will report that, with its place in the text
		i.DropException()
		return true
	}
	atom := lib.XJS_ValueToAtom(i.tls, i.ctx, lib.TJSValue(name))
	i.Free(name)
	if atom == lib.MJS_ATOM_NULL {
		return false
	}
	t.atoms = append(t.atoms, atom)
	if obj.IsUndefined() {
		*obj = i.NewObject()
		t.objects = append(t.objects, *obj)
	}
	if !i.defineProperty(*obj, atom, Undefined, Plain) {
		return false
	}
	shape := ptrAt[lib.TJSObject](i, obj.ptr()).Fshape
	t.probesLeft -= i.propertyBucketLen(shape, atom) +
		pointerProbe*(i.atomBucketLen(atom)+i.shapeBucketLen(shape))
	if t.probesLeft < 0 {
		i.Throw(RangeError, collidingNames)
	}
	return t.probesLeft >= 0
}

func (t *nameTrial) decodeName(token []byte) Value {
	if bytes.IndexByte(token, '\\') >= 0 {
		return t.i.parseUncheckedJSON(token, "")
	}
	return t.i.StringFromBytes(token[1 : len(token)-1])
}

// Layout of the engine's hash tables.
const (
	atomHashMask     = 1<<30 - 1 // of a string's second word
	propertyNextMask = 1<<flagsShift - 1
)

// atomBucketLen returns the number of atoms in the bucket of one. An array index is in none.
func (i *Isolate) atomBucketLen(atom lib.TJSAtom) (n int) {
	if atom&lib.MJS_ATOM_TAG_INT != 0 {
		return 0
	}
	atoms := ptrAt[lib.TJSRuntime](i, i.rt).Fatom_array
	text := func(atom lib.TJSAtom) lib.TJSString {
		return *ptrAt[lib.TJSString](i, *ptrAt[uintptr](i, atoms+8*uintptr(atom)))
	}
	buckets := ptrAt[lib.TJSRuntime](i, i.rt).Fatom_hash
	bucket := text(atom).F__ccgo4 & atomHashMask %
		uint32(ptrAt[lib.TJSRuntime](i, i.rt).Fatom_hash_size)
	for at := *ptrAt[uint32](i, buckets+4*uintptr(bucket)); at != 0; n++ {
		at = text(at).Fhash_next
	}
	return n
}

// shapeBucketLen returns the number of shapes in the bucket of one.
func (i *Isolate) shapeBucketLen(shape uintptr) (n int) {
	buckets := ptrAt[lib.TJSRuntime](i, i.rt).Fshape_hash
	bits := ptrAt[lib.TJSRuntime](i, i.rt).Fshape_hash_bits
	bucket := ptrAt[lib.TJSShape](i, shape).Fhash >> (32 - bits)
	for at := *ptrAt[uintptr](i, buckets+8*uintptr(bucket)); at != 0; n++ {
		at = ptrAt[lib.TJSShape](i, at).Fshape_hash_next
	}
	return n
}

// propertyBucketLen returns the number of a shape's properties in the bucket of an atom.
func (i *Isolate) propertyBucketLen(shape uintptr, atom lib.TJSAtom) (n int) {
	mask := ptrAt[lib.TJSShape](i, shape).Fprop_hash_mask
	for at := *ptrAt[uint32](i, shape+shapeBytes+4*uintptr(atom&mask)); at != 0; n++ {
		at = i.shapeProperty(shape, int(at-1)) & propertyNextMask
	}
	return n
}
