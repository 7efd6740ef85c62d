package testbed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/tensor"
	"concordat/ledger/kv"
	"concordat/node/serve/models"
)

// SetModel gives an application in JavaScript a model, as a vote and an upload would.
func (s *Service) SetModel(name string, file []byte) error {
	m, err := onnx.Load(s.ctx, bytes.NewReader(file), int64(len(file)), onnx.Limits{})
	if err != nil {
		return fmt.Errorf("the model %s: %w", name, err)
	}
	v := tables.ModelVersion{
		Digest: fmt.Sprintf("%x", sha256.Sum256(file)), Size: int64(len(file)),
		Callers: tables.Callers{App: true}, Executor: onnx.Version, Record: "digests",
	}
	s.models[v.Digest] = m
	return s.Update(func(tx *kv.Tx) error {
		return tables.Models.Put(tx, name, tables.Model{Versions: []tables.ModelVersion{v}})
	})
}

// memoryModels stands in for a node's sealed files. It has the models by their digests, and its
// methods implement models.Runner.
type memoryModels map[string]*onnx.Model

func (m memoryModels) Ready(v *models.Version) error {
	if m[v.Digest] == nil {
		return errors.New("the test has set no file for this model")
	}
	return nil
}

func (m memoryModels) Use(_ context.Context, v *models.Version, f func(*onnx.Model) error) error {
	if err := m.Ready(v); err != nil {
		return err
	}
	return f(m[v.Digest])
}

func (m memoryModels) Run(ctx context.Context, v *models.Version, inputs map[string]*tensor.Tensor,
	names ...string) (outputs map[string]*tensor.Tensor, err error) {
	err = m.Use(ctx, v, func(model *onnx.Model) error {
		outputs, err = model.Run(ctx, inputs, onnx.Options{Outputs: names})
		return err
	})
	return outputs, err
}

func (m memoryModels) RunJob(ctx context.Context, v *models.Version, job models.Job) error {
	outputs, err := m.Run(ctx, v, job.Inputs, job.Outputs...)
	if err != nil {
		return err
	}
	return job.Finish(m[v.Digest], outputs)
}
