//go:build integration

package backup

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"concordat/ledger"
	"concordat/node/tools/recover/backup"
	"concordat/tests/e2e/recovery/drill"
	"concordat/tests/fixture"
	"concordat/tests/fixture/pki"
	"concordat/tests/service"
)

// minPartSize is the smallest part that S3 takes.
const minPartSize = 5 << 20

// startTLSStore starts a server that ends TLS itself, and makes a bucket there.
func startTLSStore(t *testing.T) (o backup.Options, logFile string) {
	ca := pki.Authority(t, "store")
	host := pki.Host(t, "store", ca)
	key := pem.EncodeToMemory(&pem.Block{
		Type: "PRIVATE KEY", Bytes: fixture.Must(x509.MarshalPKCS8PrivateKey(host.Key.ECDSA()))(t),
	})
	url, logFile := startServerWith(t, "-vv", "--cert", fixture.Save(t, "cert.pem", host.PEM),
		"--key", fixture.Save(t, "key.pem", key))
	admin := fixture.Must(minio.New(strings.TrimPrefix(url, "https://"), &minio.Options{
		Creds: credentials.NewStaticV4(storeID, storeSecret, ""), Secure: true,
		Transport: service.HTTP(t, ca.PEM, nil).Transport,
	}))(t)
	fixture.Check(t, admin.MakeBucket(t.Context(), bucketName, minio.MakeBucketOptions{}))
	return backup.Options{
		Endpoint: url, Bucket: bucketName, CA: ca.PEM, PartSize: minPartSize,
		Keys: backup.Keys{ID: storeID, Secret: storeSecret},
	}, logFile
}

// A ledger file is uploaded in parts, leaves the node, and is read back in ranges.
func TestAnArchiveOverHTTPSWithAMultipartObject(t *testing.T) {
	t.Parallel()
	options, log := startTLSStore(t)
	bucket := backupTarget{
		"s3://" + bucketName,
		[]string{"--s3-endpoint", options.Endpoint, "--s3-ca", fixture.Save(t, "ca.pem", options.CA)},
		[]string{"AWS_ACCESS_KEY_ID=" + storeID, "AWS_SECRET_ACCESS_KEY=" + storeSecret},
	}
	gateway, _ := (&drill.Service{TB: t}).ServeBackup(bucket.env,
		append(bucket.flags, bucket.name)...)
	r, n := newQuietRig(t, func(config map[string]any) { drill.UseArchive(config, gateway) })
	c := fixture.Must(n.Client())(t)
	defer c.Close()
	var ids []ledger.TxID
	for value := strings.Repeat("x", minPartSize/10); len(ids) < 12; {
		ids = append(ids, fixture.Must(service.SendCommitted(t.Context(), c, http.MethodPut,
			"/app/drill?table=large&key=0", value))(t))
	}
	r.snapshot(n)

	job := &backup.Job{
		From: &backup.Remote{Client: c}, To: fixture.Must(backup.Open(options))(t),
		Staging: t.TempDir(), ServiceCert: r.Cert,
	}
	// The node keeps one snapshot, so the second run may need what the first one stored aside.
	fixture.Must(job.Run(t.Context()))(t)
	r.snapshot(n)
	fixture.Must(job.Run(t.Context()))(t)
	fixture.Contains(t, bytes.ToLower(fixture.File(t, log)), "complete multipart upload")
	service.Wait(t, "the large file is removed", func() bool {
		return n.OldestFile().First > ids[11].Seqno
	})
	r.VerifyReceipts(n, []ledger.TxID{ids[0], ids[9], ids[11]}, "")
	r.VerifyWrites(n, r.Written(), "")
	restored := bucket.mustRun(t, "restore", r.CertFile(), filepath.Join(t.TempDir(), "restored"))
	fixture.Equal(t, len(restored.Snapshots) > 0, true, "a snapshot is restored")
}
