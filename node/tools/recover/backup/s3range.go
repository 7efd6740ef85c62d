package backup

import (
	"context"
	"errors"
	"io"

	"github.com/minio/minio-go/v7"
)

// OpenRange implements RangeStore, with one request.
func (s *Bucket) OpenRange(ctx context.Context, name string, first, last int64) (io.ReadCloser,
	int64, error) {
	return s.openRange(ctx, name, first, last, minio.GetObjectOptions{})
}

func (s *Bucket) openRange(ctx context.Context, name string, first, last int64,
	o minio.GetObjectOptions) (io.ReadCloser, int64, error) {
	if err := o.SetRange(first, last); err != nil {
		return nil, 0, err
	}
	in, _, header, err := minio.Core{Client: s.client}.GetObject(ctx, s.bucket, s.prefix+name, o)
	if err != nil {
		return nil, 0, s.wrapError(name, err)
	}
	size, err := parseContentRange(header.Get("Content-Range"), first)
	if err != nil {
		return nil, 0, errors.Join(s.wrapError(name, err), in.Close())
	}
	return in, size, nil
}
