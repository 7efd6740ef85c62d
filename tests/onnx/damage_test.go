//go:build integration

package onnx

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"hash/fnv"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/tests/fixture"
	"concordat/tests/fixture/soak"
)

var rounds = flag.Int("rounds", soak.Choose(10, 40), "how often each case is damaged")

// The cases reach deeper into the operators than made-up models do. With a few bytes changed they
// are refused, or they answer; nothing panics.
func TestDamagedModelsAreRefusedOrRun(t *testing.T) {
	for _, script := range []string{"official", "single", "neural", "exported"} {
		forEachCase(t, script, 1, func(t *testing.T, path string) {
			m, err := loadModel(t, path)
			if err != nil {
				return
			}
			seed := fnv.New64()
			seed.Write([]byte(filepath.Base(path)))
			random := rand.New(rand.NewPCG(seed.Sum64(), 0))
			file, inputs := fixture.File(t, path+".onnx"), readExample(t, path).inputs(t, m)
			for range *rounds {
				if err := loadAndRun(t, damageBytes(random, file), inputs,
					random); !isExpectedError(err) {
					t.Fatal(err)
				}
			}
		})
	}
}

// damageBytes changes small bytes: those are sizes, axes and types, and seldom part of a name.
func damageBytes(random *rand.Rand, file []byte) []byte {
	file = slices.Clone(file)
	for tries, left := 100, random.IntN(3); tries > 0 && left > 0; tries-- {
		if i := 1 + random.IntN(len(file)-1); file[i] < 16 && file[i-1]&7 == 0 {
			file[i], left = []byte{0, 1, 2, 3, 5, 7, 9, 127}[random.IntN(8)], left-1
		}
	}
	return file
}

func loadAndRun(t *testing.T, file []byte, given map[string]*tensor.Tensor,
	random *rand.Rand) error {
	const memory = 16 << 20
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	m, err := onnx.Load(ctx, bytes.NewReader(file), int64(len(file)), onnx.Limits{Memory: memory})
	if err != nil {
		return err
	}
	inputs := map[string]*tensor.Tensor{}
	for _, p := range m.Inputs() {
		shape := slices.Clone(p.Shape)
		for i := range shape {
			if shape[i] < 0 {
				shape[i] = random.IntN(3)
			}
		}
		if size, err := tensor.Size(p.Type, shape); err != nil || size > memory {
			return nil
		}
		in := fixture.Must(tensor.Zeros(p.Type, shape))(t)
		if old := given[p.Name]; old != nil && old.Type() == p.Type {
			copy(in.Bytes(), old.Bytes())
		}
		if list := tensor.Data[int64](in); len(list) > 0 && random.IntN(2) == 0 {
			edges := []int64{-1 << 63, -9, -1, 0, 2, 1 << 31, 1<<63 - 1}
			list[random.IntN(len(list))] = edges[random.IntN(len(edges))]
		}
		inputs[p.Name] = in
	}
	_, err = m.Run(ctx, inputs, onnx.Options{Memory: memory})
	return err
}

func isExpectedError(err error) bool {
	kinds := []error{nil, onnx.ErrModel, onnx.ErrInput, onnx.ErrLimit, context.DeadlineExceeded}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}
