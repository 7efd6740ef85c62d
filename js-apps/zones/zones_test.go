package zones

import (
	"bytes"
	"encoding/base64"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"concordat/tests/fixture"
)

var from = flag.String("from", "", "write zones.txt from this folder of TZif files")

const notice = " of IANA's time zone database, which is in the public domain. Generated.\n"

// generate returns the database of a folder of TZif files, in which tzdata.zi names the version.
func generate(t *testing.T, folder fs.FS) string {
	var files []string
	names := map[string]string{}
	fixture.Check(t, fs.WalkDir(folder, ".", func(name string, _ fs.DirEntry, err error) error {
		content, _ := fs.ReadFile(folder, name) // a folder has none
		if bytes.HasPrefix(content, []byte("TZif")) && name != "Factory" {
			file := base64.StdEncoding.EncodeToString(content)
			if names[file] == "" {
				files = append(files, file)
			}
			names[file] += " " + name
		}
		return err
	}))
	version, _, _ := strings.Cut(string(fixture.Must(fs.ReadFile(folder, "tzdata.zi"))(t)), "\n")
	for i, file := range files {
		files[i] += names[file] + "\n"
	}
	return version + notice + strings.Join(files, "")
}

// To update the database, unpack the newest package tzdata of PyPI, and run this test with
// -from PATH/tzdata/zoneinfo. Then name the version in docs/spec/time.md.
func TestTheDatabaseIsAsItsGeneratorWritesIt(t *testing.T) {
	if *from != "" {
		database = generate(t, os.DirFS(*from))
		fixture.Write(t, "zones.txt", database)
	}
	version, lines, _ := strings.Cut(database, notice)
	folder := fstest.MapFS{"tzdata.zi": {Data: []byte(version)}}
	for line := range strings.Lines(lines) {
		words := strings.Fields(line)
		for _, name := range words[1:] {
			data := fixture.Must(base64.StdEncoding.DecodeString(words[0]))(t)
			folder[name] = &fstest.MapFile{Data: data}
			fixture.Equal(t, fixture.Must(Load(strings.ToUpper(name)))(t).String(), name)
		}
	}
	fixture.Equal(t, generate(t, folder) == database, true)
	fixture.Contains(t, fixture.File(t, fixture.Root(t), "docs/spec/time.md"), strings.TrimPrefix(version, "# "))
}

func TestOffsets(t *testing.T) {
	for want, name := range map[string]string{
		"2026-03-29T01:59:59+01:00": "Europe/Zurich", "2026-03-29T03:00:00+02:00": "Europe/Zurich",
		"2026-10-25T02:59:59+02:00": "Europe/Zurich", "2026-10-25T02:00:00+01:00": "Europe/Zurich",
		"1975-07-01T00:00:00+01:00": "Europe/Zurich", "2150-07-01T00:00:00-04:00": "US/Eastern",
		"2026-01-01T00:00:00+05:45": "Asia/Kathmandu", "2026-01-01T00:00:00Z": "UTC",
	} {
		at := fixture.Must(time.Parse(time.RFC3339, want))(t)
		fixture.Equal(t, at.In(fixture.Must(Load(name))(t)).Format(time.RFC3339), want)
	}
}

func TestNoZoneComesFromTheHost(t *testing.T) {
	_, lines, _ := strings.Cut(database, notice)
	file := fixture.Save(t, "Planted", fixture.Must(base64.StdEncoding.DecodeString(strings.Fields(lines)[0]))(t))
	t.Setenv("ZONEINFO", filepath.Dir(file))
	fixture.Must(time.LoadLocation("Planted"))(t)
	for _, name := range []string{"Planted", file, "", "Local", "Europe", "Europe/Zurich ", "version"} {
		fixture.Fails(t, fixture.Err(Load(name)), ErrUnknown)
	}
}
