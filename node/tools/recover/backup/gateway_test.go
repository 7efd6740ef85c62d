package backup

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"concordat/tests/fixture"
)

func TestGateway(t *testing.T) {
	recorded, dir := fixture.Dir(t, "ccf-services", "solo_js"), t.TempDir()
	var failures []error
	g := NewGateway(Dir(dir), func(err error) { failures = append(failures, err) })
	request := func(method, path, byteRange string, want int) *httptest.ResponseRecorder {
		t.Helper()
		r, w := httptest.NewRequest(method, path, nil), httptest.NewRecorder()
		r.Header.Set("Range", byteRange)
		g.ServeHTTP(w, r)
		fixture.Equal(t, w.Code, want, method, path, byteRange)
		return w
	}
	fixture.Equal(t, request("GET", "/ledger/", "", 200).Body.String(), "", "before the first run")

	j := &Job{
		From: fixture.Must(OpenFolders([]string{filepath.Join(recorded, "ledger")}, nil))(t),
		To:   Dir(dir), Staging: t.TempDir(),
		ServiceCert: fixture.File(t, recorded, "common", "service_cert.pem"),
	}
	fixture.Must(j.Run(t.Context()))(t)
	want, names := "", fixture.Must(listChunks(t.Context(), Dir(dir)))(t)
	for _, n := range names {
		want += fmt.Sprintln(n, len(fixture.File(t, dir, "ledger", n.String())))
	}
	fixture.Write(t, filepath.Join(dir, "ledger", "ledger_900000-900001.committed"), "of a run that died")
	fixture.Write(t, filepath.Join(dir, "ledger", "notes"), "private")
	fixture.Equal(t, request("GET", "/ledger/", "", 200).Body.String(), want)

	path := "/ledger/" + names[0].String()
	content := string(fixture.File(t, dir, path))
	fixture.Equal(t, request("GET", path, "", 200).Body.String(), content)
	part := request("GET", path, "bytes=8-19", 206)
	fixture.Equal(t, part.Body.String(), content[8:20])
	fixture.Equal(t, part.Header().Get("Content-Range"), fmt.Sprint("bytes 8-19/", len(content)))
	fixture.Equal(t, request("GET", path, "bytes=8-99999999", 206).Body.String(), content[8:])
	request("GET", path, "bytes=99999998-99999999", 416)
	for _, bad := range []string{"bytes=9-8", "bytes=-5", "bytes=-5-3", "bytes=0-1,4-5", "x"} {
		request("GET", path, bad, 400)
	}
	fixture.Check(t, os.Symlink("notes", filepath.Join(dir, "ledger", "ledger_7-7.committed")))
	for _, other := range []string{
		"/backup.json", "/ledger/notes", "/ledger/..%2Fbackup.json", "/ledger/ledger_7-7.committed",
	} {
		request("GET", other, "", 404)
	}
	request("PUT", path, "", 405)
	request("DELETE", path, "", 405)

	fixture.Write(t, filepath.Join(dir, manifestName), "damage")
	fixture.Contains(t, request("GET", "/ledger/", "", 200).Body.String(), want)
	fixture.Equal(t, len(failures), 1, "errors of the store")
	fixture.Check(t, os.RemoveAll(filepath.Join(dir, "ledger")))
	fixture.Write(t, filepath.Join(dir, "ledger"), "no folder")
	request("GET", "/ledger/", "", http.StatusBadGateway)
}
