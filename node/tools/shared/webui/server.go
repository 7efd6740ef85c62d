// Package webui serves web pages to the one person who started the program: on loopback only, and
// only to a browser that has the code from the terminal. What a page may make the program do is a
// table of calls. The pages themselves are plain files.
package webui

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Call handles a request of a page. It gets JSON and returns what is sent as JSON.
type Call func(ctx context.Context, args json.RawMessage) (any, error)

// Options describe what is served.
type Options struct {
	// Port is that on 127.0.0.1; 0 takes a free one. There is no way to serve other machines.
	Port int
	// Files are the application's own pages; those of this package are in the folder shared.
	Files fs.FS
	Calls map[string]Call
	// Notice tells the person at the terminal what happened; it may be nil.
	Notice func(text string)
	// RequireActivity ends the access of a page that only refreshes itself, while its person is
	// away. Pages that sign need this; those that people only watch do not.
	RequireActivity bool
}

// Limits of a request.
const (
	maxBody       = 64 << 20 // an application with its modules
	maxLoginBody  = 1 << 10  // of a request without a key
	headerTimeout = 10 * time.Second
	// idleTimeout ends the access of a page that was left open.
	idleTimeout = 30 * time.Minute
)

// unattendedHeader marks a call before which the person did nothing since the last one.
const unattendedHeader = "X-Alone"

// Server serves the pages. It is safe for concurrent use.
type Server struct {
	Options
	listener net.Listener
	auth     *authenticator
}

// Listen opens the port. Serve accepts requests at it.
func Listen(o Options) (*Server, error) {
	l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(o.Port)))
	if err != nil {
		return nil, fmt.Errorf("the pages have no port: %w. Name another one", err)
	}
	return &Server{Options: o, listener: l, auth: newAuthenticator()}, nil
}

// Address returns an address with a new code. It opens the pages once, for one browser.
func (s *Server) Address() string {
	return fmt.Sprintf("http://%s/#enter=%s", s.listener.Addr(), s.auth.issueCode())
}

// Serve handles requests until the context ends.
func (s *Server) Serve(ctx context.Context) error {
	server := &http.Server{
		Handler: s.newHandler(), ReadHeaderTimeout: headerTimeout,
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(s.listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (s *Server) newHandler() http.Handler {
	mux := http.NewServeMux()
	// without a cache, since another version of the program has other pages
	mux.Handle("GET /shared/", http.FileServerFS(Shared()))
	mux.Handle("GET /", http.FileServerFS(s.Files))
	mux.HandleFunc("POST /api/enter", s.handleEnter)
	mux.HandleFunc("POST /api/{call}", s.handleCall)
	return Guard(mux)
}

// handleEnter gives the key for all calls to a page that has the code.
func (s *Server) handleEnter(w http.ResponseWriter, r *http.Request) {
	var req struct{ Code string }
	if !readJSON(w, r, maxLoginBody, &req) {
		return
	}
	key, err := s.auth.exchangeCode(req.Code)
	if errors.Is(err, errUsedCode) { // other users of the machine can send any other code
		s.notifyTerminal("A page was refused: " + err.Error())
	}
	if err != nil {
		writeError(w, http.StatusForbidden, err)
		return
	}
	writeJSON(w, map[string]string{"key": key})
}

func (s *Server) notifyTerminal(text string) {
	if s.Notice != nil {
		s.Notice(text)
	}
}

func (s *Server) handleCall(w http.ResponseWriter, r *http.Request) {
	key, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	use := !s.RequireActivity || r.Header.Get(unattendedHeader) == ""
	if err := s.auth.checkKey(key, use); err != nil {
		writeError(w, http.StatusUnauthorized, err)
		return
	}
	call := s.Calls[r.PathValue("call")]
	if call == nil {
		writeError(w, http.StatusNotFound, fmt.Errorf("there is no call %q", r.PathValue("call")))
		return
	}
	var args json.RawMessage
	if !readJSON(w, r, maxBody, &args) {
		return
	}
	result, err := call(r.Context(), args)
	if err != nil {
		writeError(w, http.StatusBadRequest, err)
		return
	}
	writeJSON(w, result)
}

// readJSON reads the JSON of a request, or refuses it.
func readJSON(w http.ResponseWriter, r *http.Request, limit int64, v any) bool {
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, v)
	}
	if err != nil {
		writeError(w, http.StatusBadRequest, fmt.Errorf("the request cannot be read: %w", err))
	}
	return err == nil
}

func writeError(w http.ResponseWriter, status int, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"error": err.Error()})
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v)
}
