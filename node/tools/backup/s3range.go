package backup

import (
	"context"
	"errors"
	"fmt"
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
	var from, to, size int64
	_, err = fmt.Sscanf(header.Get("Content-Range"), "bytes %d-%d/%d", &from, &to, &size)
	if err != nil || from != first {
		return nil, 0, errors.Join(s.wrapError(name, errors.New("the store sends another range")),
			in.Close())
	}
	return in, size, nil
}
