// Command image writes the container image of concordat: an OCI layout with one image for each
// architecture. The same programs and the same time give the same bytes, so everybody can build the
// image again and compare its digest.
//
// There is no base image. The image holds the programs, the roots by which they recognise servers
// of the public web, and a user without rights. It has no shell.
package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"concordat/node/deploy/roots"
)

// userID owns /data, and the program runs as it. 65532 is what images without a shell usually take.
const userID = 65532

func main() {
	out := flag.String("out", "", "folder for the OCI layout, which must not exist")
	version := flag.String("version", "", "name of the image in the layout")
	seconds := flag.Int64("time", 0, "time of all files, in Unix seconds")
	sgx := flag.String("sgx", "", "folder with a signed enclave, EGo and their libraries")
	simulation := flag.Bool("simulation", false, "run that enclave in EGo's simulation")
	flag.Parse()
	v, err := defaultVariant, error(nil)
	if *sgx != "" {
		v, err = sgxVariant(os.DirFS(*sgx), *simulation)
	}
	exitOnError(err)
	digest, err := writeLayout(*out, *version, time.Unix(*seconds, 0).UTC(), v, flag.Args())
	exitOnError(err)
	fmt.Println(digest)
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// imageVariant is what an image runs, and the files that it has beside the programs.
type imageVariant struct {
	entrypoint, cmd, env []string
	files                []layerFile
}

var defaultVariant = imageVariant{
	entrypoint: []string{"/usr/bin/concordat"},
	cmd:        []string{"node", "--config", "/etc/concordat/config.json"},
}

// writeLayout writes the layout and returns the digest of the image for all architectures. Programs
// are given as ARCHITECTURE=FOLDER.
func writeLayout(out, version string, at time.Time, v imageVariant,
	programs []string) (string, error) {
	if out == "" || version == "" || len(programs) == 0 {
		return "", errors.New("want --out DIR --version NAME and ARCHITECTURE=FOLDER of the programs")
	}
	base, err := packLayer(at, mergeFiles(baseFiles(), v.files))
	if err != nil {
		return "", err
	}
	all := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, p := range programs {
		arch, dir, _ := strings.Cut(p, "=")
		files, err := programFiles(dir)
		if err != nil {
			return "", err
		}
		image, err := buildImage(arch, version, at, v, base, files)
		if err != nil {
			return "", err
		}
		all = mutate.AppendManifests(all, mutate.IndexAddendum{
			Add:        image,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	digest, err := all.Digest()
	if err != nil {
		return "", err
	}
	named := mutate.AppendManifests(mutate.IndexMediaType(empty.Index, types.OCIImageIndex),
		mutate.IndexAddendum{Add: all, Descriptor: v1.Descriptor{
			Annotations: map[string]string{"org.opencontainers.image.ref.name": version},
		}})
	_, err = layout.Write(out, named)
	return digest.String(), err
}

// buildImage returns the image for one architecture.
func buildImage(arch, version string, at time.Time, v imageVariant, base v1.Layer,
	programs []layerFile) (v1.Image, error) {
	top, err := packLayer(at, programs)
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1),
		types.OCIConfigJSON)
	if image, err = mutate.AppendLayers(image, base, top); err != nil {
		return nil, err
	}
	c, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	c = c.DeepCopy()
	c.Architecture, c.OS, c.Created, c.History = arch, "linux", v1.Time{Time: at}, nil
	c.Config = v1.Config{
		User: fmt.Sprintf("%d:%d", userID, userID), WorkingDir: "/data", StopSignal: "SIGTERM",
		Entrypoint: v.entrypoint, Cmd: v.cmd,
		Env: append([]string{"PATH=/usr/bin", "SSL_CERT_FILE=" + caBundlePath}, v.env...),
		Labels: map[string]string{
			"org.opencontainers.image.title":    "concordat",
			"org.opencontainers.image.version":  version,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	return mutate.ConfigFile(image, c)
}

// layerFile is a file of a layer. A name that ends with a slash is a folder.
type layerFile struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// programFiles returns the programs of a folder, in /usr/bin.
func programFiles(dir string) ([]layerFile, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := []layerFile{{name: "usr/", mode: 0o755}, {name: "usr/bin/", mode: 0o755}}
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		files = append(files, layerFile{name: "usr/bin/" + e.Name(), mode: 0o755, data: data})
	}
	return files, nil
}

// mergeFiles adds files to a list, except those whose names it has.
func mergeFiles(list, more []layerFile) []layerFile {
	for _, f := range more {
		if !slices.ContainsFunc(list, func(have layerFile) bool { return have.name == f.name }) {
			list = append(list, f)
		}
	}
	return list
}

const caBundlePath = "/etc/ssl/certs/ca-certificates.crt"

// baseFiles returns what all architectures share.
func baseFiles() []layerFile {
	passwd := fmt.Sprintf("root:x:0:0::/:\nconcordat:x:%d:%d::/data:\n", userID, userID)
	group := fmt.Sprintf("root:x:0:\nconcordat:x:%d:\n", userID)
	return []layerFile{
		{name: "data/", mode: 0o750, owner: userID},
		{name: "etc/", mode: 0o755},
		{name: "etc/group", mode: 0o644, data: []byte(group)},
		{name: "etc/passwd", mode: 0o644, data: []byte(passwd)},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: caBundlePath[1:], mode: 0o644, data: roots.PEM()},
		{name: "tmp/", mode: 0o1777},
	}
}

// packLayer packs files. They all have the same time, because nothing else may depend on when and
// where the image is built.
func packLayer(at time.Time, files []layerFile) (v1.Layer, error) {
	var packed bytes.Buffer
	w := tar.NewWriter(&packed)
	for _, f := range files {
		h := &tar.Header{
			Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.data)),
			ModTime: at, Typeflag: tar.TypeReg, Format: tar.FormatPAX,
		}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(packed.Bytes())), nil
	}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressionLevel(gzip.BestCompression),
		tarball.WithCompressedCaching)
}
