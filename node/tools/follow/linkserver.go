// linkserver.go is the follower's end of a link.

package follow

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strconv"
	"time"

	"concordat/node/tools/follow/memdir"
)

// ListenOnLink opens a link's address. Only a client with the link's key gets past the handshake.
func ListenOnLink(l *memdir.Link) (net.Listener, error) {
	settings, err := l.TLSConfig()
	if err != nil {
		return nil, err
	}
	plain, err := net.Listen("tcp", l.BindAddress())
	if err != nil {
		return nil, err
	}
	return tls.NewListener(limitConnections(plain), settings), nil
}

// ServeLink serves the follower's memory and its copy of the ledger until the context ends.
func (f *Follower) ServeLink(ctx context.Context, l net.Listener) error {
	routes := http.NewServeMux()
	routes.HandleFunc("POST /memory", func(w http.ResponseWriter, r *http.Request) {
		request := http.MaxBytesReader(w, r.Body, memdir.MaxLinkMessage)
		body, err := memdir.In(f.opts.Dir).Exchange(request, f.dueAuthorities)
		respondOnLink(w, body, err)
	})
	copied := &Folder{Dirs: []string{f.Ledger()}, Uncommitted: true}
	routes.HandleFunc("GET /entries", func(w http.ResponseWriter, r *http.Request) {
		from, _ := strconv.ParseUint(r.FormValue("from"), 10, 64) // 0 is no seqno either
		run, err := copied.Entries(r.Context(), max(from, 1), 0)
		respondOnLink(w, run, err)
	})
	return serve(ctx, l, routes)
}

func respondOnLink(w http.ResponseWriter, body []byte, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(body) // the client has gone
}

// dueAuthorities returns what should replace a file of authorities by the verified votes, or "".
func (f *Follower) dueAuthorities(file []byte) string {
	v := f.view.Load()
	if len(file) == 0 || v.VotedAuthority == "" || v.Goal != nil {
		return ""
	}
	return v.dueAuthorities(file, time.Now())
}
