//go:build integration

package backup

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"

	"concordat/ledger/sealed"
	"concordat/tests/fixture"
)

// writeSealedModel writes a file of several blocks into a folder, and returns its name and bytes.
func writeSealedModel(t *testing.T, dir string) (string, []byte) {
	t.Helper()
	var file bytes.Buffer
	content := make([]byte, 2*sealed.BlockSize+1)
	w := fixture.Must(sealed.NewWriter(&file, rand.Reader, sha256.Sum256(content),
		int64(len(content))))(t)
	fixture.Must(w.Write(content))(t)
	name := fixture.Must(w.Key())(t).Name.String()
	fixture.Write(t, filepath.Join(dir, name), file.Bytes())
	return name, file.Bytes()
}

func TestModelsInABucket(t *testing.T) {
	s, models := newStore(t), t.TempDir()
	cert, from := recordedService(t)
	from = append(from, "--models", models)
	p := s.target("x")
	p.mustRun(t, "run", cert, from...)

	// The model comes without a new chunk, and is sent once.
	name, file := writeSealedModel(t, models)
	p.mustRun(t, "run", cert, from...)
	stored := s.count.Load()
	p.mustRun(t, "run", cert, from...)
	fixture.Equal(t, s.count.Load(), stored, "objects that were stored")

	s.overwrite(t, "x/models/"+name, file[:len(file)/2])
	p.mustRun(t, "verify", cert, "--repair-from", models)
	s.overwrite(t, "x/models/"+name, file[:len(file)/2])
	p.expectRefusal(t, 4, name, "verify", cert)
	p.expectRefusal(t, 4, name, "run", cert, from...)
	p.expectRefusal(t, 4, "go on without the model", "restore", cert, t.TempDir())
	fixture.Check(t, s.RemoveObject(t.Context(), bucketName, "x/models/"+name,
		minio.RemoveObjectOptions{}))
	p.expectRefusal(t, 4, "its file is missing", "restore", cert, t.TempDir())

	p.mustRun(t, "run", cert, from...)
	to := t.TempDir()
	p.mustRun(t, "restore", cert, to)
	fixture.SlicesEqual(t, fixture.File(t, filepath.Join(to, "models", name)), file,
		"the restored file is another one")
}
