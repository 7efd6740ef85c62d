package models

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"concordat/tests/fixture"
)

// brokenLink carries one piece of each transfer, and lets no other one begin until it is mended.
type brokenLink struct {
	Nodes
	isDown  bool
	carried int
}

func (l *brokenLink) FetchModel(ctx context.Context, node, request string, to io.Writer) error {
	if l.isDown {
		return errors.New("no route")
	}
	err := l.Nodes.FetchModel(ctx, node, request, writerFunc(func(p []byte) (int, error) {
		if l.isDown {
			return 0, io.ErrClosedPipe
		}
		l.carried, l.isDown = l.carried+len(p), true
		return to.Write(p)
	}))
	if l.isDown && err != nil {
		return io.ErrUnexpectedEOF
	}
	return err
}

func TestATransferGoesOnWhereItBroke(t *testing.T) {
	w := newTestService(t, 2)
	backup := w.nodes[1]
	link := &brokenLink{Nodes: backup.cfg.Nodes}
	backup.cfg.Nodes = link
	w.vote("m", termsOf(large))
	w.upload("m", large)
	want := len(fixture.File(t, w.nodes[0].requireFiles(1)[0]))
	for range want/copyBufferSize + 1 {
		w.runUntilIdle()
		link.isDown = false
	}
	backup.requireOutput("m", 2)
	backup.requireFiles(1)
	fixture.Equal(t, link.carried, want, "bytes")
}

func TestAWrongPartCostsNoGoodSource(t *testing.T) {
	w := newTestService(t, 2)
	w.vote("m", termsOf(large))
	w.upload("m", large)
	backup, path := w.nodes[1], w.nodes[0].requireFiles(1)[0]
	whole := backup.cfg.Nodes
	backup.cfg.Nodes = &brokenLink{Nodes: whole}
	good := fixture.File(t, path)
	w.runUntilIdle()
	for _, d := range backup.downloads {
		d.hash.Write([]byte("another node's bytes"))
	}
	fixture.Equal(t, len(backup.downloads), 1, "downloads")
	backup.cfg.Nodes = whole
	w.advance(maxFetchBackoff)
	fixture.Check(t, backup.reconcileFiles(t.Context()))
	fixture.Equal(t, string(fixture.File(t, backup.requireFiles(1)[0])) == string(good), true)
}

func TestADownloadIsRemovedWithItsModel(t *testing.T) {
	w := newTestService(t, 2)
	backup := w.nodes[1]
	backup.cfg.Nodes = &brokenLink{Nodes: backup.cfg.Nodes}
	w.deploy("m", large)
	backup.requireFiles(1)
	w.vote("m")
	w.runUntilIdle()
	backup.requireFiles(0)
}

func TestAnOffsetOutsideTheFileIsRefused(t *testing.T) {
	w := newTestService(t, 1)
	w.deploy("m", addModel(1, 4))
	for n, size := range fixture.Must(w.nodes[0].Files())(t) {
		for _, offset := range []any{-1, size + 1, "", "x"} {
			request := fmt.Sprint(n.String()+offsetMark, offset)
			fixture.Fails(t, w.nodes[0].SendFile(t.Context(), request, io.Discard), errNoCopy)
		}
	}
}
