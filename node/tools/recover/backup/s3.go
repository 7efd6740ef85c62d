// s3.go keeps backups in buckets of S3-compatible stores. Only the files s3*.go and
// credentials.go import the client library.

package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"

	"concordat/ledger/base/dial"
	"concordat/ledger/base/foreign"
)

// Keys are the credentials for a store. They are never part of an error.
type Keys struct {
	ID, Secret, Token string
}

// Options name a bucket.
type Options struct {
	// Endpoint is the store's address, https://HOST[:PORT]. Plain http is only allowed for a store
	// on this machine, because requests are signed but responses are not.
	Endpoint string
	Region   string
	Bucket   string
	Prefix   string // of the names of all objects
	CA       []byte // PEM certificates to trust instead of the system's
	Keys     Keys
	// KeysFile is a file of credentials in the format of AWS's tools, used if Keys is empty.
	KeysFile, Profile string
	// VirtualHosted puts the bucket into the host's name, and not into the path.
	VirtualHosted bool
	// IdleTimeout is how long a request may wait without a byte sent or received. 0 means
	// DefaultIdleTimeout.
	IdleTimeout time.Duration
	// PartSize, unless 0, has every larger object sent in parts of this size, at least 5 MiB.
	PartSize int64
	// SoftDelete is how long the store keeps a deleted version. Nil means the vendor's default.
	SoftDelete *time.Duration
}

// Bucket is a Store in a bucket, or in the objects in it with some prefix.
type Bucket struct {
	client         *minio.Client
	bucket, prefix string
	// These are as in Options.
	partSize   int64
	region     string
	softDelete *time.Duration
	// direct sends the requests that client cannot, and isGoogle says that they are needed.
	direct   *http.Client
	isGoogle *atomic.Bool
	// claimed has, during a run, the versions of the objects that it replaces.
	claimed map[string]objectVersion
}

const (
	// DefaultIdleTimeout gives a store enough time to process the largest object.
	DefaultIdleTimeout = 2 * time.Minute
	// sumKey is the metadata key for the digest of an object's content.
	sumKey = "Concordat-Sha256"
	// maxAttempts is the number of attempts for a request, over some seconds. If a run fails, the
	// next one continues it.
	maxAttempts = 5
)

// Open makes a Store in a bucket. The bucket must exist. Open sends nothing yet.
func Open(o Options) (*Bucket, error) {
	u, err := url.Parse(o.Endpoint)
	if err != nil || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return nil, fmt.Errorf("the store's address %q: want https://HOST:PORT",
			redactURL(u, o.Endpoint))
	}
	if !isProtected(u) {
		return nil, fmt.Errorf("the store's address %s: want https; http is for stores on this machine only", o.Endpoint)
	}
	transport, err := newTransport(o.CA, cmp.Or(o.IdleTimeout, DefaultIdleTimeout))
	if err != nil {
		return nil, err
	}
	cred, err := o.loadCredentials()
	if err != nil {
		return nil, err
	}
	lookup := minio.BucketLookupAuto
	if o.VirtualHosted {
		lookup = minio.BucketLookupDNS
	}
	isGoogle := new(atomic.Bool)
	transport = googleDetector{transport, isGoogle}
	c, err := minio.New(u.Host, &minio.Options{
		Creds: cred, Secure: u.Scheme == "https", Region: o.Region,
		Transport: transport, MaxRetries: maxAttempts, BucketLookup: lookup,
	})
	if err != nil {
		return nil, fmt.Errorf("the store at %s: %w", u.Host, err)
	}
	return &Bucket{
		client: c, bucket: o.Bucket, prefix: asFolder(o.Prefix), partSize: o.PartSize,
		region: o.Region, softDelete: o.SoftDelete, direct: newDirectClient(transport),
		isGoogle: isGoogle,
	}, nil
}

// newDirectClient follows no redirect, which could take a signed request to another host.
func newDirectClient(transport http.RoundTripper) *http.Client {
	return &http.Client{
		Transport: transport,
		CheckRedirect: func(*http.Request, []*http.Request) error {
			return http.ErrUseLastResponse
		},
	}
}

// asFolder returns a prefix that is empty, or ends with its only slash at either end.
func asFolder(prefix string) string {
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	return prefix
}

// redactURL returns an address without a possible password.
func redactURL(u *url.URL, text string) string {
	if u == nil || strings.Contains(text, "@") {
		return "…"
	}
	return text
}

// isProtected reports whether the way to a store has TLS, or stays on this machine.
func isProtected(u *url.URL) bool {
	isLoopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	return u.Scheme == "https" || u.Scheme == "http" && isLoopback
}

// certErrorTransport is a transport that changes errors about a certificate into a form that the
// client library knows, so that it does not try again.
type certErrorTransport struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t certErrorTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	a, err := t.RoundTripper.RoundTrip(r)
	var bad *tls.CertificateVerificationError
	if errors.As(err, &bad) {
		return nil, bad.Err
	}
	return a, err
}

// idleTimeoutConn is a connection that ends when it is idle for too long. Otherwise a nightly run
// could wait for ever and block the next ones, without anyone noticing it.
type idleTimeoutConn struct {
	net.Conn
	idleTimeout time.Duration
}

// Read implements net.Conn.
func (c idleTimeoutConn) Read(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// Write implements net.Conn. While a request is sent, its response may take longer.
func (c idleTimeoutConn) Write(b []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.idleTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func newTransport(ca []byte, idleTimeout time.Duration) (http.RoundTripper, error) {
	t := dial.NewTransport()
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial.Context(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return idleTimeoutConn{c, idleTimeout}, nil
	}
	t.DisableCompression = true // objects are as they are
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	if len(ca) > 0 {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca) {
			return nil, errors.New("the certificates of the store's authority: no PEM certificate found")
		}
	}
	return certErrorTransport{t}, nil
}

// wrapError adds the name and the cause to an error.
func (s *Bucket) wrapError(name string, err error) error {
	if err == nil {
		return nil
	}
	where := "s3://" + s.bucket + "/" + s.prefix + name
	switch code := minio.ToErrorResponse(err).Code; code {
	case minio.NoSuchKey, "NotFound":
		return fmt.Errorf("%s: %w", where, ErrNotFound)
	case minio.NoSuchBucket:
		return fmt.Errorf("%s: there is no such bucket: make it first, with versions or retention as your rules ask", where)
	case minio.AccessDenied, "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return fmt.Errorf("%s: the store refuses these credentials (%s)", where, code)
	}
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		return fmt.Errorf("%s: %w: name its authority's certificate with --s3-ca", where, err)
	}
	return fmt.Errorf("%s: %w", where, err)
}

// Put implements backup.Store.
func (s *Bucket) Put(ctx context.Context, name, file string) error {
	return s.putFile(ctx, name, file, false)
}

// Overwrite implements backup.Store.
func (s *Bucket) Overwrite(ctx context.Context, name, file string) error {
	return s.putFile(ctx, name, file, true)
}

func (s *Bucket) putFile(ctx context.Context, name, file string, overwrite bool) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	digest, size, err := hashReader(f)
	if err != nil {
		return err
	}
	sum := hex.EncodeToString(digest[:])
	if !overwrite {
		same, err := s.hasSameContent(ctx, name, sum, size)
		if err != nil || same {
			return err
		}
	}
	return s.putObject(ctx, name, f, size, sum)
}

// maxSinglePut is the most that S3 takes in one request. Only a snapshot is longer, and is sent in
// parts of partSize: S3 takes 10,000 of them.
const (
	maxSinglePut = 5_000_000_000
	partSize     = 16 << 20
)

// putObject sends an object. Its checksum is the one that all stores know, and only protects
// against broken networks. The object's own digest, which Verify checks, is SHA-256.
func (s *Bucket) putObject(ctx context.Context, name string, from io.ReaderAt, size int64,
	sum string) error {
	o := minio.PutObjectOptions{
		ContentType: "application/octet-stream", UserMetadata: map[string]string{sumKey: sum},
		SendContentMd5: true, DisableMultipart: size <= cmp.Or(s.partSize, maxSinglePut),
		PartSize: uint64(cmp.Or(s.partSize, partSize)),
		// Over http an empty object would be streamed without a length, which stores may refuse.
		DisableContentSha256: size == 0,
	}
	put := func(o minio.PutObjectOptions) (minio.UploadInfo, error) {
		content := io.NewSectionReader(from, 0, size)
		info, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, content, size, o)
		if err == nil && info.Size != size {
			err = fmt.Errorf("the store took %d of %d bytes", info.Size, size)
		}
		return info, err
	}
	if _, isClaimed := s.claimed[name]; isClaimed {
		return s.putClaimed(ctx, name, o, put)
	}
	_, err := put(o)
	return s.wrapError(name, err)
}

// hasSameContent compares an object with a digest, if there is an object of that name.
func (s *Bucket) hasSameContent(ctx context.Context, name, sum string, size int64) (bool, error) {
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if err := s.wrapError(name, err); errors.Is(err, ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	stored := info.UserMetadata[sumKey]
	if stored == "" && info.Size == size { // tools that copy buckets may drop metadata
		if stored, err = hashObject(ctx, s, name); err != nil {
			return false, err
		}
	}
	if info.Size == size && stored == sum {
		return true, nil
	}
	return false, ConflictError("s3://" + s.bucket + "/" + s.prefix + name)
}

// Replace implements backup.Store.
func (s *Bucket) Replace(ctx context.Context, name string, content []byte) error {
	sum := sha256.Sum256(content)
	return s.putObject(ctx, name, bytes.NewReader(content), int64(len(content)),
		hex.EncodeToString(sum[:]))
}

// Open implements backup.Store.
func (s *Bucket) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	o, err := s.client.GetObject(ctx, s.bucket, s.prefix+name, minio.GetObjectOptions{})
	var info minio.ObjectInfo
	if err == nil {
		info, err = o.Stat() // the request is sent only now
	}
	if err != nil {
		return nil, s.wrapError(name, err)
	}
	return &resumingObject{
		ctx: ctx, bucket: s, name: name, etag: info.ETag, size: info.Size, in: o,
	}, nil
}

// List implements backup.Store.
func (s *Bucket) List(ctx context.Context, folder string) ([]Object, error) {
	under := s.prefix + folder + "/"
	var list []Object
	for o := range s.client.ListObjects(ctx, s.bucket, minio.ListObjectsOptions{Prefix: under}) {
		if o.Err != nil {
			return nil, s.wrapError(folder, o.Err)
		}
		name := strings.TrimPrefix(o.Key, under)
		if name != "" && !foreign.IsHarmless(strings.TrimSuffix(name, "/")) {
			list = append(list, storedObject(name, o.Size, o.LastModified))
		}
	}
	return list, nil
}

var _ Store = (*Bucket)(nil)
