package backup

import (
	"context"
	"errors"
	"io"

	"github.com/minio/minio-go/v7"
)

// resumingObject reads an object of a bucket. When a response breaks off, it asks for the rest of
// the same version, provided that the response brought some bytes.
type resumingObject struct {
	ctx    context.Context
	bucket *Bucket
	name   string
	etag   string
	size   int64

	in           io.ReadCloser
	at, openedAt int64 // offsets of the next byte, and of the first one of in
}

// Read implements io.Reader.
func (o *resumingObject) Read(b []byte) (int, error) {
	n, err := o.in.Read(b)
	o.at += int64(n)
	if err == nil || err == io.EOF || o.at == o.openedAt || o.at >= o.size || o.ctx.Err() != nil {
		return n, err
	}
	o.openedAt = o.at
	var options minio.GetObjectOptions
	if options.SetMatchETag(o.etag) != nil { // without a version, the rest could be of another one
		return n, err
	}
	rest, _, openErr := o.bucket.openRange(o.ctx, o.name, o.at, o.size-1, options)
	if openErr != nil {
		return n, errors.Join(err, openErr)
	}
	_ = o.in.Close() // it is broken already
	o.in = rest
	return n, nil
}

// Close implements io.Closer.
func (o *resumingObject) Close() error { return o.in.Close() }
