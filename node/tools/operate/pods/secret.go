// Package pods has the two ends of an organisation's Secret in Kubernetes: what its folder writes
// into the Secret and the chart's values, and how a pod fills its volume from that Secret.
//
// It starts no goroutine.
package pods

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"regexp"
	"slices"

	"concordat/ledger/base/textfile"
	"concordat/node/attest/platform"
	"concordat/node/tools/govern/founding"
)

// The keys of the Secret. Each is an archive, since a key cannot name a file in a folder.
const (
	NodeKey     = "node.zip"
	FollowerKey = "follower.zip"
)

// Release names the objects of an organisation's Helm release.
type Release struct {
	Name      string `json:"release"`
	Namespace string `json:"namespace"`
	Domain    string `json:"cluster_domain"`
}

var (
	releaseName = regexp.MustCompile(`^[a-z]([a-z0-9-]{0,51}[a-z0-9])?$`)
	label       = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// Validate refuses names that Kubernetes or a certificate would. Its errors name the flags.
func (r Release) Validate() error {
	switch {
	case r.Namespace == "":
		return errors.New("say where the release goes: --namespace NAME")
	case !label.MatchString(r.Namespace):
		return fmt.Errorf("--namespace %.80q: want at most 63 lower-case letters, digits and hyphens", r.Namespace)
	case !releaseName.MatchString(r.Name):
		return fmt.Errorf("--release %.80q: want at most 53 lower-case letters, digits and hyphens, with a letter first", r.Name)
	}
	if hosts, err := founding.ParseBalancers("svc." + r.Domain); err != nil || len(hosts) != 1 {
		return fmt.Errorf("--cluster-domain %.80q: want a domain, as cluster.local", r.Domain)
	}
	return nil
}

// ServiceNames returns the names by which callers in the cluster reach the release's Service.
func (r Release) ServiceNames() []string {
	inNamespace := r.Name + "." + r.Namespace
	return []string{r.Name, inNamespace, inNamespace + ".svc", inNamespace + ".svc." + r.Domain}
}

// RenderSecret returns the manifest of the Secret. The same files give the same bytes.
func (r Release) RenderSecret(node, follower founding.Files) ([]byte, error) {
	forNode, errNode := pack(node)
	forFollower, errFollower := pack(follower)
	text := fmt.Appendf(nil, `# It has the private keys of your operator and your follower: keep it out of version control.
apiVersion: v1
kind: Secret
metadata:
  name: %q
  namespace: %q
type: Opaque
data:
  %s: %s
  %s: %s
`, r.Name, r.Namespace, NodeKey, base64.StdEncoding.EncodeToString(forNode),
		FollowerKey, base64.StdEncoding.EncodeToString(forFollower))
	if authority := follower[founding.AuthorityFile]; authority != nil { // for Prometheus
		text = fmt.Appendf(text, "  %s: %s\n", founding.AuthorityFile,
			base64.StdEncoding.EncodeToString(authority))
	}
	return text, errors.Join(errNode, errFollower)
}

// RenderValues returns the chart's values for an organisation's node. A pod reads the Secret only
// at its start, so the digest of its keys is an annotation, whose change replaces the pod.
func (r Release) RenderValues(organisation, keysDigest string, on platform.Kind,
	at founding.Addresses) []byte {
	split := func(address string) (host, port string) {
		host, port, _ = net.SplitHostPort(address) // the configuration is valid
		return host, port
	}
	rpcBind, peerBind := at.Binds()
	host, port := split(at.RPC)
	peerHost, peerPort := split(at.Peer)
	_, rpcBound := split(rpcBind)
	_, peerBound := split(peerBind)
	return fmt.Appendf(nil, `# Each export writes this file anew, so keep your own values in another.
organisation:
  name: %q
  secret: %[2]q
  release: %[2]q
  namespace: %q
  host: %q
  port: %s
  peerHost: %q
  peerPort: %s
platform: %s
ports:
  rpc: %s
  node: %s
podAnnotations:
  concordat/keys: %q
`, organisation, r.Name, r.Namespace, host, port, peerHost, peerPort, on, rpcBound, peerBound,
		keysDigest)
}

func pack(files founding.Files) ([]byte, error) {
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		entry, err := w.Create(name)
		if err == nil {
			_, err = entry.Write(files[name])
		}
		if err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return packed.Bytes(), err
}

const (
	// maxPackedBytes is the limit of Kubernetes for a Secret.
	maxPackedBytes   = 1 << 20
	maxUnpackedBytes = 16 << 20
)

// ReadPart reads one key of a mounted Secret.
func ReadPart(secretDir, key string) (founding.Files, error) {
	path := filepath.Join(secretDir, key)
	packed, err := textfile.ReadBounded(path, maxPackedBytes)
	if err != nil {
		return nil, fmt.Errorf("%w: mount the Secret that `concordat kubernetes export` wrote", err)
	}
	files, err := unpack(packed)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: run `concordat kubernetes export` again, and apply its Secret", path, err)
	}
	return files, nil
}

func unpack(packed []byte) (founding.Files, error) {
	r, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, err
	}
	files, left := founding.Files{}, int64(maxUnpackedBytes)
	for _, entry := range r.File {
		if !fs.ValidPath(entry.Name) || !filepath.IsLocal(entry.Name) || entry.Name == "." {
			return nil, fmt.Errorf("%.80q is no file below the folder", entry.Name)
		}
		content, err := entry.Open()
		if err != nil {
			return nil, err
		}
		files[entry.Name], err = io.ReadAll(io.LimitReader(content, left+1))
		if err = errors.Join(err, content.Close()); err != nil {
			return nil, err
		}
		if left -= int64(len(files[entry.Name])); left < 0 {
			return nil, fmt.Errorf("its files have over %d bytes", maxUnpackedBytes)
		}
	}
	return files, nil
}
