package backup

import (
	"bufio"
	"bytes"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"concordat/tests/fixture"
	"concordat/tests/service"
)

// Keys of the store. The secret must never be seen anywhere.
const (
	storeID     = "operator"
	storeSecret = "a-secret-that-nobody-may-print"
	bucketName  = "backups"
)

// store is the S3-compatible server, a process, with a TLS proxy before it. The proxy can trigger
// events at a moment that a test chooses.
type store struct {
	*minio.Client
	server string                  // its address
	behind atomic.Pointer[url.URL] // the server after the proxy
	front  string                  // the address of the proxy
	ca     string                  // file with the proxy's certificate
	// stored, if set, is called after each object that the store accepted.
	stored atomic.Pointer[func(count int)]
	count  atomic.Int32
}

func newStore(t *testing.T) *store {
	t.Helper()
	s := &store{server: startServer(t)}
	at := s.stand(t, s.server)
	proxy := &httputil.ReverseProxy{
		// the signature covers the host
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(s.behind.Load())
			r.Out.Host = r.In.Host
		},
		ModifyResponse: s.answered,
	}
	front := httptest.NewTLSServer(proxy)
	t.Cleanup(front.Close)
	s.front, s.ca = front.URL, filepath.Join(t.TempDir(), "store_ca.pem")
	fixture.Write(t, s.ca, pem.EncodeToMemory(&pem.Block{
		Type: "CERTIFICATE", Bytes: front.Certificate().Raw,
	}))
	s.Client = fixture.Must(minio.New(at.Host, &minio.Options{
		Creds: credentials.NewStaticV4(storeID, storeSecret, ""),
	}))(t)
	fixture.Check(t, s.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}))
	return s
}

func (s *store) answered(r *http.Response) error {
	if r.Request.Method == http.MethodPut && r.StatusCode == http.StatusOK {
		count := int(s.count.Add(1))
		if then := s.stored.Load(); then != nil {
			(*then)(count)
		}
	}
	return nil
}

// binary is the server's program, which is built once.
var binary string

func build(t *testing.T) {
	t.Helper()
	if binary != "" {
		return
	}
	to := filepath.Join(service.Lasting(t).TempDir(), "s3server")
	c := exec.Command("go", "build", "-o", to, ".")
	c.Dir = filepath.Join(fixture.Root(t), "tests", "s3server")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	binary = to
}

// startServer runs the server until the test ends.
func startServer(t *testing.T) string {
	t.Helper()
	build(t)
	server := exec.Command(binary)
	server.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+storeID,
		"AWS_SECRET_ACCESS_KEY="+storeSecret)
	life := fixture.Must(server.StdinPipe())(t) // the server ends when it is closed
	out := fixture.Must(server.StdoutPipe())(t)
	fixture.Check(t, server.Start())
	t.Cleanup(func() { _, _ = life.Close(), server.Wait() })
	return strings.TrimSpace(fixture.Must(bufio.NewReader(out).ReadString('\n'))(t)) // its address
}

// place returns a backup in the store's bucket, over TLS.
func (s *store) place(prefix string) place {
	return place{
		"s3://" + bucketName + "/" + prefix, []string{"--s3-endpoint", s.front, "--s3-ca", s.ca},
		[]string{"AWS_ACCESS_KEY_ID=" + storeID, "AWS_SECRET_ACCESS_KEY=" + storeSecret},
	}
}

func (s *store) read(t *testing.T, name string) []byte {
	t.Helper()
	o := fixture.Must(s.GetObject(t.Context(), bucketName, name, minio.GetObjectOptions{}))(t)
	defer o.Close()
	return fixture.Must(io.ReadAll(o))(t)
}

func (s *store) overwrite(t *testing.T, name string, content []byte) {
	t.Helper()
	fixture.Must(s.PutObject(t.Context(), bucketName, name, bytes.NewReader(content),
		int64(len(content)), minio.PutObjectOptions{}))(t)
}

func (s *store) stand(t *testing.T, server string) *url.URL {
	t.Helper()
	at := fixture.Must(url.Parse(server))(t)
	s.behind.Store(at)
	return at
}
