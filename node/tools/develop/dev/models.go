package dev

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/js-apps/onnx/pack"
	"concordat/ledger/base/escape"
	"concordat/ledger/base/foreign"
	"concordat/node/client"
)

// Consortium votes models in and out.
type Consortium interface {
	SetModel(ctx context.Context, name string, file []byte, terms map[string]any) (string, error)
	RemoveModel(ctx context.Context, name, digest string) error
	MemberIDs() []string
}

// Models keeps the models of a service equal to the ONNX files of a folder. One goroutine uses it.
type Models struct {
	dir        string
	consortium Consortium
	remark     func(format string, args ...any)

	// All three are by the model's name.
	seen     map[string]string // the stamps of the last poll
	handled  map[string]string // the stamps of the files that were last deployed or refused
	deployed map[string]string // digests
}

// NewModels watches a folder, which need not exist. The first Poll deploys its files.
func NewModels(dir string, consortium Consortium, remark func(string, ...any)) *Models {
	return &Models{
		dir, consortium, remark, modelStamps(dir), map[string]string{}, map[string]string{},
	}
}

// Adopt takes the versions that answer in a resumed service for those that the files replace.
func (m *Models) Adopt(versions []client.Model) {
	for _, v := range versions {
		if v.Default && v.Ready && m.seen[v.Name] != "" {
			m.deployed[v.Name] = v.Digest
		}
	}
}

// modelStamps identifies the state of each ONNX file of a folder.
func modelStamps(dir string) map[string]string {
	stamps := map[string]string{}
	files, _ := foreign.ReadDir(dir) // a folder that cannot be read has no models
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ".onnx")
		if info, err := os.Stat(filepath.Join(dir, f.Name())); ok && err == nil {
			stamps[name] = fmt.Sprint(info.Size(), info.ModTime().UnixNano())
		}
	}
	return stamps
}

// Poll deploys files that changed, and removes the models of files that are gone. It waits until
// the folder is the same in two polls, since a program may still be writing.
func (m *Models) Poll(ctx context.Context) {
	before := m.seen
	if m.seen = modelStamps(m.dir); !maps.Equal(before, m.seen) {
		return
	}
	names := maps.Clone(m.handled)
	maps.Copy(names, m.seen)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if m.seen[name] == m.handled[name] {
			continue
		}
		if err := m.syncModel(ctx, name); err != nil && ctx.Err() == nil {
			m.remark("model %s is not changed: %s", escape.Line(name), escape.Line(err.Error()))
		}
	}
	m.handled = m.seen
}

// syncModel deploys the file of a model if it has one, and then removes the version before it.
func (m *Models) syncModel(ctx context.Context, name string) (err error) {
	old, now := m.deployed[name], ""
	if m.seen[name] != "" {
		if now, err = m.deployModel(ctx, name); err != nil {
			return err
		}
	}
	if m.deployed[name] = now; old == "" || old == now {
		return nil
	}
	if err = m.consortium.RemoveModel(ctx, name, old); err == nil && now == "" {
		m.remark("model %s is removed", name)
	}
	return err
}

// deployModel admits all users and members and the application, and lets all members read the
// tensors.
func (m *Models) deployModel(ctx context.Context, name string) (digest string, err error) {
	file, err := readModel(filepath.Join(m.dir, name+".onnx"))
	if err != nil {
		return "", err
	}
	if digest = fmt.Sprintf("%x", sha256.Sum256(file)); digest == m.deployed[name] {
		return digest, nil
	}
	_, err = m.consortium.SetModel(ctx, name, file, map[string]any{
		"licence": "for development", "all_users": true, "all_members": true, "app": true,
		"record": "tensors", "auditors": m.consortium.MemberIDs(),
	})
	if err == nil {
		m.remark("model %s answers in version %s", name, digest)
	}
	return digest, err
}

// readModel returns a model with its external data as one file.
func readModel(name string) ([]byte, error) {
	f, err := pack.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	file := make([]byte, f.Size())
	_, err = io.ReadFull(f, file)
	return file, err
}
