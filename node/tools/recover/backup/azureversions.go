// azureversions.go removes blobs for good, and finds those that Azure can still restore.

package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
)

// Remove implements Store. Azure deletes no current version by its id, so the blob goes first, with
// its snapshots. That turns its current version into an old one.
func (s *Container) Remove(ctx context.Context, name string) error {
	remove := func(b *blockblob.Client, o *blob.DeleteOptions) error {
		_, err := b.Delete(ctx, o)
		if err = s.wrapError(name, err); errors.Is(err, ErrNotFound) {
			return nil
		}
		return err
	}
	err := remove(s.blob(name),
		&blob.DeleteOptions{DeleteSnapshots: new(blob.DeleteSnapshotsOptionTypeInclude)})
	if err != nil {
		return err
	}
	copies, err := s.listCopies(ctx, name)
	for _, b := range copies {
		if err != nil || *b.Name != s.prefix+name || b.VersionID == nil || valueOf(b.Deleted) {
			continue
		}
		var version *blockblob.Client
		if version, err = s.blob(name).WithVersionID(*b.VersionID); err == nil {
			err = remove(version, nil)
		}
	}
	return err
}

// listCopies also returns old versions, snapshots and soft-deleted blobs. An account with a
// hierarchical namespace has only the last kind, and refuses to list the others.
func (s *Container) listCopies(ctx context.Context, prefix string) ([]*container.BlobItem, error) {
	list, err := s.listBlobs(ctx, prefix,
		container.ListBlobsInclude{Deleted: true, Versions: true, Snapshots: true})
	if refusal, ok := errors.AsType[*azcore.ResponseError](err); ok &&
		strings.Contains(refusal.ErrorCode, "HierarchicalNamespace") {
		list, err = s.listBlobs(ctx, prefix, container.ListBlobsInclude{Deleted: true})
	}
	return list, s.wrapError(prefix, err)
}

// listRestorable implements versionedStore.
func (s *Container) listRestorable(ctx context.Context, folder string) (list []Hidden, err error) {
	copies, err := s.listCopies(ctx, folder+"/")
	for _, b := range copies {
		keptBy := "the container has an old version of it: let the backup's keys delete versions, and lift any immutability policy or legal hold"
		if valueOf(b.Deleted) {
			keptBy = fmt.Sprintf("soft deletion keeps it for up to %d more days; an account without soft deletion for blobs avoids that wait",
				valueOf(b.Properties.RemainingRetentionDays)+1)
		}
		list = append(list, Hidden{strings.TrimPrefix(*b.Name, s.prefix+folder+"/"), keptBy})
	}
	return list, err
}
