package backup

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"concordat/tests/fixture"
)

func TestARunFindsALostChunk(t *testing.T) {
	s := serviceNamed(t, "owner_p256")
	_, names := s.copyFirstChunks(t, 99)
	for i, want := range []string{"entries 1 to 2", "entries 3 to 7"} {
		to := Dir(t.TempDir())
		fixture.Must(s.run(t, to))(t)
		file := to.objectPath(ledgerFolder + "/" + names[i])
		fixture.Check(t, os.Truncate(file, 9))
		fixture.Fails(t, fixture.Err(s.run(t, to)), "when they were copied")
		fixture.Check(t, os.Remove(file))
		_, err := s.run(t, to)
		fixture.Fails(t, err, ErrRefused)
		fixture.Fails(t, err, want)

		fixture.Check(t, os.Remove(to.objectPath(manifestName))) // as earlier releases advise
		fixture.Must(s.run(t, to))(t)
		fixture.Must(s.check(t, to).Verify(t.Context()))(t)
	}
}

func TestNoErrorShowsTheFileOfKeys(t *testing.T) {
	const begin = "[default]\naws_access_key_id = id\n"
	for text, want := range map[string]string{
		begin + "aws_secret_access_key hidden\n":    "line 3, column 1: want NAME = VALUE",
		begin + "aws_secret_access_key = `hidden\n": "want a line [PROFILE]",
		"[hidden\n":  "want a line [PROFILE]",
		"[hidden]\n": `no profile "default"`,
		begin + "aws_secret_acess_key = hidden\n":     "incomplete",
		begin + strings.Repeat("hidden", maxKeysFile): "is over",
	} {
		_, err := Open(Options{Endpoint: "http://127.0.0.1:1", KeysFile: fixture.Save(t, "keys", text)})
		if !fixture.ErrorContains(err, want) || fixture.ErrorContains(err, "hidden") {
			t.Errorf("%.70q: %v", text, err)
		}
	}
}

func TestAnObjectWithoutMetadataIsComparedByContent(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fixture.Contains(t, r.Header.Get("Authorization"), "Credential=named/")
		w.Header().Set("Last-Modified", time.Unix(0, 0).UTC().Format(http.TimeFormat))
		w.Header().Set("ETag", `"1"`)
		_, _ = io.WriteString(w, "same")
	}))
	defer server.Close()
	s := fixture.Must(Open(Options{
		Endpoint: server.URL, Region: "here", Bucket: "bucket", Profile: "p",
		KeysFile: fixture.Save(t, "keys",
			"\ufeff[profile p]\r\naws_access_key_id=named\r\naws_secret_access_key=s\r\n"),
	}))(t)
	fixture.Check(t, s.Put(t.Context(), "a", fixture.Save(t, "a", "same")))
	fixture.Fails(t, s.Put(t.Context(), "a", fixture.Save(t, "a", "else")), ErrRefused)
}
