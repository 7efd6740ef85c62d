//go:build integration

package dev

import (
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// sealedNoteModule answers with the note before.
const sealedNoteModule = `export function put({ params, body }) {
  const notes = concordat.erasure.table("sealed"), old = notes.get(params.id);
  notes.set(params.id, body.arrayBuffer());
  return { body: old ?? "none" };
}`

func TestErasureBeginsWithItsFirstUseAndOutlastsAResume(t *testing.T) {
	t.Parallel()
	dir, binary := t.TempDir(), service.Binary(t)
	w := &devSession{T: t, app: filepath.Join(dir, "app"), workspace: filepath.Join(dir, "workspace")}
	fixture.Check(t, os.CopyFS(w.app, os.DirFS("../../../node/tools/develop/dev/sourcemap/testdata/shop")))
	w.writeSource("dist/app.json", endpoints)
	w.writeSource("dist/src/note.js", noteModule("plain"))
	authority := func() []byte { return fixture.File(t, w.workspace, "sandbox_common", "ca_cert.pem") }
	w.launch(binary, w.app, "--http-port", "0")
	w.connect(authority)
	fixture.Equal(t, fixture.Must(w.user.Keyring(t.Context()))(t).Enabled, false)

	w.writeSource("dist/src/note.js", sealedNoteModule)
	w.waitMatch(`note\.js: deployed in `)
	w.commitNote("one", "none")
	w.kill()
	w.launch(binary, "--resume")
	w.connect(authority)
	w.commitNote("two", "one")
	w.kill()
}
