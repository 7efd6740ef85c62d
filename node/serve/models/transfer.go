// transfer.go carries the file of a model from one node to another.

package models

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"strconv"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/silence"
	"concordat/ledger/sealed"
)

const (
	// fetchIdleTimeout ends a transfer from another node that sends nothing for that long.
	fetchIdleTimeout = 20 * time.Second
	// progressLogInterval is the time between two lines of the log about a download.
	progressLogInterval = 10 * time.Second
	// offsetMark follows the name in a request for the rest of a file, before the offset.
	offsetMark = "@"
)

// download is the part of a file that has come from other nodes. It outlasts broken transfers.
type download struct {
	file       *tempFile
	hash       hash.Hash
	have, size int64
	failed     error // the download cannot go on: its file or its bytes are bad
}

// Write implements io.Writer.
func (d *download) Write(p []byte) (int, error) {
	if d.have+int64(len(p)) > d.size {
		d.failed = sealed.ErrDamaged
	} else if _, d.failed = d.file.Write(p); d.failed == nil {
		d.hash.Write(p)
		d.have += int64(len(p))
		return len(p), nil
	}
	return 0, d.failed
}

// fetchFromNode fetches what this node lacks of a file, and stores the file if it is the named one.
func (s *Store) fetchFromNode(ctx context.Context, node string, n sealed.Name, size int64) error {
	d := s.downloads[n]
	if d == nil {
		file, err := s.files.createTemp(size)
		if err != nil {
			return err
		}
		d = &download{file: file, hash: sha256.New(), size: size}
		s.downloads[n] = d
	}
	resumed := d.have > 0
	err := s.continueDownload(ctx, node, n, d)
	switch {
	case d.failed != nil || err != nil && d.have == 0:
	case err != nil && d.have < size:
		return fmt.Errorf("node %.8s, after %d of %d bytes: %w", node, d.have, size, err)
	case ledger.Digest(d.hash.Sum(nil)) != n.File:
		err = sealed.ErrDamaged
	default:
		err = d.file.publish(n)
	}
	s.dropDownloads(func(other sealed.Name) bool { return other == n })
	if resumed && errors.Is(err, sealed.ErrDamaged) { // the wrong bytes may be another node's
		return s.fetchFromNode(ctx, node, n, size)
	}
	if err != nil {
		return fmt.Errorf("node %.8s: %w", node, err)
	}
	return nil
}

// continueDownload asks a node for the rest of a file, and again while that brings bytes.
func (s *Store) continueDownload(ctx context.Context, node string, n sealed.Name,
	d *download) error {
	for {
		had, request := d.have, n.String()
		if had > 0 {
			request += offsetMark + strconv.FormatInt(had, 10)
		}
		err := s.receive(ctx, node, request, d)
		if err == nil || d.failed != nil || d.have == had || d.have == d.size || ctx.Err() != nil {
			return err
		}
	}
}

// receive makes one request, and adds its response to a download.
func (s *Store) receive(ctx context.Context, node, request string, d *download) error {
	ctx, timer := silence.WithTimeout(ctx, fetchIdleTimeout)
	defer timer.Stop()
	loggedAt := time.Now()
	return s.cfg.Nodes.FetchModel(ctx, node, request, writerFunc(func(p []byte) (int, error) {
		timer.Progress()
		defer timer.Progress()
		if _, err := d.Write(p); err != nil {
			return 0, err
		}
		if time.Since(loggedAt) >= progressLogInterval {
			loggedAt = time.Now()
			name, _, _ := strings.Cut(request, offsetMark)
			s.cfg.Log.Info("fetching the file of a model", "file", name, "bytes", d.have, "of", d.size)
		}
		return len(p), nil
	}))
}

func (s *Store) dropDownloads(drop func(sealed.Name) bool) {
	for n, d := range s.downloads {
		if drop(n) {
			d.file.discard()
			delete(s.downloads, n)
		}
	}
}

var errNoCopy = errors.New("it has no good copy of that file")

// SendFile writes a file for another node, or its rest if the request has an offset. It has the
// file checked again if the whole of it turns out damaged.
func (s *Store) SendFile(ctx context.Context, request string, to io.Writer) error {
	name, digits, isRest := strings.Cut(request, offsetMark)
	n, _ := sealed.ParseName(name)
	c, _ := s.files.copyState(n)
	if c.info == nil || !s.HasFile(name) {
		return errNoCopy
	}
	var err error
	if isRest {
		offset, bad := strconv.ParseInt(digits, 10, 64)
		if bad != nil || offset < 0 || offset > c.info.Size() {
			return errNoCopy
		}
		err = streamFile(ctx, s.files.filePath(n), offset, to)
	} else {
		err = copyVerified(n, c.info.Size(), to,
			func(to io.Writer) error { return streamFile(ctx, s.files.filePath(n), 0, to) })
	}
	if errors.Is(err, sealed.ErrDamaged) {
		s.invalidateCopy(n)
	}
	if err != nil {
		return errNoCopy
	}
	return nil
}
