// s3google.go has the two requests in which Google's XML API differs from S3's: it calls versions
// generations, in its listing and in the parameter that deletes one. The client library cannot send
// either, so these requests are only signed by it.

package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// googleDetector notes whether any response is Google's, since its address may be a private one.
type googleDetector struct {
	http.RoundTripper
	isGoogle *atomic.Bool
}

// RoundTrip implements http.RoundTripper.
func (d googleDetector) RoundTrip(r *http.Request) (*http.Response, error) {
	a, err := d.RoundTripper.RoundTrip(r)
	if err == nil && a.Header.Get("X-Goog-Generation")+a.Header.Get("X-Guploader-Uploadid") != "" {
		d.isGoogle.Store(true)
	}
	return a, err
}

// maxListingBytes is far above a page of a thousand objects.
const maxListingBytes = 16 << 20

func (s *Bucket) listGenerations(ctx context.Context, prefix string) (list []storedVersion,
	err error) {
	query := url.Values{"versions": {"true"}, "prefix": {prefix}}
	for {
		var page struct {
			IsTruncated                      bool
			NextMarker, NextGenerationMarker string
			Version                          []struct{ Key, Generation string }
		}
		if err := s.callGoogle(ctx, http.MethodGet, "", query, &page); err != nil {
			return nil, err
		}
		for _, v := range page.Version {
			list = append(list, storedVersion{key: v.Key, id: v.Generation})
		}
		if !page.IsTruncated {
			return list, nil
		}
		if page.NextMarker == query.Get("marker") &&
			page.NextGenerationMarker == query.Get("generation-marker") {
			return nil, errors.New("the store's listing of generations does not advance")
		}
		query.Set("marker", page.NextMarker)
		query.Set("generation-marker", page.NextGenerationMarker)
	}
}

func (s *Bucket) removeGeneration(ctx context.Context, v storedVersion) error {
	return s.callGoogle(ctx, http.MethodDelete, v.key, url.Values{"generation": {v.id}}, nil)
}

// callGoogle decodes the response into result, unless that is nil.
func (s *Bucket) callGoogle(ctx context.Context, method, key string, query url.Values,
	result any) error {
	address := *s.client.EndpointURL()
	address.Path, address.RawQuery = path.Join("/", s.bucket, key), s3utils.QueryEncode(query)
	request, err := http.NewRequestWithContext(ctx, method, address.String(), nil)
	if err != nil {
		return err
	}
	keys, err := s.client.GetCreds()
	if err != nil {
		return err
	}
	request.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(nil)))
	response, err := s.direct.Do(signer.SignV4(*request, keys.AccessKeyID, keys.SecretAccessKey,
		keys.SessionToken, cmp.Or(s.region, "auto")))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := xml.NewDecoder(io.LimitReader(response.Body, maxListingBytes))
	if response.StatusCode >= http.StatusMultipleChoices {
		failure := minio.ErrorResponse{StatusCode: response.StatusCode, Message: response.Status}
		_ = body.Decode(&failure) // else the status tells
		return failure
	}
	if result == nil {
		return nil
	}
	return body.Decode(result)
}
