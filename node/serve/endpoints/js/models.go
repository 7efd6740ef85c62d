package js

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"concordat/js-apps/api"
	"concordat/js-apps/onnx/protocol"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/models"
)

// modelsView is concordat.models for one call, limited to the models that the endpoint declared.
type modelsView struct {
	service  *models.Service
	declared []string
	c        *frontend.Context // nil while a module is loaded ahead of its requests
}

// Infer implements api.ModelsView.
func (v modelsView) Infer(ctx context.Context, name string, request []byte) ([]byte, error) {
	switch {
	case !slices.Contains(v.declared, name):
		return nil, fmt.Errorf("%s is not among the models of this endpoint: declare it in app.json",
			name)
	case v.c == nil:
		return nil, errors.New("there is no request")
	}
	r, err := protocol.ParseRequest(request, "")
	if err != nil {
		return nil, api.BadRequestError{Err: err}
	}
	a, err := v.service.Infer(ctx, v.c, name, r)
	if err != nil {
		return nil, toScriptError(err)
	}
	return a.MarshalJSON()
}

// toScriptError returns an error without its status and code.
func toScriptError(err error) error {
	var e *frontend.Error
	switch {
	case !errors.As(err, &e):
		return err
	case e.Status == http.StatusBadRequest:
		return api.BadRequestError{Err: errors.New(e.Message)}
	}
	return errors.New(e.Message)
}

// newModelsView returns concordat.models for an endpoint; nil for one that declares no model.
func (a *App) newModelsView(m *endpointMetadata, c *frontend.Context) api.ModelsView {
	if m.models == nil || a.cfg.Models == nil {
		return nil
	}
	return modelsView{a.cfg.Models, m.models, c}
}
