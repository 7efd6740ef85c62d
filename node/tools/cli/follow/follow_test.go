package follow

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
)

func TestCancelableWriterPassesWritesOn(t *testing.T) {
	var out bytes.Buffer
	n, err := cancelableWriter{t.Context(), &out}.Write([]byte("line\n"))
	if n != 5 || err != nil || out.String() != "line\n" {
		t.Errorf("wrote %d bytes, %q: %v", n, out.String(), err)
	}
}

// A consumer that has stopped reading must not keep the follower from stopping.
func TestCancelableWriterGivesUpOnAFullPipe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unread, pipe := io.Pipe()
		defer unread.Close()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := cancelableWriter{ctx, pipe}.Write([]byte("line\n"))
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}
