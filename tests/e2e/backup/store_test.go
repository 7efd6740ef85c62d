//go:build integration

package backup

import (
	"bytes"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"concordat/tests/fixture"
)

// Keys of the store. The secret must never be seen anywhere.
const (
	storeID     = "operator"
	storeSecret = "a-secret-that-nobody-may-print"
	bucketName  = "backups"
)

// s3Store is the S3-compatible server, a process, with a TLS proxy before it. The proxy can trigger
// events at a moment that a test chooses.
type s3Store struct {
	*minio.Client
	server       string                  // its address
	upstream     atomic.Pointer[url.URL] // the server after the proxy
	proxyAddress string                  // the address of the proxy
	ca           string                  // file with the proxy's certificate
	// onStored, if set, is called after each object that the store accepted.
	onStored atomic.Pointer[func(count int)]
	count    atomic.Int32
}

func newStore(t *testing.T) *s3Store {
	t.Helper()
	s := &s3Store{server: startServer(t)}
	at := s.setUpstream(t, s.server)
	proxy := &httputil.ReverseProxy{
		// the signature covers the host
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(s.upstream.Load())
			r.Out.Host = r.In.Host
		},
		ModifyResponse: s.observeResponse,
	}
	front := httptest.NewTLSServer(proxy)
	t.Cleanup(front.Close)
	s.proxyAddress, s.ca = front.URL, filepath.Join(t.TempDir(), "store_ca.pem")
	fixture.Write(t, s.ca, pem.EncodeToMemory(&pem.Block{
		Type: "CERTIFICATE", Bytes: front.Certificate().Raw,
	}))
	s.Client = fixture.Must(minio.New(at.Host, &minio.Options{
		Creds: credentials.NewStaticV4(storeID, storeSecret, ""),
	}))(t)
	fixture.Check(t, s.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}))
	return s
}

func (s *s3Store) observeResponse(r *http.Response) error {
	if r.Request.Method == http.MethodPut && r.StatusCode == http.StatusOK {
		count := int(s.count.Add(1))
		if then := s.onStored.Load(); then != nil {
			(*then)(count)
		}
	}
	return nil
}

// target returns a backup in the store's bucket, over TLS.
func (s *s3Store) target(prefix string) backupTarget {
	return backupTarget{
		"s3://" + bucketName + "/" + prefix, []string{
			"--s3-endpoint", s.proxyAddress, "--s3-ca", s.ca,
		},
		[]string{"AWS_ACCESS_KEY_ID=" + storeID, "AWS_SECRET_ACCESS_KEY=" + storeSecret},
	}
}

func (s *s3Store) read(t *testing.T, name string) []byte {
	t.Helper()
	o := fixture.Must(s.GetObject(t.Context(), bucketName, name, minio.GetObjectOptions{}))(t)
	defer o.Close()
	return fixture.Must(io.ReadAll(o))(t)
}

func (s *s3Store) overwrite(t *testing.T, name string, content []byte) {
	t.Helper()
	fixture.Must(s.PutObject(t.Context(), bucketName, name, bytes.NewReader(content),
		int64(len(content)), minio.PutObjectOptions{}))(t)
}

func (s *s3Store) setUpstream(t *testing.T, server string) *url.URL {
	t.Helper()
	at := fixture.Must(url.Parse(server))(t)
	s.upstream.Store(at)
	return at
}
