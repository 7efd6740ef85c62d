// azure.go keeps backups in containers of Azure Blob Storage. Only the files azure*.go import
// Microsoft's library.

package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"concordat/ledger/base/foreign"
)

// Container is a Store in a container, or in the blobs in it with some prefix.
type Container struct {
	client       *container.Client
	name, prefix string
	// claimed has, during a run, the ETags of the blobs that it replaces, "" for a missing one.
	claimed map[string]azcore.ETag
}

var _ RangeStore = (*Container)(nil)

// blobSumKey is the metadata key for the digest of a blob's content. Azure allows no dash in it.
const blobSumKey = "concordat_sha256"

func (s *Container) blob(name string) *blockblob.Client {
	return s.client.NewBlockBlobClient(s.prefix + name)
}

func (s *Container) locate(name string) string { return "az://" + s.name + "/" + s.prefix + name }

// wrapError keeps only the cause of an error. The library's own texts have the request's address,
// and so any shared access signature.
func (s *Container) wrapError(name string, err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	response, isResponse := errors.AsType[*azcore.ResponseError](err)
	switch where := s.locate(name); {
	case err == nil:
		return nil
	case !isResponse:
		return fmt.Errorf("%s: %w", where, err)
	case bloberror.HasCode(err, bloberror.ContainerNotFound):
		return fmt.Errorf("%s: there is no such container: make it first", where)
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s: %w", where, ErrNotFound)
	case response.StatusCode == http.StatusForbidden,
		response.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s: the store refuses these credentials (%.60s)", where, response.ErrorCode)
	default:
		return fmt.Errorf("%s: the store answers %d %.60s", where, response.StatusCode, response.ErrorCode)
	}
}

// Claim implements Store.
func (s *Container) Claim(ctx context.Context) (release func(), err error) {
	claimed := map[string]azcore.ETag{}
	for _, name := range claimedNames {
		found, err := s.blob(name).GetProperties(ctx, nil)
		if err = s.wrapError(name, err); err != nil && !errors.Is(err, ErrNotFound) {
			return nil, err
		}
		claimed[name] = valueOf(found.ETag)
	}
	s.claimed = claimed
	return func() { s.claimed = nil }, nil
}

// valueOf reads a field that a response may lack.
func valueOf[T any](field *T) (value T) {
	if field != nil {
		value = *field
	}
	return value
}

// Put implements Store.
func (s *Container) Put(ctx context.Context, name, file string) error {
	return s.putFile(ctx, name, file, false)
}

// Overwrite implements Store.
func (s *Container) Overwrite(ctx context.Context, name, file string) error {
	return s.putFile(ctx, name, file, true)
}

func (s *Container) putFile(ctx context.Context, name, file string, overwrite bool) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	digest, _, err := hashReader(f)
	if err != nil {
		return err
	}
	sum := hex.EncodeToString(digest[:])
	if !overwrite {
		if exists, err := s.checkSameContent(ctx, name, sum); exists || err != nil {
			return err
		}
	}
	response, err := s.blob(name).UploadFile(ctx, f, s.uploadOptions(name, sum))
	return s.finishUpload(name, response.ETag, err)
}

// checkSameContent returns an error if a blob exists with another digest.
func (s *Container) checkSameContent(ctx context.Context, name, sum string) (exists bool,
	err error) {
	found, err := s.blob(name).GetProperties(ctx, nil)
	if err = s.wrapError(name, err); errors.Is(err, ErrNotFound) {
		return false, nil
	}
	stored := ""
	for key, value := range found.Metadata {
		if strings.EqualFold(key, blobSumKey) {
			stored = valueOf(value)
		}
	}
	if err == nil && stored == "" { // tools that copy containers may drop metadata
		stored, err = hashObject(ctx, s, name)
	}
	if err == nil && stored != sum {
		err = ConflictError(s.locate(name))
	}
	return true, err
}

// Replace implements Store.
func (s *Container) Replace(ctx context.Context, name string, content []byte) error {
	o := s.uploadOptions(name, fmt.Sprintf("%x", sha256.Sum256(content)))
	response, err := s.blob(name).UploadBuffer(ctx, content, o)
	return s.finishUpload(name, response.ETag, err)
}

func (s *Container) uploadOptions(name, sum string) *blockblob.UploadFileOptions {
	condition := &blob.ModifiedAccessConditions{}
	if etag, isClaimed := s.claimed[name]; etag != "" {
		condition.IfMatch = &etag
	} else if isClaimed {
		condition.IfNoneMatch = new(azcore.ETagAny)
	}
	return &blockblob.UploadFileOptions{
		Metadata:         map[string]*string{blobSumKey: &sum},
		AccessConditions: &blob.AccessConditions{ModifiedAccessConditions: condition},
	}
}

func (s *Container) finishUpload(name string, etag *azcore.ETag, err error) error {
	if bloberror.HasCode(err, bloberror.ConditionNotMet, bloberror.BlobAlreadyExists) {
		return ErrBusy
	}
	if _, isClaimed := s.claimed[name]; isClaimed && err == nil {
		s.claimed[name] = valueOf(etag)
	}
	return s.wrapError(name, err)
}

// Open implements Store. When a response breaks off, it asks for the rest of the same version.
func (s *Container) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	response, err := s.blob(name).DownloadStream(ctx, nil)
	if err != nil {
		return nil, s.wrapError(name, err)
	}
	in := response.NewRetryReader(ctx, &blob.RetryReaderOptions{MaxRetries: maxAttempts})
	return blobReader{in, s, name}, nil
}

// blobReader keeps the addresses of later requests out of its errors.
type blobReader struct {
	io.ReadCloser
	store *Container
	name  string
}

// Read implements io.Reader.
func (r blobReader) Read(b []byte) (int, error) {
	n, err := r.ReadCloser.Read(b)
	if err != io.EOF {
		err = r.store.wrapError(r.name, err)
	}
	return n, err
}

// OpenRange implements RangeStore, with one request.
func (s *Container) OpenRange(ctx context.Context, name string, first, last int64) (io.ReadCloser,
	int64, error) {
	response, err := s.blob(name).DownloadStream(ctx, &blob.DownloadStreamOptions{
		Range: blob.HTTPRange{Offset: first, Count: last - first + 1},
	})
	if err != nil {
		return nil, 0, s.wrapError(name, err)
	}
	size, err := parseContentRange(valueOf(response.ContentRange), first)
	if err != nil {
		return nil, 0, errors.Join(s.wrapError(name, err), response.Body.Close())
	}
	return response.Body, size, nil
}

// List implements Store.
func (s *Container) List(ctx context.Context, folder string) (list []Object, err error) {
	blobs, err := s.listBlobs(ctx, folder+"/", container.ListBlobsInclude{})
	for _, b := range blobs {
		name := strings.TrimPrefix(*b.Name, s.prefix+folder+"/")
		if name != "" && !strings.Contains(name, "/") && !foreign.IsHarmless(name) {
			list = append(list, storedObject(name, valueOf(b.Properties.ContentLength),
				valueOf(b.Properties.LastModified)))
		}
	}
	return list, s.wrapError(folder, err)
}

// listBlobs returns those that have a name and properties.
func (s *Container) listBlobs(ctx context.Context, prefix string,
	include container.ListBlobsInclude) (list []*container.BlobItem, err error) {
	pages := s.client.NewListBlobsFlatPager(&container.ListBlobsFlatOptions{
		Prefix: new(s.prefix + prefix), Include: include,
	})
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		list = append(list, valueOf(page.Segment).BlobItems...)
	}
	return slices.DeleteFunc(list, func(b *container.BlobItem) bool {
		return b == nil || b.Name == nil || b.Properties == nil
	}), nil
}
