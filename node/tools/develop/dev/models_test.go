package dev

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"concordat/tests/fixture"
)

// fakeConsortium records its calls, and refuses files that say "bad".
type fakeConsortium struct{ calls []string }

func (v *fakeConsortium) MemberIDs() []string { return nil }

func (v *fakeConsortium) SetModel(_ context.Context, name string, file []byte,
	_ map[string]any) (string, error) {
	v.calls = append(v.calls, "set "+name+" "+string(file))
	if string(file) == "bad" {
		return "", errors.New("refused")
	}
	return "", nil
}

func (v *fakeConsortium) RemoveModel(_ context.Context, name, digest string) error {
	v.calls = append(v.calls, "remove "+name+" "+digest)
	return nil
}

func TestModelsFollowTheirFolder(t *testing.T) {
	dir, v := t.TempDir(), &fakeConsortium{}
	file := filepath.Join(dir, "a.onnx")
	fixture.Write(t, file, "1")
	fixture.Write(t, filepath.Join(dir, "notes.txt"), "no model")
	var said []string
	m := NewModels(dir, v, func(f string, args ...any) {
		said = append(said, fmt.Sprintf(f, args...))
	})
	look := func(want string) {
		t.Helper()
		m.Poll(t.Context())
		fixture.Equal(t, strings.Join(v.calls, ", "), want)
		v.calls = nil
	}
	digest := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	look("set a 1")
	look("")
	fixture.Write(t, file, "bad")
	look("")
	look("set a bad")
	look("")
	fixture.Equal(t, said[1], "model a is not changed: refused")
	fixture.Write(t, file, "1")
	look("")
	look("")
	fixture.Write(t, file, "22")
	look("")
	look("set a 22, remove a " + digest("1"))
	fixture.Check(t, os.Remove(file))
	look("")
	look("remove a " + digest("22"))
	look("")
}
