package apptest

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/api"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/protocol"
)

// loadedModel is a model with the digest of its file.
type loadedModel struct {
	*onnx.Model
	digest string
}

// SetModel gives the application a model, as a vote and an upload would. file is in ONNX.
func (a *App) SetModel(name string, file []byte) {
	a.t.Helper()
	m, err := onnx.Load(a.t.Context(), bytes.NewReader(file), int64(len(file)), onnx.Limits{})
	if err != nil {
		a.t.Fatalf("model %s: %v", name, err)
	}
	a.models[name] = loadedModel{m, fmt.Sprintf("%x", sha256.Sum256(file))}
}

// modelsView is concordat.models for an endpoint.
type modelsView struct {
	declared []string
	models   map[string]loadedModel
}

// Infer implements api.ModelsView.
func (v modelsView) Infer(ctx context.Context, name string, request []byte) ([]byte, error) {
	m, ok := v.models[name]
	if !ok || !slices.Contains(v.declared, name) {
		return nil, fmt.Errorf("the model %q must be declared in app.json, and set", name)
	}
	r, err := protocol.ParseRequest(request, "")
	if err != nil {
		return nil, api.BadRequestError{Err: err}
	}
	outputs, err := m.Run(ctx, r.Inputs, onnx.Options{Outputs: r.Wanted()})
	if errors.Is(err, onnx.ErrInput) {
		err = api.BadRequestError{Err: err}
	}
	if err != nil {
		return nil, err
	}
	var salt protocol.Salt
	_, _ = rand.Read(salt[:]) // it never fails
	a := r.Answer(name, m.digest, outputs)
	a.Claims = protocol.NewClaims(m.digest, r.Inputs.Digest(), a.Outputs.Digest(), salt).String()
	return a.MarshalJSON()
}
