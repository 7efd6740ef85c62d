package runtime

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	lib "modernc.org/libquickjs"

	"concordat/tests/fixture"
)

// joinN joins what part makes of the numbers below n.
func joinN(n int, part func(k int) string) string {
	parts := make([]string, n)
	for k := range parts {
		parts[k] = part(k)
	}
	return strings.Join(parts, ",")
}

// collidingName is one of 2**16 names with one hash, h*263 + c, of their characters.
func collidingName(k int) string {
	var name strings.Builder
	for bit := range 16 {
		name.WriteString([]string{"bA", "a\u0148"}[k>>bit&1]) // 0x148 is 'A' + 263
	}
	return name.String()
}

// collidingTexts have names that fall into one bucket of the plain engine, for each of its tables.
func collidingTexts() map[string]string {
	names := joinN(20_000, func(k int) string { return `"` + collidingName(k) + `":0` })
	// The hash of a shape with one property is (h+atom)*K*K and a constant. This is that factor's
	// inverse, by Newton's method.
	factor := uint32(0x9e370001)
	factor *= factor
	inverse := factor
	for range 5 {
		inverse *= 2 - factor*inverse
	}
	return map[string]string{
		"atoms":         "{" + names + "}",
		"escaped atoms": "{" + strings.ReplaceAll(names, "b", `\u0062`) + "}",
		"deep atoms":    strings.Repeat("[", 40) + "{" + names + "}" + strings.Repeat("]", 40),
		"invalid":       "{" + names,
		"properties":    "{" + joinN(30_000, func(k int) string { return fmt.Sprintf(`"%d":0`, k<<16) }) + "}",
		"shapes": "[" + joinN(30_000, func(k int) string {
			return fmt.Sprintf(`{"%d":0}`, uint32(k)*inverse&(1<<31-1))
		}) + "]",
	}
}

// longestBucket looks at the atoms, the shapes, and the properties of one object.
func longestBucket(i *Isolate, obj Value) (longest int) {
	rt := *ptrAt[lib.TJSRuntime](i, i.rt)
	for k := range uintptr(rt.Fatom_hash_size) {
		if first := *ptrAt[uint32](i, rt.Fatom_hash+4*k); first != 0 {
			longest = max(longest, i.atomBucketLen(first))
		}
	}
	for k := range uintptr(rt.Fshape_hash_size) {
		if first := *ptrAt[uintptr](i, rt.Fshape_hash+8*k); first != 0 {
			longest = max(longest, i.shapeBucketLen(first))
		}
	}
	shape := ptrAt[lib.TJSObject](i, obj.ptr()).Fshape
	for bucket := range ptrAt[lib.TJSShape](i, shape).Fprop_hash_mask + 1 {
		longest = max(longest, i.propertyBucketLen(shape, bucket))
	}
	return longest
}

// parseBothWays calls check with what the host and what a script make of a text.
func parseBothWays(t *testing.T, text string, check func(i *Isolate, v Value, thrown string)) {
	for _, parse := range []func(*Isolate) Value{
		func(i *Isolate) Value { return i.ParseJSON([]byte(text), "body") },
		func(i *Isolate) Value { return i.Call(i.Eval("f", "JSON.parse"), Undefined, i.String(text)) },
	} {
		i := newTestIsolate(t)
		fixture.Check(t, i.Run(t.Context(), generous, func() error {
			v, thrown := parse(i), ""
			if v.IsException() {
				thrown, _ = i.Text(i.Exception())
			}
			check(i, v, thrown)
			return nil
		}))
	}
}

// The rewritten engine spreads such names over its buckets. The plain one refuses them.
func TestCollidingNames(t *testing.T) { checkCollidingNames(t) }

// Some keys mix little, and that of zeros does not mix at all. An isolate may draw any of them.
func TestCollidingNamesUnderTheWeakestKey(t *testing.T) {
	random := rand.Reader
	defer func() { rand.Reader = random }()
	rand.Reader = bytes.NewReader(make([]byte, 1<<20))
	checkCollidingNames(t)
}

func checkCollidingNames(t *testing.T) {
	for name, text := range collidingTexts() {
		parseBothWays(t, text, func(i *Isolate, v Value, thrown string) {
			switch {
			case Form() == PlainForm:
				fixture.Equal(t, thrown, "RangeError: "+collidingNames, name)
			case name == "invalid":
				fixture.Contains(t, thrown, "SyntaxError")
			case thrown != "":
				t.Errorf("%s: %s", name, thrown)
			case longestBucket(i, v) > 32:
				t.Errorf("%s: a bucket has %d entries", name, longestBucket(i, v))
			}
		})
	}
}
