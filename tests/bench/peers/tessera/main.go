// Command tessera is a transparency log on files that accepts entries over TLS. An operator would
// write such a server around the library. It answers when the entry has a number or, with ?await,
// when a signed checkpoint covers it.
package main

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"

	"github.com/transparency-dev/tessera"
	"github.com/transparency-dev/tessera/storage/posix"
	"golang.org/x/mod/sumdb/note"
)

// The shortest checkpoint interval that the library accepts, and batches as its documentation
// recommends for speed.
const (
	checkpoints = 100 * time.Millisecond
	batch       = 256
	batchAge    = 10 * time.Millisecond
	poll        = 10 * time.Millisecond
)

func main() {
	dir := flag.String("dir", "", "folder of the log")
	listen := flag.String("listen", "127.0.0.1:0", "address")
	cert := flag.String("cert", "", "TLS certificate")
	key := flag.String("key", "", "its key")
	flag.Parse()
	log.Fatal(serveLog(*dir, *listen, *cert, *key))
}

func serveLog(dir, listen, cert, key string) error {
	secret, _, err := note.GenerateKey(rand.Reader, "bench")
	if err != nil {
		return err
	}
	signer, err := note.NewSigner(secret)
	if err != nil {
		return err
	}
	ctx := context.Background()
	driver, err := posix.New(ctx, posix.Config{Path: dir})
	if err != nil {
		return err
	}
	appender, _, reader, err := tessera.NewAppender(ctx, driver, tessera.NewAppendOptions().
		WithCheckpointSigner(signer).WithCheckpointInterval(checkpoints).WithBatching(batch,
		batchAge))
	if err != nil {
		return err
	}
	awaiter := tessera.NewPublicationAwaiter(ctx, reader.ReadCheckpoint, poll)
	http.HandleFunc("POST /add", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		added := appender.Add(r.Context(), tessera.NewEntry(body))
		index, err := added()
		if err == nil && r.URL.Query().Has("await") {
			index, _, err = awaiter.Await(r.Context(), added)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprint(w, index.Index)
	})
	return http.ListenAndServeTLS(listen, cert, key, nil)
}
