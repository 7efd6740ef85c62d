// s3versions.go removes objects for good, and finds those that a bucket can still restore.

package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// storedVersion is one version of an object. A delete marker has no content.
type storedVersion struct {
	key, id  string
	isMarker bool
}

// Remove implements backup.Store. In a bucket with versions, a plain deletion would only hide the
// object, and would succeed under an object lock. So Remove deletes each version, and the current
// one last: the object stays listed while any is left.
func (s *Bucket) Remove(ctx context.Context, name string) error {
	key := s.prefix + name
	current, err := s.client.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{})
	isListed := !errors.Is(s.wrapError(name, err), ErrNotFound)
	if isListed && err != nil {
		return s.wrapError(name, err)
	}
	versions, err := s.listVersionsOf(ctx, key, current.VersionID, isListed)
	if err == nil && len(versions) > 0 {
		err = s.noteRemoval(ctx, name)
	}
	for i := 0; i < len(versions) && err == nil; i++ {
		err = s.removeVersion(ctx, versions[i])
	}
	return s.wrapError(name, err)
}

func (s *Bucket) removeVersion(ctx context.Context, v storedVersion) error {
	if s.isGoogle.Load() && v.id != "" {
		return s.removeGeneration(ctx, v)
	}
	return s.client.RemoveObject(ctx, s.bucket, v.key, minio.RemoveObjectOptions{VersionID: v.id})
}

// listVersionsOf returns the versions of an object in the order in which to delete them. The
// current one has no id if the bucket has no versions, and then the store or the keys may not allow
// the listing. It also has none if versions are only suspended, and then older ones may be left.
func (s *Bucket) listVersionsOf(ctx context.Context, key, current string,
	isListed bool) (list []storedVersion, err error) {
	all, err := s.listVersions(ctx, key)
	listedAs := cmp.Or(current, "null")
	var last []storedVersion
	for _, v := range all {
		switch {
		case v.key != key:
		case v.isMarker || isListed && cmp.Or(v.id, "null") == listedAs:
			last = append(last, storedVersion{key: key, id: cmp.Or(v.id, "null")})
		default:
			list = append(list, v)
		}
	}
	if current == "" && len(list) == 0 && !isTransient(err) {
		if !isListed {
			return nil, nil
		}
		return []storedVersion{{key: key}}, nil
	}
	if isListed && err == nil && len(last) == 0 && !s.isGoogle.Load() {
		last = []storedVersion{{key: key, id: listedAs}} // a listing may lag
	}
	return append(list, last...), err
}

func isTransient(err error) bool {
	status := minio.ToErrorResponse(err).StatusCode
	return errors.As(err, new(*url.Error)) || errors.Is(err, context.Canceled) ||
		status == http.StatusRequestTimeout || status == http.StatusTooManyRequests ||
		status >= http.StatusInternalServerError && status != http.StatusNotImplemented
}

// listVersions returns the versions of all objects whose keys have a prefix.
func (s *Bucket) listVersions(ctx context.Context, prefix string) (list []storedVersion,
	err error) {
	if s.isGoogle.Load() {
		return s.listGenerations(ctx, prefix)
	}
	options := minio.ListObjectsOptions{Prefix: prefix, WithVersions: true}
	for o := range s.client.ListObjects(ctx, s.bucket, options) {
		if err = cmp.Or(err, o.Err); o.Err == nil {
			list = append(list, storedVersion{o.Key, o.VersionID, o.IsDeleteMarker})
		}
	}
	return list, err
}

// showsVersions reports whether the newest object of a folder may have the id of a version.
func (s *Bucket) showsVersions(ctx context.Context, folder string) bool {
	list, err := s.List(ctx, folder)
	if err != nil || len(list) == 0 {
		return err != nil
	}
	key := s.prefix + folder + "/" + list[len(list)-1].Name
	o, err := s.client.StatObject(ctx, s.bucket, key, minio.StatObjectOptions{})
	return err != nil || o.VersionID != "" && o.VersionID != "null"
}

// listRestorable implements versionedStore. It takes a store that refuses to list versions for one
// that has none, unless an object shows that it has.
func (s *Bucket) listRestorable(ctx context.Context, folder string) ([]Hidden, error) {
	list, err := s.listSoftDeleted(ctx, folder)
	if err != nil {
		return nil, err
	}
	under := s.prefix + folder + "/"
	versions, err := s.listVersions(ctx, under)
	if err != nil && (isTransient(err) || s.isGoogle.Load() || s.showsVersions(ctx, folder)) {
		return nil, fmt.Errorf("the backup's keys must be allowed to list versions: %w", s.wrapError(folder, err))
	}
	var old []Hidden
	for _, v := range versions {
		if !v.isMarker {
			old = append(old, Hidden{strings.TrimPrefix(v.key, under),
				"the bucket has an old version of it: let the backup's keys delete versions, and lift any object lock"})
		}
	}
	return append(old, list...), nil
}

// googleSoftDelete is how long a bucket at Google keeps deleted objects, unless its owner has
// changed that.
const googleSoftDelete = 7 * 24 * time.Hour

// softDeletePeriod returns how long the store keeps a version after its deletion.
func (s *Bucket) softDeletePeriod() time.Duration {
	switch {
	case s.softDelete != nil:
		return *s.softDelete
	case s.isGoogle.Load():
		return googleSoftDelete
	}
	return 0
}

// removedSuffix makes the name of the folder with an empty object for each one that was removed
// from another folder. S3's interface does not show soft deletion, so their dates have to tell.
const removedSuffix = ".removed"

func (s *Bucket) noteRemoval(ctx context.Context, name string) error {
	if s.softDeletePeriod() == 0 {
		return nil
	}
	return s.Replace(ctx, path.Dir(name)+removedSuffix+"/"+path.Base(name), nil)
}

// listSoftDeleted also removes the notes whose time is over.
func (s *Bucket) listSoftDeleted(ctx context.Context, folder string) (list []Hidden, err error) {
	period := s.softDeletePeriod()
	if period == 0 {
		return nil, nil
	}
	under := s.prefix + folder + removedSuffix + "/"
	for o := range s.client.ListObjects(ctx, s.bucket, minio.ListObjectsOptions{Prefix: under}) {
		// The note is written just before the deletion.
		switch until := o.LastModified.Add(period + period/100); {
		case o.Err != nil:
			err = cmp.Or(err, o.Err)
		case time.Now().Before(until):
			list = append(list, Hidden{strings.TrimPrefix(o.Key, under), fmt.Sprintf(
				"soft deletion keeps it until %s; if your bucket has another period, or none, name that with --s3-soft-delete",
				until.UTC().Format(time.RFC3339))})
		default: // a note that stays costs only a request in each run
			_ = s.client.RemoveObject(ctx, s.bucket, o.Key, minio.RemoveObjectOptions{})
		}
	}
	return list, s.wrapError(folder, err)
}
