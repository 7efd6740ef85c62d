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
	claimed := map[string]objectVersion{}
	for _, name := range claimedNames {
		if claimed[name], err = s.fetchVersion(ctx, name); err != nil {
			return nil, err
		}
	}
	s.claimed = claimed
	return func() { s.claimed = nil }, nil
}

// objectVersion is zero if there is no object. A store may show no ETag, or drop the digest.
type objectVersion struct {
	exists    bool
	etag, sum string
}

func (v objectVersion) differsFrom(other objectVersion) bool {
	if v.sum != "" && other.sum != "" {
		return v.sum != other.sum
	}
	return v.exists != other.exists || v.etag != "" && other.etag != "" && v.etag != other.etag
}

func (s *Bucket) fetchVersion(ctx context.Context, name string) (objectVersion, error) {
	info, err := s.client.StatObject(ctx, s.bucket, s.prefix+name, minio.StatObjectOptions{})
	if err = s.wrapError(name, err); errors.Is(err, ErrNotFound) {
		return objectVersion{}, nil
	}
	return objectVersion{true, info.ETag, info.UserMetadata[sumKey]}, err
}

// checkUnchanged returns ErrBusy if another run has written a claimed object.
func (s *Bucket) checkUnchanged(ctx context.Context, name string) (objectVersion, error) {
	found, err := s.fetchVersion(ctx, name)
	if err == nil && found.differsFrom(s.claimed[name]) {
		err = ErrBusy
	}
	return found, err
}

// putClaimed writes a claimed object. Some stores ignore conditions, so it compares first. Others
// refuse even a true one, and then the comparison has to do.
func (s *Bucket) putClaimed(ctx context.Context, name string, o minio.PutObjectOptions,
	put func(minio.PutObjectOptions) (minio.UploadInfo, error)) error {
	found, err := s.checkUnchanged(ctx, name)
	if err != nil {
		return err
	}
	conditional := o
	if found.etag != "" {
		conditional.SetMatchETag(found.etag)
	} else if !found.exists {
		conditional.SetMatchETagExcept("*")
	}
	info, err := put(conditional)
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusConflict:
		return ErrBusy
	case http.StatusPreconditionFailed, http.StatusNotImplemented, http.StatusBadRequest:
		if _, err := s.checkUnchanged(ctx, name); err != nil {
			return err
		}
		info, err = put(o)
	}
	if err == nil {
		s.claimed[name] = objectVersion{true, info.ETag, o.UserMetadata[sumKey]}
	}
	return s.wrapError(name, err)
}
