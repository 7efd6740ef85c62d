// manage.go has the endpoints below /gov/models: the list of models, and their upload.

package models

import (
	"errors"
	"net/http"
	"strconv"

	"concordat/governance/tables"
	"concordat/js-apps/onnx"
	"concordat/ledger/kv"
	"concordat/node/serve/http/frontend"
)

// ManagementEndpoints returns the endpoints for the actor gov. The policies tell members and users.
func (s *Store) ManagementEndpoints(policies ...frontend.Policy) []frontend.Endpoint {
	upload := func(verb string, handler func(*frontend.Context, *Version) error) frontend.Endpoint {
		return frontend.Endpoint{
			Verb: verb, Path: "/models/{name}/versions/{digest}/upload", Auth: policies,
			Mode: frontend.ReadOnly, Forwarding: frontend.ForwardAlways,
			Redirect: frontend.RedirectToPrimary, Hidden: true, Handler: s.requireUploader(handler),
		}
	}
	return []frontend.Endpoint{
		{
			Verb: http.MethodGet, Path: "/models", Mode: frontend.ReadOnly,
			Forwarding: frontend.ForwardNever, Hidden: true, Handler: s.handleList,
		},
		upload(http.MethodGet, s.handleGetUpload), upload(http.MethodPut, s.handlePutPart),
	}
}

// listedVersion is one version in the list of models.
type listedVersion struct {
	Name string `json:"name"`
	tables.ModelVersion
	Ready   bool `json:"ready"`   // in the service
	Default bool `json:"default"` // it serves calls that name no version
	// Unavailable is why this node cannot serve it now.
	Unavailable string `json:"unavailable,omitempty"`
	// BetterWith is the executor with which a new vote would correct some answers. Unless this node
	// has the model in memory, it cannot tell, and BetterUnchecked is true.
	BetterWith      string `json:"better_with,omitempty"`
	BetterUnchecked bool   `json:"better_unchecked,omitempty"`
}

// handleList is open to anybody, because the rows are public.
func (s *Store) handleList(c *frontend.Context) error {
	if !s.hasPrivateState.Load() {
		return errNoPrivateState
	}
	return c.JSON(map[string]any{"value": s.listVersions(c.Tx())})
}

func (s *Store) listVersions(tx *kv.Tx) []listedVersion {
	all := []listedVersion{}
	tables.Models.EachReadable(tx, func(name string, m tables.Model) {
		defaultVersion, _ := selectVersion(tx, name, m, "") // there is none if all are on standby
		for i := range m.Versions {
			if v, err := selectVersion(tx, name, m, m.Versions[i].Digest); err == nil {
				all = append(all, s.describeVersion(v, defaultVersion))
			}
		}
	})
	return all
}

func (s *Store) describeVersion(v, defaultVersion *Version) listedVersion {
	l := listedVersion{
		Name: v.Name, ModelVersion: v.ModelVersion, Ready: v.Ready(),
		Default: v.Ready() && defaultVersion != nil && defaultVersion.Digest == v.Digest,
	}
	loaded, refusal := s.loaded.peekModel(v.cacheKey())
	if v.Executor == onnx.Version1 && (loaded == nil || loaded.DependsOnExecutor()) {
		l.BetterWith, l.BetterUnchecked = onnx.Version, loaded == nil
	}
	var e *frontend.Error
	if v.Ready() && refusal != nil {
		l.Unavailable = "This node cannot run the model." // the reason may tell what is in it
	} else if errors.As(s.Ready(v), &e) {
		l.Unavailable = e.Message
	}
	return l
}

// requireUploader admits those who may upload the version in the path.
func (s *Store) requireUploader(
	handler func(*frontend.Context, *Version) error,
) func(*frontend.Context) error {
	return func(c *frontend.Context) error {
		if !s.hasPrivateState.Load() {
			return errNoPrivateState
		}
		v, err := findVersion(c.Tx(), c.DecodedParam("name"), c.DecodedParam("digest"))
		if err != nil {
			return err
		}
		if !v.allowsUploadBy(c.Tx(), c.Caller) {
			return frontend.Errorf(http.StatusForbidden, frontend.CodeAuthorizationFailed,
				"Only active members, and the user whom set_model names as owner, may upload model %s.", v.Name)
		}
		return handler(c, v)
	}
}

func (s *Store) handleGetUpload(c *frontend.Context, v *Version) error {
	s.uploads.mu.Lock()
	p := s.progressLocked(v, c.Caller.ID)
	s.uploads.mu.Unlock()
	return c.JSON(p)
}

func (s *Store) handlePutPart(c *frontend.Context, v *Version) error {
	text, _ := c.Query.Lookup("offset")
	offset, err := strconv.ParseUint(text, 10, 63)
	switch {
	case err != nil:
		return frontend.Errorf(http.StatusBadRequest, frontend.CodeInvalidQueryParameterValue,
			"The query parameter 'offset' must be the number of bytes before this part.")
	case !onnx.Supports(v.Executor):
		return unsupportedExecutorError(v)
	case v.Size < 1 || v.Size > s.cfg.Limits.MaxFileSize:
		return frontend.Errorf(http.StatusBadRequest, CodeRefused,
			"The model has %d bytes, and the primary takes 1 to %d (models.max_file_size).",
			v.Size, s.cfg.Limits.MaxFileSize)
	}
	p, err := s.receivePart(v, c.Caller.ID, int64(offset), c.Req.Body)
	if err != nil {
		return uploadErrorResponse(err)
	}
	return c.JSON(p)
}
