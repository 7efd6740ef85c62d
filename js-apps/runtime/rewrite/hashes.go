package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"strings"
)

// QuickJS hashes without a key. So a caller can choose names and numbers that all fall into one
// bucket, and n of them cost n² steps. The rewritten engine hashes with a key that each isolate
// draws. No result depends on these hashes: tables grow by count, and are never enumerated. The
// hash in the compiler of regular expressions does order its output, and is left alone.

// hashAdditions is appended to the engine. own_mix folds a product of 128 bits, as wyhash does.
// Under about one key in a thousand, the low bits of that repeat for numbers at equal distances. So
// it is multiplied again, and the hash is the upper half.
// Atoms are small consecutive numbers unless they are array indices, and the first need no hash.
const hashAdditions = `
func own_mix64(tls *libc.TLS, x uint64) uint32 {
	high, low := own_bits.Mul64(x^` + state + `.Key0, ` + state + `.Key1)
	return uint32((high ^ low) * 0x9e3779b97f4a7c15 >> 32)
}

func own_mix(tls *libc.TLS, h, x uint32) uint32 {
	return own_mix64(tls, uint64(h)<<32 | uint64(x))
}

func own_slot(tls *libc.TLS, atom uint32) uint32 {
	if atom >= 4096 {
		return own_mix64(tls, uint64(atom))
	}
	return atom
}
`

// keyedHash replaces the one expression of a function that matches a pattern. In the format,
// the operand is what A stands for.
type keyedHash struct {
	old    pattern
	format string
}

var polynomialHash = keyedHash{newPattern("h*uint32(263) + A"), "own_mix(tls, h, %s)"}

// keyedHashes has the hashes of texts, of shapes, and of the keys of Map and Set.
var keyedHashes = map[string]keyedHash{
	"_hash_string8":  polynomialHash,
	"_hash_string16": polynomialHash,
	"_map_hash_key":  polynomialHash,
	"_shape_hash":    {newPattern("(h + A) * uint32(0x9e370001)"), "own_mix(tls, h, %s)"},
	"_map_hash32":    {newPattern("A * uint32(MHASH_MUL32)"), "own_mix64(tls, uint64(%s))"},
	"_map_hash64": {
		newPattern("A * uint64(0x61C8864680B583EB)"), "(uint64(own_mix64(tls, %s))<<32)",
	},
}

// slotUsers find a property's bucket by `atom & mask`, once each.
var slotUsers = map[string]bool{
	"_resize_properties": true, "_compact_properties": true, "_add_shape_property": true,
	"_find_own_property": true, "_find_own_property1": true, "_delete_property": true,
}

// keyedText returns n with a keyed hash, if it is a hash.
func (f *function) keyedText(n ast.Node) (string, bool) {
	e, ok := n.(*ast.BinaryExpr)
	if !ok {
		return "", false
	}
	name := f.decl.Name.Name
	if hash, ok := keyedHashes[name]; ok {
		if m, ok := hash.old.match(e); ok {
			f.hashes++
			return fmt.Sprintf(hash.format, f.text(m[0])), true
		}
	}
	// The table of atoms has a mask too, which it applies to the hash of a text.
	if e.Op != token.AND || !strings.Contains(f.src.of(e.Y), "hash_mask") ||
		name == "_JS_ResizeAtomHash" {
		return "", false
	}
	f.hashes++
	slot := "own_slot(tls, uint32(" + f.text(e.X) + "))"
	if strings.HasPrefix(f.src.of(e.X), "uint64(") {
		slot = "uint64(" + slot + ")"
	}
	return slot + " & " + f.text(e.Y), true
}

// checkHashes fails unless the function had the hashes that are listed for it. A bucket that is
// found in two ways would lose properties.
func (f *function) checkHashes() error {
	name, want := f.decl.Name.Name, 0
	if _, listed := keyedHashes[name]; listed || slotUsers[name] {
		want = 1
	}
	if f.hashes != want {
		return fmt.Errorf("it has %d hashes, not %d", f.hashes, want)
	}
	return nil
}
