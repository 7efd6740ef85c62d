package backup

import (
	"context"
	"errors"
	"net/http"

	"github.com/minio/minio-go/v7"
)

// s3claim.go replaces the objects of a backup only in the versions with which a run began.

// Claim implements Store.
func (s *Bucket) Claim(ctx context.Context) (release func(), err error) {
	claimed := map[string]string{}
	for _, name := range []string{manifestName, tailName, certName, waitingName} {
		if claimed[name], err = s.fetchETag(ctx, name); err != nil {
			return nil, err
		}
	}
	s.claimed = claimed
	return func() { s.claimed = nil }, nil
}

// fetchETag returns "" if there is no such object.
func (s *Bucket) fetchETag(ctx context.Context, name string) (string, error) {
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if err = s.wrapError(name, err); errors.Is(err, ErrNotFound) {
		return "", nil
	}
	return info.ETag, err
}

// checkUnchanged returns ErrBusy if another run has written a claimed object.
func (s *Bucket) checkUnchanged(ctx context.Context, name string) error {
	etag, err := s.fetchETag(ctx, name)
	if err == nil && etag != s.claimed[name] {
		return ErrBusy
	}
	return err
}

// putClaimed writes a claimed object. Some stores ignore conditions, so it compares first. Others
// refuse even a true one, and then the comparison has to do.
func (s *Bucket) putClaimed(ctx context.Context, name string, o minio.PutObjectOptions,
	put func(minio.PutObjectOptions) (minio.UploadInfo, error)) error {
	if err := s.checkUnchanged(ctx, name); err != nil {
		return err
	}
	conditional := o
	if etag := s.claimed[name]; etag != "" {
		conditional.SetMatchETag(etag)
	} else {
		conditional.SetMatchETagExcept("*")
	}
	info, err := put(conditional)
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusConflict:
		return ErrBusy
	case http.StatusPreconditionFailed, http.StatusNotImplemented, http.StatusBadRequest:
		if err := s.checkUnchanged(ctx, name); err != nil {
			return err
		}
		info, err = put(o)
	}
	if err == nil {
		s.claimed[name] = info.ETag
	}
	return s.wrapError(name, err)
}
