// record.go has the files that a lasting sandbox adds to its workspace.

package sandbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"concordat/js-apps/bundle"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/node/nodeapi"
)

const (
	recordFile    = "sandbox.json"
	authorityFile = "ca_cert.pem"
	setAuthority  = "set_certificate_authority"
)

// Record says how a lasting sandbox was started. A workspace has one once its service has opened.
type Record struct {
	Members int `json:"members"`
	Users   int `json:"users"`
	Nodes   int `json:"nodes"`
	Port    int `json:"port"`
	// HasApp: the sandbox deploys an app. AppDir is its folder, "" if it has none.
	HasApp bool   `json:"has_app"`
	AppDir string `json:"app_dir,omitempty"`
	// AppHash is of the app that the sandbox deployed last, "" if that is not known.
	AppHash string `json:"app_hash,omitempty"`
	// Builtin names the built-in application that the service opened with, "" for none.
	Builtin string `json:"builtin,omitempty"`
	// AcceptsAll: the service began with a constitution that needs no votes.
	AcceptsAll bool `json:"accepts_all,omitempty"`
	// HasSafeDefaults is the option with which the service began.
	HasSafeDefaults bool `json:"safe_defaults,omitempty"`
	// MaxBody, HTTP2 and Web are the options of the latest start. Nodes that join share them.
	MaxBody string `json:"max_body_size,omitempty"`
	HTTP2   bool   `json:"http2,omitempty"`
	Web     Web    `json:"web,omitzero"`
}

// Web has the settings with which a web page is developed against a sandbox.
type Web struct {
	Origins    []string `json:"origins,omitempty"` // of the pages that may call the nodes
	Issuer     string   `json:"issuer,omitempty"`  // the name of the test issuer, "" for none
	IssuerPort int      `json:"issuer_port,omitempty"`
	// IssuerUsers get tokens beside the user who runs the sandbox.
	IssuerUsers []string `json:"issuer_users,omitempty"`
}

// ReadRecord returns the record of a workspace, or says that it has no service.
func ReadRecord(workspace string) (*Record, error) {
	name := filepath.Join(workspace, commonDir, recordFile)
	text, err := textfile.ReadBounded(name, textfile.MaxTextSize)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%s has no service to resume: start one without --resume, or name another --workspace", workspace)
	} else if err != nil {
		return nil, err
	}
	r := new(Record)
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

// recordApp writes the record, with the app that is deployed. nil is none, or an unknown one.
func (s *Sandbox) recordApp(deployed *bundle.Bundle) (err error) {
	r := s.record
	if r == nil {
		return nil
	}
	r.Port, r.HasApp, r.AppDir, r.AppHash = s.opts.Port, s.app != nil, "", ""
	r.MaxBody, r.HTTP2, r.Web = s.opts.MaxBody, s.opts.HTTP2, s.opts.Web
	if deployed != nil {
		r.AppHash = deployed.Hash()
	}
	if s.opts.AppDir != "" {
		if r.AppDir, err = filepath.Abs(s.opts.AppDir); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return s.replaceCommonFile(recordFile, append(text, '\n'))
}

func (s *Sandbox) replaceCommonFile(name string, content []byte) error {
	return atomicfile.Write(s.commonPath(name), bytes.NewReader(content),
		atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}

// writeAuthority writes the certificate of the service's authority, or says that there is none.
func (s *Sandbox) writeAuthority(ctx context.Context) error {
	c, err := s.ClientAt(s.nodes[0])
	if err != nil {
		return err
	}
	defer c.Close()
	var network nodeapi.Network
	if err := c.GetJSON(ctx, nodeapi.NetworkPath, &network); err != nil {
		return err
	}
	if network.Authority != "" {
		return s.replaceCommonFile(authorityFile, []byte(network.Authority))
	}
	s.opts.Progress("there is no %s, since members have not voted %s: clients need the new service_cert.pem after each --resume", authorityFile, setAuthority)
	return os.RemoveAll(s.commonPath(authorityFile))
}

// HasConstitution reports whether the service of a workspace began with these texts.
func HasConstitution(workspace string, texts []string) bool {
	path := func(i int) string { return filepath.Join(workspace, commonDir, constitutionFile(i)) }
	for i, want := range texts {
		if got, _ := textfile.ReadBounded(path(i), len(want)); string(got) != want {
			return false
		}
	}
	return !fileExists(path(len(texts)))
}

func constitutionFile(i int) string { return fmt.Sprintf("constitution%d.js", i) }
