package sick

import (
	"errors"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// logPipe carries a server's output to a file, as a log driver does.
type logPipe struct {
	writer *os.File
	file   *os.File
	copied chan error

	reading  sync.Mutex // held while the log is not read
	isUnread bool
}

// The pipe holds one page, so that a few lines fill it. setPipeSize is F_SETPIPE_SZ of Linux.
const (
	setPipeSize = 1031
	pipeSize    = 4096
)

func newLogPipe(path string) (*logPipe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	l := &logPipe{writer: writer, copied: make(chan error, 1)}
	if _, err = unix.FcntlInt(writer.Fd(), setPipeSize, pipeSize); err == nil {
		l.file, err = os.Create(path)
	}
	if err != nil {
		return nil, errors.Join(err, reader.Close(), writer.Close())
	}
	go func() { // ends after close, with the server
		_, err := io.Copy(l, reader)
		l.copied <- errors.Join(err, reader.Close(), l.file.Close())
	}()
	return l, nil
}

// Write implements io.Writer. It waits while the log is not read.
func (l *logPipe) Write(p []byte) (int, error) {
	l.reading.Lock()
	defer l.reading.Unlock()
	return l.file.Write(p)
}

func (l *logPipe) setUnread(isUnread bool) {
	if isUnread && !l.isUnread {
		l.reading.Lock()
	} else if !isUnread && l.isUnread {
		l.reading.Unlock()
	}
	l.isUnread = isUnread
}

func (l *logPipe) close() error {
	l.setUnread(false)
	return errors.Join(l.writer.Close(), <-l.copied)
}
