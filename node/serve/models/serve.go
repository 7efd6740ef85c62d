package models

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/js-apps/onnx/protocol"
	"concordat/ledger"
	"concordat/node/serve/http/frontend"
	"concordat/node/serve/http/server"
)

// headerLater marks an answer that did not wait for its receipt.
const headerLater = "x-concordat-later"

// Protocol returns the Open Inference Protocol, which is served while there is a model. auth names
// the callers.
func (s *Service) Protocol(auth []frontend.Policy) *frontend.Protocol {
	list := []frontend.Endpoint{
		readOnlyEndpoint(http.MethodGet, "/v2", nil, s.handleServerMetadata),
		readOnlyEndpoint(http.MethodGet, "/v2/health/live", nil, handleLive),
		readOnlyEndpoint(http.MethodGet, "/v2/health/ready", nil, s.handleServerReady),
	}
	slow := func(e frontend.Endpoint) frontend.Endpoint {
		e.Slow = s.Slow
		return e
	}
	for _, model := range []string{"/v2/models/{name}", "/v2/models/{name}/versions/{version}"} {
		list = append(list,
			slow(readOnlyEndpoint(http.MethodGet, model, auth, s.handleModelMetadata)),
			readOnlyEndpoint(http.MethodGet, model+"/ready", auth, s.handleModelReady),
			slow(readOnlyEndpoint(http.MethodPost, model+"/verify", auth, s.handleVerify)),
			readOnlyEndpoint(http.MethodGet, model+"/records", auth, s.handleRecordedTransactions),
			slow(readOnlyEndpoint(http.MethodGet, model+"/records/{transaction}", auth,
				s.handleRecords)),
			frontend.Endpoint{
				Verb: http.MethodPost, Path: model + "/infer", Auth: auth, Handler: s.handleInfer,
				After: frontend.AfterCommitReceipt, Slow: s.Slow,
			})
	}
	return &frontend.Protocol{
		Prefix: "/v2", Endpoints: list, Error: protocol.ErrorBody, Enclose: encloseReceipt,
		Offered: func(c *frontend.Context) bool { return HasModels(c.Tx()) },
		Waits:   func(resp *server.Response) bool { return resp.Get(headerLater) == "" },
	}
}

func readOnlyEndpoint(verb, path string, auth []frontend.Policy,
	h func(*frontend.Context) error) frontend.Endpoint {
	return frontend.Endpoint{
		Verb: verb, Path: path, Auth: auth, Handler: h, Mode: frontend.ReadOnly,
	}
}

// authorizeCaller returns a version of the model of the request's path, if the caller is admitted.
func authorizeCaller(c *frontend.Context, version string, auditors bool) (*Version, error) {
	v, err := Find(c.Tx(), c.DecodedParam("name"), version,
		Caller{Identity: c.Caller, Auditor: auditors})
	var e *frontend.Error
	if errors.As(err, &e) && e.Status == http.StatusForbidden {
		err = cmp.Or(c.Unknown(), err)
	}
	return v, err
}

func (s *Service) handleServerMetadata(c *frontend.Context) error {
	return c.JSON(map[string]any{
		"name": "concordat", "version": s.Program, "extensions": []string{"binary_tensor_data"},
	})
}

func handleLive(c *frontend.Context) error { return c.JSON(map[string]bool{"live": true}) }

// handleServerReady says whether this node can serve the default version of every model. It is open
// to anybody, so it gives no reason: that may tell what is in a model.
func (s *Service) handleServerReady(c *frontend.Context) (err error) {
	tables.Models.EachReadable(c.Tx(), func(name string, m tables.Model) {
		defaultVersion, _ := selectVersion(c.Tx(), name, m, "") // there is none if all are on standby
		if err == nil && defaultVersion != nil && s.Store.Ready(defaultVersion) != nil {
			err = unavailableError(CodeNotReady,
				"Model %s is not ready on this node: `concordat model list` says why.", name)
		}
	})
	if err != nil {
		return err
	}
	return c.JSON(map[string]bool{"ready": true})
}

func (s *Service) handleModelReady(c *frontend.Context) error {
	v, err := authorizeCaller(c, c.DecodedParam("version"), true)
	if err != nil {
		return err
	}
	if err := s.Store.Ready(v); err != nil {
		return err
	}
	return c.JSON(map[string]any{"name": v.Name, "ready": true})
}

func (s *Service) handleModelMetadata(c *frontend.Context) error {
	v, err := authorizeCaller(c, c.DecodedParam("version"), true)
	if err != nil {
		return err
	}
	return s.Store.Use(c.Ctx, v, func(m *onnx.Model) error {
		return c.JSON(map[string]any{
			"name": v.Name, "versions": v.Versions, "platform": "onnx_onnxv1",
			"inputs": protocol.Ports(m.Inputs()), "outputs": protocol.Ports(m.Outputs()),
			"parameters": map[string]string{
				"version": v.Digest, "executor": v.Executor, "licence": v.Licence, "record": v.Record,
			},
		})
	})
}

// admitBody checks that the body can be read, and counts the memory of its tensors. They stay while
// the inference waits for its slot.
func admitBody(c *frontend.Context) error {
	if coding := c.Req.Get("content-encoding"); coding != "" && coding != "identity" {
		return frontend.Errorf(http.StatusUnsupportedMediaType,
			frontend.CodeUnsupportedContentType,
			"Compressed requests are not read: send the body as it is, with binary tensors if it is large.")
	}
	return c.ChargeResponse(renderFactor * int64(len(c.Req.Body)))
}

// parseRequest reads the body.
func parseRequest(c *frontend.Context) (*protocol.Request, error) {
	if err := admitBody(c); err != nil {
		return nil, err
	}
	r, err := protocol.ParseClientRequest(c.Req.Body, c.Req.Get(protocol.HeaderLength))
	if err != nil {
		return nil, invalidInputError(err)
	}
	return r, nil
}

// parseRequestFor also reads a body without JSON, whose input only the model can name.
func (s *Service) parseRequestFor(c *frontend.Context,
	v *Version) (r *protocol.Request, err error) {
	if c.Req.Get(protocol.HeaderLength) != "0" {
		return parseRequest(c)
	}
	if err := admitBody(c); err != nil {
		return nil, err
	}
	err = s.Store.Use(c.Ctx, v, func(m *onnx.Model) error {
		if r, err = protocol.ParseRawRequest(c.Req.Body, m.Inputs()); err != nil {
			return invalidInputError(err)
		}
		return nil
	})
	return r, err
}

// handleInfer runs a model, and binds the claims to the transaction that records it.
func (s *Service) handleInfer(c *frontend.Context) error {
	v, err := authorizeCaller(c, c.DecodedParam("version"), false)
	if err != nil {
		return err
	}
	r, err := s.parseRequestFor(c, v)
	if err != nil {
		return err
	}
	return s.inferAndRecord(c.Ctx, c, v, r, func(a *protocol.Answer) {
		c.SetClaims(claimsDigest(a.Claims))
		if r.Later {
			c.Resp.Set(headerLater, "receipt")
		}
		prepared := a.Prepare()
		c.OnLocalCommit(func(id ledger.TxID) error {
			a.Transaction = id.String()
			body, jsonLength := prepared()
			setBody(c.Resp, body, jsonLength)
			return nil
		})
	})
}

func setBody(resp *server.Response, body []byte, jsonLength string) {
	resp.Body = body
	if jsonLength == "" {
		resp.Set("content-type", "application/json")
		return
	}
	resp.Set("content-type", "application/octet-stream")
	resp.Set(protocol.HeaderLength, jsonLength)
}

func encloseReceipt(resp *server.Response, receipt []byte) {
	body, jsonLength := protocol.WithReceipt(resp.Body, resp.Get(protocol.HeaderLength), receipt)
	setBody(resp, body, jsonLength)
}

// handleVerify says whether the claims of an earlier answer hold. It computes only what a committed
// transaction has recorded. Otherwise a caller could guess outputs until one is confirmed, and so
// call the model without a record.
func (s *Service) handleVerify(c *frontend.Context) error {
	r, err := parseRequest(c)
	if err != nil {
		return err
	}
	claims, err := protocol.ParseClaims(r.Claims)
	if err != nil {
		return invalidInputError(err)
	}
	v, err := authorizeCaller(c, cmp.Or(c.DecodedParam("version"), claims.Model), true)
	if err != nil {
		return err
	}
	list, err := s.loadRecords(c, v, r.Transaction)
	if err != nil {
		return err
	}
	digest := claimsDigest(r.Claims).Hex()
	if !slices.ContainsFunc(list, func(r inferenceRecord) bool {
		return r.ClaimsDigest == digest
	}) {
		return c.JSON(protocol.Verdict{Reason: "the transaction has no inference with these claims"})
	}
	v.Executor = claims.Executor // members may have voted for another one since
	err = claims.Replay(v.Digest, r, func() (outputs protocol.Tensors, err error) {
		err = s.runModel(c.Ctx, c, v, r, func(got inferenceResult) error {
			outputs = got.outputs
			return nil
		})
		return outputs, err
	})
	switch {
	case errors.Is(err, protocol.ErrFalseClaims):
		return c.JSON(protocol.Verdict{Reason: strings.TrimPrefix(err.Error(),
			protocol.ErrFalseClaims.Error()+": ")})
	case err != nil:
		return err
	}
	return c.JSON(protocol.Verdict{Verified: true})
}
